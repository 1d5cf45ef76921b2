// Package federation tests federation between real processes: what it declares upstream, loops, rights,
// queues, and ledgers through cut links, killed brokers and a cluster whose nodes fail. A RabbitMQ can take
// the place of each broker in the scenarios (make federation-rabbitmq).
package federation
