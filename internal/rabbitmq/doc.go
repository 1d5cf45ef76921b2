// Package rabbitmq reads a RabbitMQ node's configuration: rabbitmq.conf, the Erlang terms of
// advanced.config and rabbitmq.config, and Erlang's command line.
//
// Terms used here:
//
//	key    a name in rabbitmq.conf, such as listeners.tcp.default; settings
//	       made in Erlang terms are mapped to the same keys
//	entry  a key with its value and the place where it is set
//	term   a value in Erlang syntax: [{rabbit, [{heartbeat, 60}]}]
//
// The settings table in internal/config lists the keys that amqpd applies. keys.go classifies all
// others: a key either has no effect (Known says why), or restricts access and so stops the
// start (Conf.Refuses). Version and BuiltIn describe the RabbitMQ that a node reports itself as.
package rabbitmq
