// Package websocket carries another protocol over WebSocket (RFC 6455), as a codec around that protocol's codec.
//
//	socket ─► HTTP upgrade, then frames ─► payload ─► inner Codec.Decode
//	socket ◄─ one message per frame     ◄─────────── inner Encoder
//
// The payload of all incoming text and binary messages is one stream of bytes. Message boundaries mean nothing,
// except that text must be UTF-8. The payload is unmasked and joined in the broker's read buffer, so this
// package has no buffer and no size limit of its own: the inner codec sees every byte as it arrives, and applies
// its limits.
//
// No extension is negotiated, and any Origin is accepted, because the inner protocol has the login.
package websocket
