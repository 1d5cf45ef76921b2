// Package relaywire encodes and parses the frames of a relay: the AMQP connection on which a client's node uses
// queues on another node.
//
// A relay also says what AMQP cannot. Each delivery has its sequence number
// after the envelope, and both nodes have messages of their own:
//
//	request, from the client's node   a body frame on channel 0: kind uint8, channel uint16, body
//	notice, to the client's node      a method frame on the channel, with a class that AMQP does not use
package relaywire
