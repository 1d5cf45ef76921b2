package broker

import (
	"bytes"
	"encoding/binary"
	"testing"
)

// Frames of any size arrive intact, and the buffer shrinks after a large one.
func TestReadBuffer_LargeFrames(t *testing.T) {
	sizes := []int{0, 10, 1000, 3 << 20, 40, 300 << 10, 300 << 10, 1}
	var sent []byte
	for i, size := range sizes {
		sent = binary.BigEndian.AppendUint32(sent, uint32(size))
		sent = append(sent, bytes.Repeat([]byte{byte(i)}, size)...)
	}
	p, from := newReadBuffer(readSmall), bytes.NewReader(sent)
	for i, size := range sizes {
		for {
			b, need := p.buf[:p.end], 0
			if len(b) >= 4 {
				need = 4 + int(binary.BigEndian.Uint32(b))
			}
			if need > 0 && len(b) >= need {
				if need != 4+size || bytes.Count(b[4:need], []byte{byte(i)}) != size {
					t.Fatalf("piece %d is not what was sent", i)
				}
				before := &p.buf[0]
				if p.consume(need, 0); size > readLarge && (len(p.buf) > readLarge || &p.buf[0] == before) {
					t.Errorf("%d bytes are kept behind piece %d", len(p.buf), i)
				}
				break
			}
			p.consume(0, need)
			if _, err := p.read(from); err != nil {
				t.Fatal(err)
			}
		}
	}
}
