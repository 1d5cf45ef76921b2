// Package termhash hashes an AMQP table the way RabbitMQ does, with Erlang's phash2.
//
// The hash is part of a binding's properties_key (management-api §10). Tools store that
// key to find the binding again, so it must equal RabbitMQ's.
package termhash
