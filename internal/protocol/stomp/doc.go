// Package stomp is STOMP 1.0 to 1.2, with RabbitMQ's destinations and headers.
//
// A connection uses these channels:
//
//	1       SEND, in confirm mode; declarations; all subscriptions with ack:auto
//	2 ...   one for each subscription that acknowledges, so that prefetch and cumulative acks are its own
//
// The encoder needs no table of subscriptions. The consumer tag holds the subscription's id, the channel says
// whether it acknowledges, and a message-id holds all that an ACK needs. The reader and the encoder share only the
// receipts that wait for confirms, and the few fields under codec.mu.
//
// Frames are parsed in the broker's read buffer, and bodies are published from there.
package stomp
