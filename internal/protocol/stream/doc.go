// Package stream is the codec of RabbitMQ's stream protocol.
//
// A frame is
//
//	size u32 (of the rest), key u16, version u16, fields
//
// A request begins with a correlation id. Its response has the key with the top bit set, the same id
// and a response code. The table in commands.go lists what a client may send.
//
// The codec looks into no message. The list of a Publish frame goes to the broker as it came, and the
// broker sends chunks from its files, behind a head that the codec writes.
//
// # Limits
//
//	any frame before Open                16 KiB
//	a Publish frame                      the larger of the maximum message size and the proposed frame size, plus 64 KiB
//	any other frame                      1 MiB
//	a message or a packed sub-batch      the maximum message size
//	a name                               255 bytes of UTF-8
//	unconfirmed runs of publishing ids   4,194,304 for a connection; consecutive ids of one frame are one run
//
// The frame size that Tune negotiates is advice for the client, as in RabbitMQ: clients exceed it for
// a large message.
//
// # Errors
//
// A request that is refused gets a response code, and the connection stays open. A frame that cannot
// be understood gets a Close with the reason.
package stream
