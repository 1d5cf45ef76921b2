# Upgrades a cluster that the last release's chart and image have installed, with its data. The first attempt fails.
unpack_release
start_docker
build_image localhost/amqpd:$RELEASE "$WORK/release" "$AMQPD_RELEASES/$RELEASE"
build_image localhost/amqpd:test
start_kubernetes localhost/amqpd:$RELEASE localhost/amqpd:test

CHART=$WORK/release/packaging/helm install_chart 3 --set "image.tag=$RELEASE,definitions.content.vhosts[0].name=/"
prints "$RELEASE" pod 0 amqpd version
start_cluster_ledger

upgrade_to() {
	helm upgrade amqpd "$CHART" --reuse-values --set image.tag=test --set "$1"
}

roll_back() {
	helm rollback amqpd 1
	eventually 180 ready 3
}

step "an upgrade that fails" survives 0 upgrade_to settings.hartbeat=30,definitions.content.queues=broken
step "a second one" survives 1 upgrade_to settings.hartbeat=31
step "a rollback" roll_back
step "an upgrade that succeeds" upgrade 3 image.tag=test
for n in 0 1 2; do
	[ "$(pod $n amqpd version)" = "$("$BINARY" version)" ]
done
check_ledger "$(amqp_url)"
