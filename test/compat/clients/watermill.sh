#!/bin/bash
# Runs the tests of Watermill's AMQP transport, which uses amqp091-go and must meet the contract of all
# Watermill transports. -short omits the stress tests and those that run for minutes.
. "$(dirname "$0")/common.sh"

go_module github.com/ThreeDotsLabs/watermill-amqp/v3@v3.0.2
use_broker
export WATERMILL_TEST_AMQP_URI="amqp://guest:guest@127.0.0.1:$AMQP_PORT/"
go_tests -short -timeout 300s ./...
summary
