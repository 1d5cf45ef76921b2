package message

import "amqpd/amqp"

// These say that a body consists of sections in the encoding of AMQP 1.0: the type in 0-9-1, and the content type in MQTT.
const (
	TypeEncoded        = "amqp-1.0"
	ContentTypeEncoded = "message/vnd.rabbitmq.amqp"
)

// TopicAddressPrefix turns the routing key of an MQTT response topic into an address of AMQP 1.0.
const TopicAddressPrefix = "/exchanges/amq.topic/"

// HasTrailer reports whether stored, which may be any bytes, is a message whose content header has an [amqp.Trailer].
func HasTrailer(stored []byte) bool {
	at := 0
	for range 2 {
		if at >= len(stored) {
			return false
		}
		at += 1 + int(stored[at])
	}
	return len(stored) >= at+PropertiesAt && amqp.HasTrailer(stored[at:]) && stored[at+1] == basicClass && Valid(stored)
}
