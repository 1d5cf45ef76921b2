// Package forwardwire has the format in which a node forwards publishes to the node of their queues, and gets
// acks.
//
// A message on the wire is
//
//	size u32 of what follows, number u64, flags u8, count u16, queue IDs and stamps u64,
//	envelope, content header, body
package forwardwire
