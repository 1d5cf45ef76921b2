// Package webhooks measures HTTP shovels. All queues are durable classic queues, and all messages are persistent and have 1 KB. The
// endpoint runs in the test's process, so its CPU time counts for neither side. Each figure is printed beside its aim.
//
//	slow   the rate with 64 requests at once, to an endpoint that takes 20 ms
//	cpu    the CPU time of a message with an endpoint that answers at once, beside RabbitMQ and a Go worker in a process of its own
//	idle   the memory, goroutines and CPU time of 1,000 idle HTTP shovels, beside as many AMQP shovels
//
// Run it with make long NAME=webhooks on an idle machine. ONLY chooses subtests. RABBITMQ_SERVER is RabbitMQ's start script, whose
// Erlang must be in PATH; if it is empty, RabbitMQ is left out.
package webhooks
