# Installs, upgrades and removes the Debian package with dpkg and Debian's helpers. systemd does not run: systemctl
# is a stub that keeps the state of units in files and records its calls.
export DPKG_DEB_COMPRESSOR_TYPE=none
"$TREE/packaging/package-deb" "$PROGRAMS/amqpd" 2.0 all "$WORK/amqpd.deb" "$LICENSES"

# other NAME CONTROL POSTINST FILE… makes version 1.0 of a package with empty files.
other() {
	local root=$WORK/$1.root file
	mkdir -p "$root/DEBIAN"
	for file in "${@:4}"; do install -D /dev/null "$root$file"; done
	[ "$1" != amqpd ] || install -D -m 644 "$TREE/packaging/amqpd.service" "$root/lib/systemd/system/amqpd.service"
	printf 'Package: %s\nVersion: 1.0\nArchitecture: all\nMaintainer: test\nDescription: test\n%b' "$1" "$2" >"$root/DEBIAN/control"
	printf '#!/bin/sh\n%s\n' "$3" | install /dev/stdin "$root/DEBIAN/postinst"
	dpkg-deb --build "$root" "$WORK/$1-1.deb" >/dev/null
}
other rabbitmq-server '' 'mkdir /etc/rabbitmq; : >/etc/rabbitmq/rabbitmq-env.conf; useradd --system --user-group rabbitmq; : >/run/rabbitmq-server.active' \
	/usr/bin/rabbitmqadmin /usr/sbin/rabbitmqctl
# Releases before this one enabled the unit without Debian's helper.
other amqpd 'Conflicts: rabbitmq-server\n' 'systemctl enable amqpd.service' /usr/bin/amqpd /usr/bin/rabbitmqadmin

# machine NAME creates a machine with an empty dpkg database. The functions below act on it.
machine() {
	bare "$1"
	root=$WORK/$1
	mount -t tmpfs none "$root/run"
	mount -t tmpfs none "$root/var/lib/dpkg"
	mkdir -p "$root"/run/systemd/system "$root"/var/lib/dpkg/{info,updates} "$root/etc/systemd/system/multi-user.target.wants"
	rm -f "$root/usr/sbin/policy-rc.d" "$root"/etc/dpkg/dpkg.cfg.d/* "$root"/etc/systemd/system/*.wants/{rabbitmq-server,amqpd}.service "$root/usr/bin/systemctl"
	cp "$WORK"/*.deb "$root/run"
	install /dev/stdin "$root/usr/bin/systemctl" <<-'END'
		#!/bin/sh
		verb=
		for word; do case $word in -*) ;; *) verb=${verb:-$word} unit=${word%.service} ;; esac; done
		link=/etc/systemd/system/multi-user.target.wants/$unit.service
		case $verb in
		enable | preset) ln -sf "/lib/systemd/system/$unit.service" "$link" ;;
		disable) rm -f "$link" ;;
		is-enabled) [ -e "$link" ] && echo enabled ;;
		is-active) [ -e "/run/$unit.active" ] ;;
		start | restart) : >"/run/$unit.active" && echo "$verb $unit" >>/run/asked ;;
		stop) rm -f "/run/$unit.active" && echo "$verb $unit" >>/run/asked ;;
		esac
	END
}
# does ACTIONS STATE ARGUMENT… checks that dpkg with these arguments requests ACTIONS from systemd and leaves the unit in STATE.
does() {
	: >"$root/run/asked"
	chroot "$root" dpkg --force-depends --force-unsafe-io "${@:3}" >"$WORK/dpkg.log" 2>&1 || fail "dpkg ${*:3}"
	is "$1" cat "$root/run/asked"
	is "$2" chroot "$root" sh -c 'systemctl is-enabled amqpd || echo disabled'
}
retire() { chroot "$root" sh -c "systemctl disable $1; systemctl stop $1"; }

stops=$'stop amqpd-backup\nstop amqpd-standby\nstop amqpd'

machine plain
does 'start amqpd' enabled -i /run/amqpd.deb
cmp "$LICENSES" "$root/usr/share/amqpd/LICENSES.txt" || fail "the package lacks the licence texts"
does 'restart amqpd' enabled -i /run/amqpd.deb
does "$stops" disabled -r amqpd
does 'restart amqpd' enabled -i /run/amqpd.deb
retire amqpd
does '' disabled -i /run/amqpd.deb
does '' disabled -i /run/amqpd.deb
: >"$root/var/lib/amqpd/FORMAT"
does "$stops" disabled -P amqpd
[ -e "$root/var/lib/amqpd/FORMAT" ] || fail "purging deletes the data"
does 'start amqpd' enabled -i /run/amqpd.deb

machine standby
does 'start amqpd' enabled -i /run/amqpd.deb
[ -s "$root/lib/systemd/system/amqpd-standby.service" ] || fail "the package lacks the standby's unit"
chroot "$root" sh -c 'systemctl enable amqpd-standby; systemctl start amqpd-standby'
install -D /dev/null "$root/var/lib/amqpd-standby/000000000001.full"
does $'restart amqpd-standby\nrestart amqpd' enabled -i /run/amqpd.deb
does "$stops" disabled -P amqpd
[ -e "$root/var/lib/amqpd-standby/000000000001.full" ] || fail "purging deletes the standby's points"
[ ! -L "$root/etc/systemd/system/multi-user.target.wants/amqpd-standby.service" ] || fail "purging leaves the standby enabled"

machine forbidden
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
does '' enabled -i /run/amqpd.deb

machine earlier
does '' enabled -i /run/amqpd-1.deb
does 'restart amqpd' enabled -i /run/amqpd.deb
[ -s "$root/usr/bin/rabbitmqadmin" ] || fail "the upgrade loses rabbitmqadmin"

machine earlier-disabled
does '' enabled -i /run/amqpd-1.deb
retire amqpd
does '' disabled -i /run/amqpd.deb
does '' disabled -i /run/amqpd.deb

machine beside
does '' disabled -i /run/rabbitmq-server-1.deb
does '' disabled -i /run/amqpd.deb
does '' disabled -i /run/amqpd.deb
is 'install ok installed' chroot "$root" dpkg-query -W -f '${Status}' rabbitmq-server
is rabbitmq chroot "$root" stat -c %U /var/lib/amqpd
does "$stops" disabled -P amqpd
[ -e "$root/usr/bin/rabbitmqadmin" ] || fail "RabbitMQ does not get its rabbitmqadmin back"
retire rabbitmq-server
does 'start amqpd' enabled -i /run/amqpd.deb
does '' enabled -r rabbitmq-server
[ -s "$root/usr/bin/rabbitmqadmin" ] || fail "removing RabbitMQ takes amqpd's rabbitmqadmin"
