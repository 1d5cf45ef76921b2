// Package rabbitmq reads how a RabbitMQ node is configured: rabbitmq.conf, the Erlang
// terms of advanced.config and rabbitmq.config, and arguments for Erlang.
//
// Words:
//
//	key    what is set, as rabbitmq.conf writes it: listeners.tcp.default. What
//	       Erlang terms set gets the key that it has there
//	entry  a key with its value and where that stands
//	term   a value in Erlang's own form: [{rabbit, [{heartbeat, 60}]}]
//
// The table of settings in cmd/amqpd says which keys amqpd obeys. keys.go classifies all
// others: a key has no effect (Known says why), or it restricts access and a node must not
// start with it (Conf.Refuses). Version and BuiltIn say which RabbitMQ a node shows itself as.
package rabbitmq
