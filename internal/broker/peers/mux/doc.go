// Package mux carries many streams over one connection. Each stream is a net.Conn with its own flow
// control, so a stream that is not read blocks no other.
//
//	Pool.Open ─► stream ─┐                       ┌─► stream ─► handler of Serve
//	Pool.Open ─► stream ─┴─ session ═══ session ─┴─► stream ─► handler of Serve
//
// # Frames
//
// A frame starts with its kind (1 byte), a stream number (8 bytes) and a size (4 bytes), big-endian.
//
//	open    starts a stream. Only the side that dialled sends it, and it does not wait for a reply
//	data    is followed by size bytes of the stream
//	ack     says that the stream's reader has consumed size more bytes
//	close   ends the stream in both directions. The other side can still read what it has received
//
// # Flow control
//
// The sender limits the bytes that a stream has in flight or unread. Every stream may have minWindow.
// Beyond that, up to maxWindow, it borrows from a budget that the session's streams share. So one
// stream can fill a link with a long round trip, an idle stream holds nothing, and thousands that are
// not read hold little each. The session's reader never waits for a stream. Streams that have data
// take turns frame by frame, so a large message does not hold up the small ones.
//
// # Failures
//
// A session has no timeouts and sends no pings: a peer that is frozen for a while loses nothing, and
// the owner of the connection decides when the peer is dead. Closing the connection ends all its
// streams. Close and deadlines take effect at once, whatever the peer does.
//
// # Why not hashicorp/yamux
//
// Its window is fixed, and a stream keeps its buffer after use. Its version 0.1.2 carried 11 MB/s over a
// round trip of 20 ms with its default window, and kept 8 MB per stream with a window of 4 MiB. Its
// Close blocks while the peer is frozen.
package mux
