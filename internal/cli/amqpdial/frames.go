package amqpdial

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"

	"amqpd/amqp"
)

const (
	// frameStart is the size of a frame's type, channel and payload size, in bytes.
	frameStart = 7
	// maxHeaderFrame is the size up to which a content header is rewritten. It keeps a peer that does not speak AMQP from
	// causing a huge allocation.
	maxHeaderFrame = 16 << 20
)

// frameReader is a connection that rewrites the content headers which it reads, and passes all other bytes on as they come.
type frameReader struct {
	net.Conn
	in        *bufio.Reader
	originals *Originals // nil if nobody wants them
	header    []byte     // the last frame that was read whole
	unread    []byte     // the end of header that Read has not returned yet
	passing   int64      // how many bytes of another frame are still to come
}

func newFrameReader(conn net.Conn, originals *Originals) *frameReader {
	return &frameReader{Conn: conn, originals: originals, in: bufio.NewReaderSize(conn, 64<<10)}
}

// Read implements io.Reader.
func (r *frameReader) Read(b []byte) (int, error) {
	if len(r.unread) == 0 && r.passing == 0 {
		if err := r.beginFrame(); err != nil {
			return 0, err
		}
	}
	if len(r.unread) > 0 {
		n := copy(b, r.unread)
		r.unread = r.unread[n:]
		return n, nil
	}
	n, err := r.in.Read(b[:min(int64(len(b)), r.passing)])
	r.passing -= int64(n)
	return n, err
}

// beginFrame looks at the next frame, and reads all of it if it is a content header, or a method that
// may begin a delivery whose original is wanted.
func (r *frameReader) beginFrame() error {
	start, err := r.in.Peek(frameStart)
	if err != nil {
		return err
	}
	size := frameStart + int64(binary.BigEndian.Uint32(start[3:])) + 1 // a frame ends with one more byte
	kind := start[0]
	wanted := kind == byte(amqp.FrameHeader) || (kind == byte(amqp.FrameMethod) && r.originals != nil)
	if !wanted || size > maxHeaderFrame {
		r.passing = size
		return nil
	}
	r.header = slices.Grow(r.header[:0], int(size))[:size]
	if _, err := io.ReadFull(r.in, r.header); err != nil {
		return err
	}
	payload := r.header[frameStart : size-1]
	if kind == byte(amqp.FrameHeader) {
		rewriteHeaders(payload)
	}
	if r.originals != nil {
		r.originals.note(kind, payload)
	}
	r.unread = r.header
	return nil
}

// rewriteHeaders replaces the type L in the payload of a content header frame. It leaves a malformed payload to the client.
func rewriteHeaders(payload []byte) {
	header, err := amqp.ParseHeader(payload)
	if err != nil || bytes.IndexByte(header.Props, amqp.KindLongAlias) < 0 {
		return
	}
	properties, err := amqp.ParseProperties(header.Flags, header.Props)
	if err != nil || !properties.Aliased {
		return
	}
	table, _ := amqp.ParseTable(properties.Headers) // ParseProperties has checked the table
	const lengthPrefix = 4
	copy(properties.Headers, table.Append(nil)[lengthPrefix:]) // encoding it anew changes no length
}
