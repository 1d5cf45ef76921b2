package amqpdial

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"amqpd/amqp"
)

func frame(kind byte, payload string) []byte {
	start := binary.BigEndian.AppendUint32([]byte{kind, 0, 1}, uint32(len(payload)))
	return append(append(start, payload...), amqp.FrameEnd)
}

// contentHeader has the header L with a negative number, and the header a with an array of one number whose bytes are all 'L'.
func contentHeader(kind string) string {
	table := "\x01L" + kind + "\xff\xff\xff\xff\xff\xff\xff\xfe" + "\x01aA\x00\x00\x00\x09" + kind + "LLLLLLLL"
	return "\x00\x3c\x00\x00" + "\x00\x00\x00\x00\x00\x00\x00\x01" + "\x20\x00" + "\x00\x00\x00" + string(rune(len(table))) + table
}

func TestFrameReader_ChangesOnlyTheTypesInContentHeaders(t *testing.T) {
	stream := func(kind string) []byte {
		const header, body, heartbeat = 2, 3, 8
		return slices.Concat(frame(heartbeat, ""), frame(header, contentHeader(kind)), frame(body, contentHeader("L")),
			frame(header, contentHeader("L")[:20]), frame(header, contentHeader(kind)))
	}
	for _, split := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader} {
		got, err := io.ReadAll(split(&frameReader{in: bufio.NewReader(split(bytes.NewReader(stream("L"))))}))
		if err != nil || !bytes.Equal(got, stream("l")) {
			t.Errorf("got  %q, %v\nwant %q", got, err, stream("l"))
		}
	}
}
