// Package amqp encodes and decodes RabbitMQ's dialect of AMQP 0-9-1: frames, methods, message
// content and errors.
//
// # Terms
//
//   - frame: type, channel, size, payload, end byte. [ParseFrame] reads one
//     in place.
//   - method: a frame of type 1, a command with arguments. Each has a struct in
//     methods_gen.go, generated from protocol.txt.
//   - content: what follows a basic.publish, return, deliver or get-ok: a
//     header frame and as many body frames as the body needs. [Assembler] puts
//     one together for a channel.
//   - envelope: exchange and routing key as two short strings, exactly as they
//     appear in a basic.publish. A broker keeps them encoded and copies them
//     into the deliver frame.
//   - properties: the fifteen flag bits and their values, kept encoded until
//     they are read ([Properties]) or changed ([Edit]).
//   - table: named, typed values, such as queue arguments or message headers ([Table]).
//
// # Frame layout
//
//	 0      1         3             7                    7+size
//	+------+---------+-------------+--------------------+------+
//	| type | channel | size        | payload            | 0xCE |
//	+------+---------+-------------+--------------------+------+
//
//	type 1, method   | class | method | arguments                      |
//	type 2, header   | class | weight=0 | body size | flags | properties |
//	type 3, body     | bytes                                          |
//	type 8, heartbeat (channel 0, empty)
//
// # Memory ownership
//
// A [Frame]'s payload, a [Publish], a [Header], a [Properties] and a [RawValue] point into the
// parsed buffer and are valid only as long as it is. Method structs and [Table] hold copies and
// may be kept. The Append functions allocate only to grow the slice that they are given.
//
// # Out of scope
//
// The package has no goroutines, I/O, clock or broker logic. It knows which methods a client may
// send and what each reply code means, but not what a queue is. Errors for the peer are [*Error]
// values with RabbitMQ's texts; the broker decides when to send them. Comments cite sections of
// docs/rabbitmq/amqp-behaviour.md, which describes RabbitMQ 3.10.
package amqp

//go:generate go run ./gen
