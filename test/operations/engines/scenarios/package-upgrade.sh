# Follows docs/run/upgrade.md with the Debian packages of the last release and of this version: a held upgrade, its rollback,
# and an upgrade that is made final.
unpack_release
version=$("$BINARY" version | cut -d ' ' -f 2)
build_package "$WORK/release" "$AMQPD_RELEASES/$RELEASE" $RELEASE
build_package "$TREE" "$BINARY" "$version"
start_machine
install_package $RELEASE
start_machine_ledger

upgrade_stopped_node() {
	on sh -c 'echo AMQPD_HOLD_UPGRADE=true >>/etc/default/amqpd'
	on dpkg-deb -x "/root/packages/amqpd_$version.deb" /root/new
	on /root/new/usr/bin/amqpd config --config /etc/amqpd/amqpd.yaml
	on systemctl stop amqpd
	on cp -a /var/lib/amqpd /var/backups/amqpd-before-upgrade
	install_package "$version"
	on systemctl start amqpd
}

# runs VERSION succeeds if the running node has that version, which need not be that of the installed binary.
runs() {
	prints ": amqpd $1 " on amqpd ctl status
}

step "a held upgrade of a stopped node" upgrade_stopped_node
runs "$version"
prints "Held: nodes can go back to .*$RELEASE" on amqpd ctl cluster_status

step "a rollback of the running node" install_package $RELEASE --allow-downgrades
runs $RELEASE

step "a held upgrade of the running node" install_package "$version"
runs "$version"
prints "Held: nodes can go back to .*$RELEASE" on amqpd ctl cluster_status
prints 'The upgrade is final' on amqpd ctl finalize_upgrade

roll_back_too_late() {
	install_package $RELEASE --allow-downgrades
	eventually 30 prints 'written by a newer amqpd' on journalctl -u amqpd
	install_package "$version"
	on systemctl start amqpd
}

step "a rollback after the upgrade is final, and its repair" roll_back_too_late
runs "$version"
check_ledger $MACHINE_URL
