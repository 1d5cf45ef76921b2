#!/bin/bash
# Runs the tests of rabbit-hole, the Go client for the management API that the Terraform provider uses.
# With the argument 4 it runs the release that is written for RabbitMQ 4.
. "$(dirname "$0")/common.sh"
. "$suites/ginkgo.sh"
command -v curl >/dev/null || debian curl

if [ "${1:-3}" = 4 ]; then
	go_module github.com/michaelklishin/rabbit-hole/v3@v3.6.0
else
	go_module github.com/michaelklishin/rabbit-hole/v2@v2.16.0
fi
use_broker --rabbitmq-generation "${1:-3}"
http=${HTTP_PORT:-15672}

# The tests hard-code the default ports.
sed -i -E "s/\b15672\b/$http/g; s/\b5672\b/$AMQP_PORT/g" ./*_test.go

# Their shovels and upstreams name other hosts, to which the node would connect.
sed -i -E "s#amqp://(server-name|example\.com|128\.0\.0\.[0-9]+|127\.0\.0\.1|localhost)([/\"])#amqp://127.0.0.1:$AMQP_PORT\2#g" ./*_test.go
others=$(grep -ohE 'amqps?://[^/"\\]+' ./*_test.go | grep -vE "(127\.0\.0\.1|localhost):$AMQP_PORT\$")
[ -z "$others" ] || give_up "the tests name other brokers: $others"

# The tests expect these objects to exist.
put users/policymaker '{"password":"policymaker","tags":"policymaker"}'
put permissions/%2F/policymaker '{"configure":".*","write":".*","read":".*"}'
put vhosts/rabbit%2Fhole '{}'
put permissions/rabbit%2Fhole/guest '{"configure":".*","write":".*","read":".*"}'
put cluster-name '{"name":"rabbitmq@localhost"}'

ginkgo_build "$work/client" .
ginkgo_run "$work/client"
ginkgo_count "$work/client"
summary
