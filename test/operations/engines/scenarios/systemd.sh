# Installs the Debian package in a container that runs systemd, and checks what docs/start/install.md says of the unit.
build_package "$TREE" "$BINARY" 1.0
start_machine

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

install_package 1.0
on systemctl is-active amqpd
start_machine_ledger
step "a crash" on systemctl kill -s KILL amqpd
step "a reload" reload
step "invalid settings" invalid_settings
step "the backup unit" backup
step "the package is installed again" on dpkg -i /root/packages/amqpd_1.0.deb
step "a reboot" docker restart -t 60 machine
check_ledger $MACHINE_URL
prints '^750$' on stat -c %a /var/lib/amqpd
prints '^750$' on stat -c %a /var/log/amqpd

on apt-get purge -y amqpd
on test -e /var/lib/amqpd/FORMAT
refuses '^0$' on pgrep -cx amqpd
say "a purge stops the node, and keeps its data"
