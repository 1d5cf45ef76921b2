// Package bench measures any AMQP 0-9-1 broker, for the command amqpd bench. Producers and consumers can also speak
// AMQP 1.0, with the addresses of RabbitMQ 4.
//
//	producers ─► exchange or queues of this run ─► consumers        one connection each
//	    └──────── counters and histograms ──────────┘
//
// A client library spends more CPU time on a message than amqpd does, so the producers write frames that are
// encoded once, and the consumers parse no more than they must.
//
// # Latency
//
// The first eight bytes of a body say when the message was due to be sent. So if the broker holds a paced producer
// up, all the messages that it could not send count as late, and not only the one that it was sending. The time
// that the producer itself oversleeps does not count.
package bench
