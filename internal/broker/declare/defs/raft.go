package defs

import (
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"slices"

	"amqpd/internal/cluster/meta"
)

// Entry is a command in the Raft log.
type Entry struct {
	Process uint64 // with Serial, identifies the proposal; 0 if no caller waits
	Serial  uint64
	Command meta.Command
}

// Encode returns the entry as it is stored.
func (e *Entry) Encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, e.Process)
	b = binary.BigEndian.AppendUint64(b, e.Serial)
	return append(b, meta.Encode(e.Command)...)
}

// DecodeEntry is the inverse of Entry.Encode.
func DecodeEntry(b []byte) (e Entry, err error) {
	if len(b) < 16 {
		return e, errors.New("too short")
	}
	e.Process, e.Serial = binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
	e.Command, err = meta.Decode(b[16:])
	return e, err
}

// WriteSnapshot writes a view as length-prefixed keys and values.
func WriteSnapshot(w io.Writer, view *meta.View) error {
	return view.DumpAll(func(c meta.Change) error {
		var b []byte
		for _, part := range [][]byte{[]byte(c.Key), c.Value} {
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...)
		}
		_, err := w.Write(b)
		return err
	})
}

// ReadSnapshot iterates over the output of WriteSnapshot. A value is valid until the next
// iteration.
func ReadSnapshot(r io.Reader) iter.Seq2[meta.Change, error] {
	var buf []byte
	part := func() ([]byte, error) {
		var size [4]byte
		if _, err := io.ReadFull(r, size[:]); err != nil {
			return nil, err
		}
		n := int(binary.BigEndian.Uint32(size[:]))
		buf = slices.Grow(buf[:0], n)[:n]
		_, err := io.ReadFull(r, buf)
		return buf, err
	}
	return func(yield func(meta.Change, error) bool) {
		for {
			key, err := part()
			if err == io.EOF {
				return
			}
			c := meta.Change{Key: string(key)}
			if err == nil {
				c.Value, err = part()
			}
			if !yield(c, err) || err != nil {
				return
			}
		}
	}
}
