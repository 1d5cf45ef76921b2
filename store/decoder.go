package store

import "encoding/binary"

// decoder reads values from possibly damaged bytes. After the first failure, bad is set and every read
// returns zero, so callers check for errors once at the end.
type decoder struct {
	p   []byte
	bad bool
}

func (d *decoder) fail() {
	d.p, d.bad = nil, true
}

// uvarint reads an unsigned varint.
func (d *decoder) uvarint() uint64 {
	if len(d.p) > 0 && d.p[0] < 0x80 { // most numbers are small
		v := uint64(d.p[0])
		d.p = d.p[1:]
		return v
	}
	if len(d.p) > 1 && d.p[1] < 0x80 { // the distance between two messages usually fits in two bytes
		v := uint64(d.p[0]&0x7f) | uint64(d.p[1])<<7
		d.p = d.p[2:]
		return v
	}
	v, n := binary.Uvarint(d.p)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.p = d.p[n:]
	return v
}

// varint reads a zigzag varint.
func (d *decoder) varint() int64 {
	v := d.uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

// count reads an element count. Each element takes at least least bytes, which keeps a damaged count
// from causing an allocation larger than the input could fill.
func (d *decoder) count(least int) int {
	n := d.uvarint()
	if n > uint64(len(d.p)/least) {
		d.fail()
		return 0
	}
	return int(n)
}

// bytes reads n bytes. The result aliases the input.
func (d *decoder) bytes(n uint64) []byte {
	if n > uint64(len(d.p)) {
		d.fail()
		return nil
	}
	b := d.p[:n:n]
	d.p = d.p[n:]
	return b
}

func (d *decoder) uint8() byte {
	if b := d.bytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *decoder) uint32() uint32 {
	if b := d.bytes(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

func (d *decoder) uint64() uint64 {
	if b := d.bytes(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// done returns an error if a read failed or input remains.
func (d *decoder) done() error {
	if d.bad || len(d.p) != 0 {
		return errPayload
	}
	return nil
}
