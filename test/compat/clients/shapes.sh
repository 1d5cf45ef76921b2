#!/bin/bash
# Replays every recorded request of RabbitMQ's management API against a node under load, and compares
# statuses, fields, types and error texts. test/compat/httpapi/testdata/differs.txt lists the intended differences,
# with reasons.
. "$(dirname "$0")/common.sh"

use_broker --stream-listen 127.0.0.1:0
(cd "$top" && go build -o "$work/shapes" ./test/compat/httpapi) || give_up "test/compat/httpapi does not build"
timeout 300 "$work/shapes" -http "127.0.0.1:${HTTP_PORT:-15672}" -amqp "127.0.0.1:$AMQP_PORT" -stream "127.0.0.1:${STREAM_PORT:-5552}" >"$work/shapes.log" 2>&1
closing=$(tail -n 1 "$work/shapes.log")
if [[ $closing =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed,\ ([0-9]+)\ skipped$ ]]; then
	sed '$d' "$work/shapes.log"
	passed=${BASH_REMATCH[1]} failed=${BASH_REMATCH[2]} skipped=${BASH_REMATCH[3]}
else
	tail -n 30 "$work/shapes.log"
	fail "the session did not run to its end"
fi
summary
