package stream

import (
	"bytes"
	"errors"
	"io"
	"sync"
)

const (
	// A cursor's reads grow from readMin to readMax, so that a seek reads little and a replay reads a lot.
	// readMin is also what is read of a chunk that goes by sendfile, and covers the usual front.
	readMin = 512
	readMax = 256 << 10
	// extentMin is the size of the entries from which a chunk is sent with sendfile.
	extentMin = 16 << 10
)

var readBuffers = sync.Pool{New: func() any { return new([readMax]byte) }}

// cursor reads the records of one segment file in order.
type cursor struct {
	file  io.ReaderAt
	point       // before the next record
	limit point // the cursor does not pass its position or its place

	buffer *[readMax]byte
	held   []byte // bytes of the file, in buffer unless they are too many
	heldAt int64
	ahead  int // size of the last read
}

// drop returns the cursor's memory.
func (c *cursor) drop() {
	if c.buffer != nil {
		readBuffers.Put(c.buffer)
	}
	c.buffer, c.held = nil, nil
}

// bytes returns at least n bytes of the file from a place, or fewer if the file or the limit ends them.
func (c *cursor) bytes(place int64, n int) ([]byte, error) {
	left := max(c.limit.place-place, 0)
	n = int(min(int64(n), left))
	if at := place - c.heldAt; at >= 0 && at+int64(n) <= int64(len(c.held)) {
		return c.held[at:], nil
	}
	c.ahead = min(max(4*c.ahead, readMin), readMax)
	if n > readMax {
		c.held = make([]byte, n)
	} else {
		if c.buffer == nil {
			c.buffer = readBuffers.Get().(*[readMax]byte)
		}
		c.held = c.buffer[:min(int64(max(n, c.ahead)), left)]
	}
	n, err := readAt(c.file, c.held, place)
	if err != nil {
		n = 0
	}
	c.held, c.heldAt = c.held[:n], place
	return c.held, err
}

// frontAt returns the front of the record at a place, or errDamaged.
func (c *cursor) frontAt(place int64) (Record, error) {
	b, err := c.bytes(place, minRecord)
	if err != nil {
		return nil, err
	}
	r := Record(b)
	if !r.plausible() || int64(r.size()) > c.limit.place-place {
		return nil, errDamaged
	}
	if r.frontSize() > len(r) {
		if r, err = c.bytes(place, r.frontSize()); err != nil {
			return nil, err
		}
	}
	if !r.frontIntact() {
		return nil, errDamaged
	}
	return r[:r.frontSize()], nil
}

// front returns the front of the next record, or errDamaged.
func (c *cursor) front() (Record, error) {
	r, err := c.frontAt(c.place)
	if err != nil {
		return nil, err
	}
	if r.Position() != c.position {
		return nil, errDamaged
	}
	return r, r.checkKind()
}

// whole returns the record of size bytes at a place, whose front is known to be intact, or errDamaged.
func (c *cursor) whole(place int64, size int) (Record, error) {
	b, err := c.bytes(place, size)
	if err != nil {
		return nil, err
	}
	if len(b) < size || !Record(b).plausible() || !Record(b[:size]).restIntact() {
		return nil, errDamaged
	}
	return b[:size:size], nil
}

// next returns the next record and passes it, or returns errDamaged.
func (c *cursor) next() (Record, error) {
	r, err := c.front()
	if err == nil {
		r, err = c.whole(c.place, r.size())
	}
	if err == nil {
		c.pass(r)
	}
	return r, err
}

// walk calls visit with the point before each intact front and that front, until it returns false or the limit is reached.
func (c *cursor) walk(visit func(at point, front Record) bool) error {
	for c.position < c.limit.position {
		r, err := c.front()
		switch {
		case errors.Is(err, errDamaged):
			c.point, err = c.resync()
		case err != nil:
		case visit(c.point, r):
			c.pass(r)
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// pass advances p past a record, of which r may be only the front.
func (p *point) pass(r Record) {
	*p = point{p.position + 1, r.Next(), max(p.time, r.Time()), p.place + int64(r.size())}
}

// resync returns the point at which intact records continue after a damaged one, or the limit.
//
// A message may itself contain a record. So resync trusts an intact front for its size, and otherwise
// accepts only a record whose position, offset and time fit.
func (c *cursor) resync() (point, error) {
	r, err := c.front()
	if err == nil {
		after := c.point
		after.pass(r)
		return after, nil
	}
	for place := c.place; errors.Is(err, errDamaged) && place+minRecord <= c.limit.place; place++ {
		var b []byte
		if b, err = c.bytes(place, minRecord); err != nil || len(b) < minRecord {
			break
		}
		i := bytes.IndexByte(b[atMagic:], recordMagic)
		if i < 0 {
			place, err = place+int64(len(b)-atMagic)-1, errDamaged
			continue
		}
		place += int64(i)
		if r, err = c.frontAt(place); err != nil {
			continue
		}
		if p := (point{r.Position(), r.First(), c.time, place}); p.position > c.position && p.position <= c.limit.position &&
			p.offset >= c.offset && p.offset <= c.limit.offset && r.Time() >= c.time {
			return p, nil
		}
		err = errDamaged
	}
	if errors.Is(err, errDamaged) {
		err = nil
	}
	return c.limit, err
}
