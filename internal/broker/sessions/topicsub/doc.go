// Package topicsub has the rules for the subscriptions that clients of AMQP 1.0 and JMS make to topics.
//
// A subscription is a queue whose arguments say what it was made for, and by whom. With a selector it has an exchange of the
// same name, which goes with it, so unwanted messages are never stored:
//
//	amq.topic ── key ─► x-jms-topic ── selector ─► queue
//
// plan.go makes all of that one change of the definitions. rights.go says who may use the queue and the exchange.
package topicsub
