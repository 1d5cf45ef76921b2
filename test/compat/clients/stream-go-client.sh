#!/bin/bash
# Runs the tests of RabbitMQ's Go stream client. Arguments go to Ginkgo, as in -ginkgo.focus=Filter.
#
# The tests mostly sleep, so their three packages run at once.
. "$(dirname "$0")/common.sh"
. "$suites/ginkgo.sh"

go_module github.com/rabbitmq/rabbitmq-stream-go-client@v1.10.1
# The tests use the client's default port, which the two nodes of test/tools/remote-queues cannot share.
port=5552
[[ ${AMQPD_BINARY:-} != */remote-queues ]] || port=0
use_broker --stream-listen "127.0.0.1:$port" --stream-advertised-host localhost
if [ "$STREAM_PORT" != 5552 ]; then
	skip "the check that the client is unpatched: its default port becomes $STREAM_PORT"
	released=
fi
# Three hosts that the tests must fail to reach become a closed port, so that no name is looked up.
sed -i -E 's/@(wrong|noendpoint|host2):5552/@127.0.0.1:1/; s/Equal\("host2"\)/Equal("127.0.0.1")/; /ConnectionParameters\[1\]\.Port/s/5552/1/' pkg/stream/environment_test.go
grep -rlwE '5552|15672' --include='*.go' pkg | xargs sed -i -E "s/\b5552\b/$STREAM_PORT/g; s/\b15672\b/$HTTP_PORT/g"
# One test allows 20 s for two random sleeps of the client, each of up to 11 s.
sed -i '/It("Delete the stream should close the producer"/,/WithTimeout/s/(20 \* time/(25 * time/' pkg/ha/ha_publisher_test.go

packages=(stream ha integration_test)
for package in "${packages[@]}"; do
	ginkgo_build "$work/$package" "./pkg/$package" -tags debug
done

running=()
for package in "${packages[@]}"; do
	(cd "pkg/$package" && ginkgo_run "$work/$package" "$@") &
	running+=($!)
done
wait "${running[@]}"

for package in "${packages[@]}"; do
	ginkgo_count "$work/$package"
done
summary
