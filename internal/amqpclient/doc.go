// Package amqpclient is the AMQP client that shovels and federation share.
//
// A [URI] names a broker. [Dialer.Dial] connects to it, over TCP, TLS or, for a URI without a host, inside
// this process. A [Conn] has two channels: [Conn.Call] declares and binds on one, and a [Pump] moves
// messages on the other. With Dialer.Address it speaks AMQP 1.0 instead, and has only the pump's link. The pump
// sees either version as a wire (amqp091.go, amqp10.go). An HTTP shovel has no pump, and uses [Conn.Subscribe].
//
//	source ─► reader: Edit, encode ─► pending ─► Pump.Run: MayPublish, one write ─► destination
//	source ◄─ basic.ack, multiple ◄─────────────── reader: confirms ◄─────────────── destination
//
// After an error the caller closes both connections and starts again with new
// ones, so a delivery tag never outlives its channel. Only a destination may be replaced (redial.go).
//
// No error and no String method of this package contains a password.
package amqpclient
