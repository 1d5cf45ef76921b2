#!/bin/bash
# Runs the tests of the Ruby STOMP client, 1.4.10 in Debian 12, for STOMP 1.0 to 1.2. RabbitMQ 4.2.5 passes 112 of the 113.
# For another broker, set STOMP_PORT besides AMQP_PORT.
. "$(dirname "$0")/common.sh"
debian ruby ruby-test-unit
debian_source ruby-stomp
use_broker --stomp-listen 127.0.0.1:0
export STOMP_HOST=127.0.0.1 STOMP_RABBIT=y STOMP_DOTQUEUE=y

# ruby_tests NAME [ARG...] runs one file and counts its tests. The files share queues, so they run one by one.
ruby_tests() {
	local name=$1 out bad
	shift
	out=$(timeout 100 ruby -Ilib -Itest "test/test_$name.rb" "$@" 2>&1 | tr -d '\0')
	if [[ $out =~ ([0-9]+)\ tests,\ [0-9]+\ assertions,\ ([0-9]+)\ failures,\ ([0-9]+)\ errors ]]; then
		bad=$((BASH_REMATCH[2] + BASH_REMATCH[3]))
		passed=$((passed + BASH_REMATCH[1] - bad)) failed=$((failed + bad))
		[ $bad = 0 ] || echo "$out"
	else
		tail -n 20 <<<"$out"
		fail "test_$name.rb did not finish"
	fi
}

for name in anonymous connection message codec; do ruby_tests $name; done
ruby_tests client --ignore-name=test_asterisk_wildcard_subscribe
skip "test_asterisk_wildcard_subscribe: it needs ActiveMQ's wildcards in the names of queues, and fails on RabbitMQ too"
STOMP_TEST11p=1.2 ruby_tests connection1p
summary
