package main

import (
	"encoding/binary"
	"io"
	"net"
)

// streamClientName is the connection name of the client of the stream protocol.
const streamClientName = "shapes stream"

// streamClient opens a connection of the stream protocol, with a named publisher and a subscription on s-stream.
// It sends all its frames at once and discards the responses.
func (t *traffic) streamClient(addr string) error {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	t.opened = append(t.opened, c)
	go func() { _, _ = io.Copy(io.Discard, c) }()
	str := func(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s } //nolint:gosec // short
	sized := func(s string) string { return "\x00\x00" + str(s) }
	const request, one = "\x00\x01\x00\x00\x00\x01", "\x00\x00\x00\x01" // version and correlation id; a count
	for _, frame := range []string{
		"\x00\x11" + request + "\x00\x00\x00\x04" + str("connection_name") + str(streamClientName) +
			str("product") + str("shapes") + str("platform") + str("Go") + str("version") + str("1"),
		"\x00\x13" + request + str("PLAIN") + sized("\x00"+t.names["u_amqp"]+"\x00"+password),
		"\x00\x14\x00\x01" + "\x00\x10\x00\x00" + "\x00\x00\x00\x00",
		"\x00\x15" + request + str(t.names["v"]),
		"\x00\x01" + request + "\x00" + str("shapes") + str("s-stream"),
		"\x00\x07" + request + "\x00" + str("s-stream") + "\x00\x01\x00\x01" + one + str("name") + str("shapes"),
	} {
		if _, err := io.WriteString(c, sized(frame)); err != nil {
			return err
		}
	}
	return nil
}
