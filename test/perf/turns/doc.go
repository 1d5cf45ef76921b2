// Package turns measures delivery rates and fair queues, beside a plain queue of amqpd and a quorum queue of RabbitMQ. All queues are
// quorum queues, all messages are persistent, and syncs are on. Each figure is printed beside its aim.
//
//	rate       how exact a rate is with 64 consumers on three nodes, also through a failover
//	quiet      how long the message of a quiet key waits behind a million of a busy key
//	speed      the messages that pass in a second, with 10,000 keys
//	cold       the speed at which a backlog drains that is only on disk
//	keys       the CPU time of a message, with 10,000 and with 100,000 keys
//	takeover   the pause in deliveries when the leader of a million messages dies
//
// Run it with make long NAME=turns on an idle machine. ONLY chooses subtests. RABBITMQ_SERVER is RabbitMQ's start script, whose Erlang
// must be in PATH; if it is empty, RabbitMQ is left out. PERCENT shrinks the numbers of messages and keys, and the times. A missed aim
// fails only the full size.
package turns
