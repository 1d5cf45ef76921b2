// Package protocol is the interface between a wire protocol and the broker. It has no logic.
//
// A protocol is a parser and an encoder: a [Codec]. It owns no goroutine, socket or queue. The
// broker reads the socket, batches, writes and waits, and gives every protocol the same
// permissions, routing, confirms, prefetch, transactions, back-pressure, queues on other nodes and
// failover.
//
//	socket ─► broker ─► Codec.Decode ─► Conn, Channel ─► queues
//	socket ◄─ broker ◄─ Encoder ◄──────────────────────── deliveries, confirms, replies
//
// Exchanges, queues, methods and error codes are those of package amqp for every protocol.
// Messages are stored in the form of AMQP 0-9-1, so another protocol converts a message when it
// publishes it and when it delivers it.
//
// # Life of a connection
//
// The codec calls [Conn.Login], [Conn.Open] and [Conn.Channel], in that order, and then works on
// the [Channel]. The broker's handshake timeout runs until Open succeeds.
//
// The messages that one Decode call publishes form one batch: each queue is locked once, and each
// consumer's socket is written once.
//
// Errors are returned, and replies go through the [Encoder]. That keeps replies in order with
// deliveries: consume-ok always precedes the consumer's first message.
//
// # Goroutines
//
// Each connection has one reader goroutine. Only the reader calls Decode, Close, CloseChannel, End
// and posted functions, and only those may call Conn and Channel. Any goroutine may call the Encoder. State that
// both sides use needs a mutex in the codec, which must not be held during a call to the broker.
//
// A codec with several channels runs the methods that may wait as tasks of a [Scheduler]. A task counts as the reader.
//
// # Adding a protocol
//
// Add a package below this one, and pass its [Protocol] to Broker.ServeProtocol. It must not import
// broker, queue or store. The package in test/internal/exampleprotocol is a small complete example.
package protocol
