package amqpdial

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"net"

	library "github.com/rabbitmq/amqp091-go"

	"amqpd/amqp"
)

// The client leaves out each property that is zero or empty, such as the priority 0, and writes headers in a random order.
// Exact therefore hands it the encoded properties as the value of one header, and the connection puts them in the place of
// the content header that the client writes.

// carrier is the name of that header. It is random, so that no message from elsewhere can have it.
var carrier = rand.Text()

// Exact returns a message that a connection of this package sends with exactly these properties.
func Exact(properties *amqp.PropertyList, body []byte) library.Publishing {
	header := amqp.AppendHeaderPayload(nil, uint64(len(body)), properties)
	return library.Publishing{Headers: library.Table{carrier: string(header)}, Body: body}
}

// protocolHeaderSize is the number of bytes that a client sends before its first frame.
const protocolHeaderSize = 8

// frameWriter is a connection that unpacks the content headers of Exact, and passes all other bytes on as they come.
type frameWriter struct {
	net.Conn
	held    []byte // the beginning of a frame, or of a whole content header, whose rest is still to come
	passing int    // how many bytes of another frame are still to come
	out     []byte // reused by each Write
}

func newFrameWriter(conn net.Conn) *frameWriter {
	return &frameWriter{Conn: conn, passing: protocolHeaderSize}
}

// Write implements io.Writer. The client's buffer may end anywhere in a frame.
func (w *frameWriter) Write(b []byte) (int, error) {
	w.out = w.out[:0]
	for rest := b; len(rest) > 0; {
		rest = rest[w.take(rest):]
	}
	if _, err := w.Conn.Write(w.out); err != nil {
		return 0, err
	}
	return len(b), nil
}

// take handles the next part of a frame, and returns how many bytes of b that is.
func (w *frameWriter) take(b []byte) int {
	if w.passing > 0 {
		n := min(len(b), w.passing)
		w.out = append(w.out, b[:n]...)
		w.passing -= n
		return n
	}
	n := min(len(b), w.needed())
	w.held = append(w.held, b[:n]...)
	switch {
	case len(w.held) < frameStart:
	case w.held[0] != byte(amqp.FrameHeader):
		w.passing = w.needed()
		w.out = append(w.out, w.held...)
		w.held = w.held[:0]
	case w.needed() == 0:
		channel := binary.BigEndian.Uint16(w.held[1:])
		w.out = amqp.AppendHeaderFrame(w.out, channel, unpack(w.held[frameStart:len(w.held)-1]))
		w.held = w.held[:0]
	}
	return n
}

// needed returns how many bytes the held frame lacks, or how many it lacks to tell its size.
func (w *frameWriter) needed() int {
	if len(w.held) < frameStart {
		return frameStart - len(w.held)
	}
	return frameStart + int(binary.BigEndian.Uint32(w.held[3:])) + 1 - len(w.held) // a frame ends with one more byte
}

// unpack returns the payload of a content header that Exact has packed, or else the payload as it is.
func unpack(payload []byte) []byte {
	if !bytes.Contains(payload, []byte(carrier)) {
		return payload
	}
	// The client has just written this payload, so it is valid.
	header, _ := amqp.ParseHeader(payload)
	properties, _ := amqp.ParseProperties(header.Flags, header.Props)
	value, _ := amqp.Lookup(properties.Headers, carrier)
	packed, _ := value.Str()
	return packed
}
