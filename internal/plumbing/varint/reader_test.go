package varint

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"
)

// The shortcuts for small numbers agree with the standard library, also on truncated and overlong input.
func FuzzReader_Varints(f *testing.F) {
	for _, seed := range []string{"", "\x80", "\x80\x00", "\xff\xff", strings.Repeat("\xff", 9) + "\x02", strings.Repeat("\x80", 11)} {
		f.Add([]byte(seed))
	}
	for _, v := range []uint64{0, 127, 128, 16383, 16384, math.MaxUint64} {
		f.Add(append(binary.AppendUvarint(nil, v), 1))
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		unsigned, n := binary.Uvarint(p)
		signed, _ := binary.Varint(p)
		r, again := NewReader(p), NewReader(p)
		if r.Uvarint() != unsigned || again.Varint() != signed || r.Failed() != (n <= 0) || n > 0 && r.Len() != len(p)-n {
			t.Errorf("%x is not read as %d in %d bytes", p, unsigned, n)
		}
	})
}

func TestReader_Fields(t *testing.T) {
	const record = "\x07\x01\x02\x00\x00\x03\x00\x00\x00\x00\x00\x00\x01\x02ab\x01\x09"
	for n := range len(record) + 2 {
		r := NewReader([]byte(record + "x")[:n])
		got := fmt.Sprintf("%x %x %x %s %d %d", r.Uint8(), r.Uint32(), r.Uint64(), r.Prefixed(), r.Count(1), r.AtMost(9))
		if r.Failed() != (n < len(record)) || r.Done() != (n == len(record)) || r.Done() && got != "7 201 100000000000003 ab 1 9" {
			t.Errorf("%d bytes: %s, failed %t, done %t", n, got, r.Failed(), r.Done())
		}
	}
}

func TestReader_FailureIsFinal(t *testing.T) {
	for name, read := range map[string]func(*Reader){
		"count":  func(r *Reader) { r.Count(2) },
		"limit":  func(r *Reader) { r.AtMost(1) },
		"length": func(r *Reader) { r.Bytes(math.MaxUint64) },
		"caller": func(r *Reader) { r.FailIf(true) },
	} {
		r := NewReader([]byte{2, 1, 1, 1})
		read(&r)
		if !r.Failed() || r.Len() != 0 || r.Uint8() != 0 {
			t.Errorf("%s: the reader goes on", name)
		}
	}
}
