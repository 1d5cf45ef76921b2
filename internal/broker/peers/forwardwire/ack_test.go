package forwardwire

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"
)

// Wherever reads end, the acks that are handled are a prefix of the input, and what is left is not a whole one.
func FuzzReadAcks(f *testing.F) {
	f.Add(AppendAck(AppendAck(nil, AckUpTo, 7, []uint64{5, 6}), AckReplicated, 1, nil))
	f.Add(AppendAck(nil, AckPostponed, 1, []uint64{2, 3})[:AckHead+1])
	f.Add(bytes.Repeat([]byte{0xff}, AckHead))
	f.Fuzz(func(t *testing.T, input []byte) {
		read := func(r io.Reader) (handled []byte) {
			err := ReadAcks(r, func(kind uint16, number uint64, list []byte) error {
				handled = AppendAck(handled, kind, number, make([]uint64, len(list)/8))
				copy(handled[len(handled)-len(list):], list)
				return nil
			})
			if !errors.Is(err, io.EOF) && !errors.Is(err, errLongAck) {
				t.Fatal(err)
			}
			return handled
		}
		handled := read(bytes.NewReader(input))
		bytewise := read(iotest.OneByteReader(bytes.NewReader(input)))
		if !bytes.HasPrefix(input, handled) || !bytes.Equal(handled, bytewise) {
			t.Fatalf("handled %x, and byte by byte %x", handled, bytewise)
		}
		rest := read(bytes.NewReader(input[len(handled):]))
		if len(rest) > 0 {
			t.Errorf("%x is not handled", rest)
		}
	})
}
