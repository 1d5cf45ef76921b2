// Package amqp091 is the codec for AMQP 0-9-1: the handshake, frame dispatch, content assembly and
// the closing of channels and connections. Package amqp parses and encodes single frames, and the
// broker carries out the methods.
//
// Nodes also speak this protocol to each other on behalf of clients; see [NewRelay].
package amqp091
