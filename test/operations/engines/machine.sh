# The functions for a container that runs systemd, and stands for a Debian machine.

# build_package TREE BINARY VERSION makes the Debian package that the machine sees as /root/packages/amqpd_VERSION.deb.
build_package() {
	mkdir -p "$WORK/packages"
	DPKG_DEB_COMPRESSOR_TYPE=none "$1/packaging/package-deb" "$2" "$3" "$(dpkg --print-architecture)" "$WORK/packages/amqpd_$3.deb" "$ENGINES/LICENSES.txt"
}

MACHINE_URL=amqp://ledger:secret@10.200.0.1:5672/

start_machine() {
	start_docker
	docker import -c 'ENV container=docker' "$ENGINES/systemd.tar" systemd
	docker run -d --name machine --cap-add SYS_ADMIN --cgroupns private --tmpfs /run --stop-signal RTMIN+3 \
		-p 5672:5672 -v "$WORK/packages:/root/packages:ro" systemd sh -ec '
			umount -R /sys/fs/cgroup
			mount -t cgroup2 cgroup2 /sys/fs/cgroup
			mount --make-rshared /
			exec /sbin/init'
	eventually 90 on systemctl is-active multi-user.target
}

# on COMMAND… runs a command on the machine, as root.
on() {
	docker exec machine "$@"
}

# install_package VERSION [OPTION…] installs a package that build_package has made.
install_package() {
	on apt-get install -y "${@:2}" "/root/packages/amqpd_$1.deb"
}

start_machine_ledger() {
	on rabbitmqctl add_user ledger secret
	on rabbitmqctl set_permissions ledger '.*' '.*' '.*'
	start_ledger $MACHINE_URL
}
