// Package costs measures the CPU time of single operations, in the places where amqpd is nearest to RabbitMQ or has
// no counterpart there. One run prints every ratio:
//
//	make long NAME=costs RABBITMQ_SERVER=/usr/lib/rabbitmq/bin/rabbitmq-server
//
// An operation is a message, a request, or one item of a list. Its cost is the CPU time of all nodes, plus that of
// amqpd's command if the row runs one. There are three aims, and the run marks each ratio that misses its aim:
//
//   - RabbitMQ needs at least twice the CPU time.
//   - A feature that RabbitMQ lacks has at least half the efficiency of its nearest plain relative.
//   - With ten times the input, an operation costs at most three times as much.
//
// ONLY is a pattern for the names of rows, and COSTS_ROUNDS is the number of alternating rounds, of which the median counts.
// RabbitMQ's Erlang must be in PATH. If RABBITMQ_SERVER is empty, RabbitMQ is left out. rows_test.go has the table of
// rows, and site_test.go has what their workloads share.
package costs
