package message

// These say that a body consists of sections in the encoding of AMQP 1.0: the type in 0-9-1, and the content type in MQTT.
const (
	TypeEncoded        = "amqp-1.0"
	ContentTypeEncoded = "message/vnd.rabbitmq.amqp"
)

// TopicAddressPrefix turns the routing key of an MQTT response topic into an address of AMQP 1.0.
const TopicAddressPrefix = "/exchanges/amq.topic/"
