// Package wire is a socket's input and output, for clients and for other nodes. It knows no protocol.
//
// An Input collects bytes until a frame is complete, in a buffer that follows the traffic. An Output
// takes frames from any goroutine and writes them without blocking it. Both directions have a budget
// for all clients together, and large bodies pass through in blocks without a copy.
//
// This is the hot path: the types are concrete and part of their connection, so that calls inline.
package wire
