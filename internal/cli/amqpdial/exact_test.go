package amqpdial

import (
	"bytes"
	"net"
	"slices"
	"testing"

	"amqpd/amqp"
)

// recorder is a connection that keeps what is written to it.
type recorder struct {
	net.Conn
	written []byte
}

func (r *recorder) Write(b []byte) (int, error) {
	r.written = append(r.written, b...)
	return len(b), nil
}

func TestFrameWriter_UnpacksWhereverAWriteEnds(t *testing.T) {
	exact := amqp.AppendHeaderPayload(nil, 4, &amqp.PropertyList{Present: amqp.FlagPriority})
	packed := amqp.AppendHeaderPayload(nil, 4, &amqp.PropertyList{Headers: amqp.Table{{Key: carrier, Value: amqp.LongStr(string(exact))}}})
	stream := func(header []byte) []byte {
		frames := amqp.AppendHeaderFrame([]byte("AMQP\x00\x00\x09\x01"), 3, header)
		frames = amqp.AppendBodyFrames(frames, 3, []byte("body"), 0)
		return amqp.AppendHeaderFrame(frames, 3, exact)
	}
	for size := 1; size <= len(stream(packed)); size++ {
		var conn recorder
		w := newFrameWriter(&conn)
		for piece := range slices.Chunk(stream(packed), size) {
			if n, err := w.Write(piece); n != len(piece) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(piece), err)
			}
		}
		if want := stream(exact); !bytes.Equal(conn.written, want) {
			t.Fatalf("in pieces of %d bytes:\n got %q\nwant %q", size, conn.written, want)
		}
	}
}
