#!/bin/bash
# Runs the tests of rabbit-hole, the Go client for the management API that the Terraform provider uses.
# With the argument 4 it runs the release that is written for RabbitMQ 4.
. "$(dirname "$0")/common.sh"
command -v curl >/dev/null || debian curl

if [ "${1:-3}" = 4 ]; then
	go_module github.com/michaelklishin/rabbit-hole/v3@v3.5.0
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

# put PATH BODY creates an object that the tests expect to exist.
put() {
	curl -sf -u guest:guest -H 'content-type: application/json' -X PUT "http://127.0.0.1:$http/api/$1" -d "$2" ||
		give_up "PUT $1 failed"
}
put users/policymaker '{"password":"policymaker","tags":"policymaker"}'
put permissions/%2F/policymaker '{"configure":".*","write":".*","read":".*"}'
put vhosts/rabbit%2Fhole '{}'
put permissions/rabbit%2Fhole/guest '{"configure":".*","write":".*","read":".*"}'
put cluster-name '{"name":"rabbitmq@localhost"}'

log="$work/ginkgo.log"
GOMEGA_DEFAULT_EVENTUALLY_TIMEOUT=10s go test -v -count=1 -timeout 400s . \
	-args -ginkgo.v -ginkgo.no-color >"$log" 2>&1
# Some tests ask to be tried again. One that passes then counts as passed, and also as flaked.
grep -A 2 'FLAKEY TEST' "$log"
closing=$(sed -E 's/ [0-9]+ Flaked \|//' "$log" | grep -oE '[0-9]+ Passed \| [0-9]+ Failed \| [0-9]+ Pending \| [0-9]+ Skipped')
if [[ ! $closing =~ ^([0-9]+)\ Passed\ \|\ ([0-9]+)\ Failed\ \|\ ([0-9]+)\ Pending\ \|\ ([0-9]+)\ Skipped$ ]]; then
	tail -30 "$log"
	give_up "the tests did not run to their end"
fi
passed=${BASH_REMATCH[1]} failed=${BASH_REMATCH[2]}
total_skipped=$((BASH_REMATCH[3] + BASH_REMATCH[4]))
grep -E '^ *\[FAIL\]' "$log" | sort -u
# A skipped test is printed as its name, two lines of source locations, and the reason.
while IFS= read -r line; do skip "$line"; done < <(awk '
	/^RabbitMQ HTTP API client .* \[It\] / { sub(/^RabbitMQ HTTP API client /, ""); sub(/\[It\] /, ""); name = $0 }
	/^  \[SKIPPED\] / && name != "" && !/ in \[It\] / { sub(/^ *\[SKIPPED\] /, ""); print name ": its own remark: " $0; name = "" }' "$log")
[ "$skipped" = "$total_skipped" ] || fail "$total_skipped were skipped, and $skipped of them have a reason here"
summary
