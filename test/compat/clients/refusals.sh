#!/bin/bash
# Checks how clients report a wrong password and a missing virtual host, permission or queue, where their other suites
# do not: pika, amqplib, the JavaScript stream client and RabbitMQ's three Go clients.
. "$(dirname "$0")/common.sh"
debian python3-pika
node_modules
use_broker --rabbitmq-generation 4 --stream-listen 127.0.0.1:0
prepare_refusals

cp "$suites/node/refusals.cjs" "$suites/testdata/refusals_test.go" .
node_tests refusals.cjs
python_tests "$suites/python/test_pika_refusals.py"

clients=(amqp091-go@v1.17.0 rabbitmq-amqp-go-client/pkg/rabbitmqamqp@v0.4.0 rabbitmq-stream-go-client/pkg/stream@v1.10.1)
{ go mod init refusals && "$top/test/tools/retry" go get "${clients[@]/#/github.com/rabbitmq/}"; } >go.log 2>&1 ||
	{ cat go.log; give_up "cannot download the Go clients"; }
go_tests -timeout 5m .
summary
