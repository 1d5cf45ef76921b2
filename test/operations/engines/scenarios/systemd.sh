# Installs the Debian package in a container that runs systemd, and checks what docs/start/install.md says of the unit.
start_docker
DPKG_DEB_COMPRESSOR_TYPE=none "$TREE/packaging/package-deb" "$BINARY" 1.0 "$(dpkg --print-architecture)" "$WORK/amqpd.deb"
docker import -c 'ENV container=docker' "$ENGINES/systemd.tar" systemd
docker run -d --name machine --cap-add SYS_ADMIN --cgroupns private --tmpfs /run --stop-signal RTMIN+3 \
	-p 5672:5672 -v "$WORK/amqpd.deb:/root/amqpd.deb:ro" systemd sh -ec '
		umount -R /sys/fs/cgroup
		mount -t cgroup2 cgroup2 /sys/fs/cgroup
		mount --make-rshared /
		exec /sbin/init'

on() {
	docker exec machine "$@"
}

reload() {
	on sh -c 'echo "heartbeat: 30" >>/etc/amqpd/amqpd.yaml'
	on systemctl reload amqpd
	prints '^heartbeat +30 ' on amqpd config
}

invalid_settings() {
	on sh -c 'echo "hartbeat: 30" >>/etc/amqpd/amqpd.yaml'
	refuses failed on systemctl reload amqpd
	on systemctl is-active amqpd
	refuses failed on systemctl restart amqpd
	on systemctl is-failed amqpd
	on sed -i /hartbeat/d /etc/amqpd/amqpd.yaml
	on systemctl start amqpd
}

backup() {
	on systemctl enable --now amqpd-backup.timer
	on systemctl start amqpd-backup
	on sh -c 'amqpd restore --check /var/backups/amqpd/*.zst'
}

eventually 90 on systemctl is-active multi-user.target
on apt-get install -y /root/amqpd.deb
on systemctl is-active amqpd
on rabbitmqctl add_user ledger secret
on rabbitmqctl set_permissions ledger '.*' '.*' '.*'
url=amqp://ledger:secret@10.200.0.1:5672/
start_ledger $url
step "a crash" on systemctl kill -s KILL amqpd
step "a reload" reload
step "invalid settings" invalid_settings
step "the backup unit" backup
step "the package is installed again" on dpkg -i /root/amqpd.deb
step "a reboot" docker restart -t 60 machine
check_ledger $url
prints '^750$' on stat -c %a /var/lib/amqpd
prints '^750$' on stat -c %a /var/log/amqpd

on apt-get purge -y amqpd
on test -e /var/lib/amqpd/FORMAT
refuses '^0$' on pgrep -cx amqpd
say "a purge stops the node, and keeps its data"
