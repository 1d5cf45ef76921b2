package broker

import "amqpd/internal/rabbitmq"

// Version returns the version of amqpd that the node runs.
func (b *Broker) Version() string { return b.initial.Version }

// Generation returns Options.Generation.
func (b *Broker) Generation() int { return b.initial.Generation }

// RabbitMQVersion returns the RabbitMQ version that the node announces to clients and tools.
func (b *Broker) RabbitMQVersion() string { return rabbitmq.VersionOf(b.Generation()) }

// OtherGeneration returns the names of the members whose generation differs from this node's. Such a
// cluster works, so that it can be switched node by node, but a queue's defaults then depend on the
// node that leads it.
func (b *Broker) OtherGeneration() []string { return b.node.OtherGeneration(b.Generation()) }
