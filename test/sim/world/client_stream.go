package world

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"

	"amqpd/internal/message/amqp10"
	"amqpd/test/internal/native"
)

// The commands of the stream protocol, and other numbers in its frames.
const (
	streamDeclarePublisher = 1
	streamPublish          = 2
	streamConfirm          = 3
	streamQuerySequence    = 5
	streamSubscribe        = 7
	streamDeliver          = 8
	streamCredit           = 9
	streamStoreOffset      = 10
	streamQueryOffset      = 11
	streamPeerProperties   = 17
	streamSASLHandshake    = 18
	streamSASLAuthenticate = 19
	streamTune             = 20
	streamOpen             = 21
	streamResponse         = 0x8000

	streamOK       = 1
	streamNoOffset = 19
	streamAtOffset = uint16(4)
	streamSubBatch = 0x80
	streamOnlyID   = uint8(0) // of a connection's publisher or subscription
)

var bigEndian = binary.BigEndian

// streamConn is a client of the stream protocol. It does nothing after its first error.
type streamConn struct {
	net.Conn
	err error
}

func connectStream(socket net.Conn) *streamConn {
	c := &streamConn{Conn: socket}
	c.call(streamPeerProperties, uint32(0))
	c.call(streamSASLHandshake)
	c.call(streamSASLAuthenticate, "PLAIN", uint32(12), []byte("\x00guest\x00guest"))
	c.expect(streamTune)
	c.send(streamTune, uint32(1<<20), uint32(0))
	c.call(streamOpen, "/")
	return c
}

func appendFields(b []byte, fields ...any) []byte {
	for _, field := range fields {
		if text, ok := field.(string); ok {
			field = []byte(prefixed(text))
		}
		b, _ = binary.Append(b, bigEndian, field) // all have a fixed size
	}
	return b
}

func (c *streamConn) send(command uint16, fields ...any) {
	body := appendFields(nil, fields...)
	if c.err == nil {
		_, c.err = c.Write(appendFields(nil, uint32(4+len(body)), command, uint16(1), body))
	}
}

// expect returns the fields of the next frame, or nil after an error.
func (c *streamConn) expect(command uint16) []byte {
	var size uint32
	if c.err == nil {
		c.err = binary.Read(c, bigEndian, &size)
	}
	frame := make([]byte, size)
	if c.err == nil {
		_, c.err = io.ReadFull(c, frame)
	}
	if c.err == nil && bigEndian.Uint16(frame) != command {
		c.err = fmt.Errorf("got the frame %.40x", frame)
	}
	if c.err != nil {
		return nil
	}
	return frame[4:]
}

// call sends a request, and returns the number that answers a query.
func (c *streamConn) call(command uint16, fields ...any) uint64 {
	const correlation = uint32(1)
	c.send(command, correlation, appendFields(nil, fields...))
	response := c.expect(command | streamResponse)
	if c.err != nil {
		return 0
	}
	code, rest := bigEndian.Uint16(response[4:]), response[6:]
	if code != streamOK && code != streamNoOffset {
		c.err = fmt.Errorf("the command %d gets the code %d", command, code)
	}
	if len(rest) != 8 {
		return 0
	}
	return bigEndian.Uint64(rest)
}

// streamEntry is one message, or a sub-batch of several.
type streamEntry []*message

// id returns the publishing ID.
func (e streamEntry) id() uint64 {
	last := e[len(e)-1]
	return cmp.Or(last.publishingID, uint64(last.Number+1))
}

func (c *streamConn) publish(entries []streamEntry) {
	var list []byte
	for _, e := range entries {
		var data []byte
		for _, m := range e {
			encoded := native.Section(amqp10.SectionData, m.body())
			data = appendFields(data, uint32(len(encoded)), encoded)
		}
		list = appendFields(list, e.id())
		if len(e) > 1 {
			list = appendFields(list, uint8(streamSubBatch), uint16(len(e)), uint32(len(data)), uint32(len(data)))
		}
		list = append(list, data...)
	}
	c.send(streamPublish, streamOnlyID, uint32(len(entries)), list)
}

// splitChunk returns the messages of a chunk, and the offset of the first.
func splitChunk(chunk []byte) (first int64, messages [][]byte, err error) {
	const chunkHeader, subBatchHeader = 48, 11 // bytes
	count, checksum, size := bigEndian.Uint32(chunk[4:]), bigEndian.Uint32(chunk[32:]), bigEndian.Uint32(chunk[36:])
	data := chunk[chunkHeader:][:size]
	if crc32.ChecksumIEEE(data) != checksum {
		return 0, nil, errors.New("a chunk has the wrong checksum")
	}
	for len(data) > 0 {
		if data[0] == streamSubBatch {
			data = data[subBatchHeader:]
		}
		end := 4 + bigEndian.Uint32(data)
		messages, data = append(messages, data[4:end]), data[end:]
	}
	if len(messages) != int(count) {
		return 0, nil, fmt.Errorf("a chunk has %d of %d messages", len(messages), count)
	}
	return int64(bigEndian.Uint64(chunk[24:])), messages, nil
}

// prefixed returns a text behind its length in two bytes.
func prefixed(text string) string {
	return string(bigEndian.AppendUint16(nil, uint16(len(text)))) + text
}
