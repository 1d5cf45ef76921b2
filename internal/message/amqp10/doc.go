// Package amqp10 converts messages between AMQP 0-9-1 and the encoding of AMQP 1.0, in which streams
// store them. It knows the type system and the message format of AMQP 1.0; its frames are in the package
// below. stored.go says how a queue keeps the original bytes beside the converted message.
//
//	AMQP 0-9-1                              AMQP 1.0
//	delivery mode, priority, expiration     header: durable, priority, ttl
//	exchange, routing key, type, CC         annotations x-exchange, x-routing-key, x-basic-type, x-cc
//	headers that begin with x-              annotations
//	other headers, but tables and arrays    application properties
//	other properties, but the cluster id    properties; the app id is group-id
//	body                                    one data section
//
// The mapping is RabbitMQ's, because clients of the stream protocol depend on it.
//
// Neither direction can fail. A stream keeps its messages, so one that stopped a consumer would stop
// it again after each reconnect. A value without a counterpart becomes a string, and a message that
// cannot be converted becomes the body of one with the type "amqp-1.0".
package amqp10
