package amqp10

import (
	"bytes"
	"encoding/binary"
	"iter"
	"testing"

	"github.com/klauspost/compress/gzip"
)

func TestMessages_PostponesALargeSubBatchWhileOthersAreHeld(t *testing.T) {
	const size = 4 * maxScratch
	packed := bytes.NewBuffer([]byte{0x80 | packedGzip<<4, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0})
	w := gzip.NewWriter(packed)
	if _, err := w.Write(append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size)...)); err != nil || w.Close() != nil {
		t.Fatal("cannot compress", err)
	}
	large.held.Add(maxHeld - 1)
	defer large.held.Add(1 - maxHeld)

	var first, second Decoder
	next, stop := iter.Pull(first.Messages(packed.Bytes()))
	if msg, _ := next(); len(msg) != size || first.Postponed() {
		t.Fatalf("the first reader got %d bytes", len(msg))
	}
	read := func() (n int) {
		for msg := range second.Messages(packed.Bytes()) {
			n += len(msg)
		}
		return n
	}
	if n := read(); n != 0 || !second.Postponed() {
		t.Fatalf("got %d bytes above the limit", n)
	}
	stop()
	if n := read(); n != size || second.Postponed() || large.held.Load() != maxHeld-1 {
		t.Fatalf("got %d bytes below the limit, with %d held", n, large.held.Load())
	}
}
