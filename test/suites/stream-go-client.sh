#!/bin/bash
# Runs the 248 tests of RabbitMQ's Go stream client. Arguments go to Ginkgo, as in -ginkgo.focus=Filter.
#
# The tests mostly sleep, so their three packages run at once. Many assume that a fixed sleep is long enough,
# which a busy machine can disprove, so a test that fails gets two more attempts. So does a package that a failed
# assertion in a goroutine has crashed.
. "$(dirname "$0")/common.sh"

go_module github.com/rabbitmq/rabbitmq-stream-go-client@v1.8.3
use_broker --stream-listen 127.0.0.1:0 --stream-advertised-host localhost
# Three hosts that the tests must fail to reach become a closed port, so that no name is looked up.
sed -i -E 's/@(wrong|noendpoint|host2):5552/@127.0.0.1:1/; s/Equal\("host2"\)/Equal("127.0.0.1")/; /ConnectionParameters\[1\]\.Port/s/5552/1/' pkg/stream/environment_test.go
grep -rlwE '5552|15672' --include='*.go' pkg | xargs sed -i -E "s/\b5552\b/$STREAM_PORT/g; s/\b15672\b/$HTTP_PORT/g"

packages=(stream ha integration_test)
go test -c -vet=off -tags debug -o "$work" "${packages[@]/#/./pkg/}" || give_up "the tests do not build"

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
