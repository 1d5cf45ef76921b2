#!/bin/bash
# Runs the manual's Spring Boot example as it is printed, and scenarios with Spring AMQP.
. "$(dirname "$0")/common.sh"
maven_project spring
example java >Orders.java
compile_java ./*.java
use_broker --rabbitmq-generation 4
export SPRING_RABBITMQ_ADDRESSES=127.0.0.1:$AMQP_PORT

java_scenarios suites.Scenarios

example properties >application.properties
start_application java "${quick_java[@]}" example.Orders
application_prints "received order 1"
summary
