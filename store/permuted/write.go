package permuted

import (
	"bufio"
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"
)

const (
	magic       = "amqdprm1"
	fixedHead   = len(magic) + 8
	pageSize    = 4096
	pageExtents = 510

	// WriteSize is the size of the writes of Plan.Write, in bytes.
	WriteSize = 1 << 20
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	le         = binary.LittleEndian
)

func headSize(pages int) int { return fixedHead + 4*pages + 4 }

// seal appends the checksum of p, and intact verifies it.
func seal(p []byte) []byte { return le.AppendUint32(p, crc32.Checksum(p, castagnoli)) }
func intact(p []byte) bool {
	return le.Uint32(p[len(p)-4:]) == crc32.Checksum(p[:len(p)-4], castagnoli)
}

// Plan assigns the bytes of a file to lanes. The lanes are stored in ascending order, and the bytes of each in their
// original order. The zero value is an empty plan.
type Plan struct {
	starts []uint32 // original offset of each extent
	order  []uint64 // lane<<32 | index in starts
	size   uint32
}

// Add assigns the next n bytes to a lane. n must not be 0.
func (p *Plan) Add(n, lane uint32) {
	if i := len(p.order); i == 0 || uint32(p.order[i-1]>>32) != lane {
		p.starts, p.order = append(p.starts, p.size), append(p.order, uint64(lane)<<32|uint64(i))
	}
	p.size += n
}

func (p *Plan) pages() int { return (len(p.starts) + pageExtents - 1) / pageExtents }

// Size returns the number of bytes that Write writes.
func (p *Plan) Size() int64 {
	return int64(p.size) + 2*int64(headSize(p.pages())+p.pages()*pageSize) + 4
}

// end returns the original offset behind extent i.
func (p *Plan) end(i int) uint32 {
	if i+1 < len(p.starts) {
		return p.starts[i+1]
	}
	return p.size
}

// Write writes the permuted form of original to out. The plan takes no more bytes afterwards.
func (p *Plan) Write(out io.Writer, original io.ReaderAt) error {
	slices.Sort(p.order)
	places, at := make([]uint32, len(p.starts)), uint32(0)
	for _, e := range p.order {
		i := int(uint32(e))
		places[i], at = at, at+p.end(i)-p.starts[i]
	}
	w, head := bufio.NewWriterSize(out, WriteSize), p.head()
	_, _ = w.Write(head) // w keeps an error for Flush
	p.writeTable(w, places)
	for _, e := range p.order {
		i := int(uint32(e))
		if err := copyRange(w, original, p.starts[i], p.end(i)); err != nil {
			return err
		}
	}
	p.writeTable(w, places)
	_, _ = w.Write(le.AppendUint32(head, uint32(len(head))))
	return w.Flush()
}

func copyRange(w *bufio.Writer, original io.ReaderAt, from, to uint32) error {
	for from < to {
		if w.Available() == 0 {
			if err := w.Flush(); err != nil {
				return err
			}
		}
		b := w.AvailableBuffer()[:min(w.Available(), int(to-from))]
		if n, err := original.ReadAt(b, int64(from)); n < len(b) {
			return err
		}
		if _, err := w.Write(b); err != nil {
			return err
		}
		from += uint32(len(b))
	}
	return nil
}

func (p *Plan) head() []byte {
	b := le.AppendUint32(le.AppendUint32([]byte(magic), p.size), uint32(p.pages()))
	for i := 0; i < len(p.starts); i += pageExtents {
		b = le.AppendUint32(b, p.starts[i])
	}
	return seal(b)
}

func (p *Plan) writeTable(w *bufio.Writer, places []uint32) {
	b := make([]byte, pageSize)
	for first := 0; first < len(p.starts); first += pageExtents {
		clear(b)
		n := min(pageExtents, len(p.starts)-first)
		for i := range n {
			le.PutUint32(b[8*i:], p.starts[first+i])
			le.PutUint32(b[8*i+4:], places[first+i])
		}
		le.PutUint32(b[8*n:], p.end(first+n-1))
		le.PutUint32(b[pageSize-8:], uint32(n))
		_, _ = w.Write(seal(b[:pageSize-4]))
	}
}
