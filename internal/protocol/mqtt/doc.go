// Package mqtt is the codec of MQTT 3.1, 3.1.1 and 5. docs/use/mqtt.md describes what users see.
//
// A topic is a routing key of one topic exchange (topic.go), and a message is converted to the form of
// AMQP when it is published and back when it is delivered (message.go).
//
// # Sessions
//
// A session has a queue for each QoS that it subscribes with, and a binding for each subscription
// (session.go). A persistent session's queues are durable and expire with it. The rest of its state is one
// value in the broker's protocol.Table (state.go). Any other session has exclusive queues, and none for QoS 0.
// A shared subscription is a queue of its own (shared.go).
//
// # QoS
//
// Each QoS has a channel, opened when it is first needed: a plain one for QoS 0, one with confirms for QoS 1,
// and a transactional one for QoS 2. The QoS 2 packets of one read are committed together, and answered
// afterwards (conn.commit):
//
//	from the client   what is durable before the reply                             reply
//	PUBLISH           the message, and then its packet ID in the state             PUBREC
//	PUBREL            the state without that ID                                    PUBCOMP
//	PUBREC            the delivery's ID in the state, and then the queue's ack     PUBREL
//
// So a lost connection neither loses nor repeats a message. A crash between the two steps of PUBLISH
// repeats one. A delivery's packet ID comes from a number in the message, so it is the same on every
// connection and nothing is stored before it is sent.
//
// # Goroutines
//
// conn.mu guards what the reader shares with the encoder: subscriptions, deliveries in flight, and publishes
// that wait for a confirm. The encoder may not call the broker, so it leaves deliveries that need no
// packet from the client in window.settled, and posts conn.work to the reader.
package mqtt
