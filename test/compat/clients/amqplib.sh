#!/bin/bash
# Runs the integration tests of amqplib, the usual client for Node. They are written for mocha; node/mocha.cjs
# maps that to Node's built-in test runner.
. "$(dirname "$0")/common.sh"

node_modules
use_broker
export URL=amqp://127.0.0.1:$AMQP_PORT
cd node_modules/amqplib || give_up "npm installed no amqplib"
# Two tests connect with options that omit the port, and one connects over IPv6 to the default port.
sed -i "s/var config = parts.query || {};/var config = Object.assign({port: $AMQP_PORT}, parts.query);/; s/test(\"ipv6\"/test.skip(\"ipv6\", \"it needs port 5672\"/" test/connect.js
node_tests --require "$suites/node/mocha.cjs" test/connect.js test/channel_api.js test/callback_api.js

# The manual's example, as it is printed.
example js >"$work/orders.mjs"
start_application env AMQP_URL="$URL" node "$work/orders.mjs"
application_prints "received order 1"
summary
