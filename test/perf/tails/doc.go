// Package tails measures what one heavy operation costs the other clients of a node: the worst delay of a steady flow, and
// the peak of memory. By default each disturbance runs at a hundredth of its size, to show that it works. make tails gives
// the figures, beside RabbitMQ.
//
//	TAILS_PERCENT   the size of the disturbances; default 1
//	TAILS_MAX_MS    if set, the longest delay that amqpd may cause
//	TAILS_MEDIAN_MS if set, the highest median delay
//	TAILS_MAX_MB    if set, the highest peak of memory that amqpd may have
//	TAILS_BASE      a binary without a bin, beside which TestBin measures
//	TAILS_RABBITMQ  if set, those for one node also run on the RabbitMQ in RABBIT4
package tails
