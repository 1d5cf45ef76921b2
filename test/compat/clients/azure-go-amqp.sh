#!/bin/bash
# Runs the integration tests of Azure/go-amqp, a client for any AMQP 1.0 broker.
. "$(dirname "$0")/common.sh"

go_module github.com/Azure/go-amqp@v1.7.0
use_broker --amqp10-max-sessions 200 # one test opens 100
export AMQP_BROKER_ADDR=amqp://guest:guest@127.0.0.1:$AMQP_PORT
sed -i -E '/WithTimeout/s/ 1\*time.Second/ time.Minute/' integration_test.go # a second is too short on a busy machine
go test -c -vet=off -o "$work/client.test" . || give_up "the tests do not build"

# The tests look for leaked goroutines, and would find those of the tests before them in the same process.
for name in $(sed -nE 's/^func (Test\w+).*/\1/p' integration_test.go); do
	if out=$("$work/client.test" -test.run "^$name$" -test.v -test.timeout 2m 2>&1) && [[ $out = *"--- PASS: $name "* ]]; then
		pass
	else
		fail "$name: $(head -n 60 <<<"$out")"
	fi
done
summary
