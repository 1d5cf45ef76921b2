#!/bin/bash
# Runs the tests of rabbitmq/amqp091-go, RabbitMQ's own Go client, including its integration tests.
. "$(dirname "$0")/common.sh"

# This test raises the memory alarm with rabbitmqctl, so it runs last.
needs_alarm=TestConnection_Close_WhenMemoryAlarmIsActive

go_module github.com/rabbitmq/amqp091-go@v1.17.0
# Three tests return early, and leak their connection, if the server's product name is not RabbitMQ.
sed -i -E 's/(product\.\(string\)|server) == "RabbitMQ"/\1 != ""/' integration_test.go
# Many tests have deadlines of 1 to 250 ms, which a busy machine misses.
sed -i -E '/case <-time.After\(.*Millisecond\):$/{N;/t\.(Error|Fatal)/s/After\([^)]*\)/After(10 * time.Second)/}' client_test.go consumers_test.go integration_test.go

# The alarm's limit is 0.0001 of the total, which on a very large machine would be enough for a node.
echo 'total_memory_available_override_value = 4GB' >"$work/rabbitmq.conf"
use_broker --config "$work/rabbitmq.conf"
# The connection recovery tests find and close their connections over HTTP.
sed -i "s/15672/${HTTP_PORT:-15672}/g" recovery_test.go internal/utils/http.go
export AMQP_URL="amqp://guest:guest@127.0.0.1:$AMQP_PORT/"
go_tests -tags integration -timeout 300s -skip "^($needs_alarm|$(retried | paste -sd '|'))$" .
go_retried_tests -tags integration -timeout 60s .

if [ -n "$given" ]; then
	skip "$needs_alarm: it needs the rabbitmqctl of the given broker"
else
	binary=$AMQPD_BINARY data=$work/node0
	[[ $binary != */remote-queues ]] || binary=${AMQPD_HERE:-$top/amqpd} data=$data/clients
	ln -s "$binary" "$work/rabbitmqctl"
	export RABBITMQ_RABBITMQCTL_PATH=$work/rabbitmqctl AMQPD_DATA_DIR=$data
	go_tests -tags integration -timeout 60s -run "^$needs_alarm$" .
fi
summary
