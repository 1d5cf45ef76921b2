#!/bin/bash
# Runs node/streams.cjs: RabbitMQ's JavaScript stream client, alone and together with amqplib.
. "$(dirname "$0")/common.sh"

node_modules
use_broker --stream-listen 127.0.0.1:0
cp "$suites/node/streams.cjs" .
node_tests streams.cjs
summary
