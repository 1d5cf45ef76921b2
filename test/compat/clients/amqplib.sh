#!/bin/bash
# Runs the integration tests of amqplib, the usual client for Node.
. "$(dirname "$0")/common.sh"

node_modules
use_broker
export URL=amqp://127.0.0.1:$AMQP_PORT
# Releases after 2.2.0 come without tests, so the tests of that release run against the current client.
cp -r node_modules/amqplib-tests/test node_modules/amqplib && cd node_modules/amqplib || give_up "npm installed no amqplib"
# Most tests connect to the default port. One does so over IPv6, on which the node does not listen.
sed -i -E "s,amqp://localhost(['?]),$URL\1,
	s/connect\(\{ (protocol|heartbeat)/connect({ port: $AMQP_PORT, \1/
	s/it\('ipv6',/& { skip: 'it needs port 5672' },/" test/connect.test.js
sed -i -E 's/\bconnect\((\(err|dom\.bind)/connect(process.env.URL, \1/' test/callback_api.test.js
node_tests --test-timeout=60000 test/{connect,channel_api,callback_api}.test.js

# The manual's example, as it is printed.
example js >"$work/orders.mjs"
start_application env AMQP_URL="$URL" node "$work/orders.mjs"
application_prints "received order 1"
summary
