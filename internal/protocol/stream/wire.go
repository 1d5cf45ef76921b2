package stream

import (
	"encoding/binary"
	"math"
	"unicode/utf8"

	"amqpd/amqp"
)

// frameHead is the size in bytes of a frame's size, key and version.
const frameHead = 8

// fields reads the fields of a frame in sequence. Reading past the end returns zero values and sets
// short.
type fields struct {
	rest  []byte
	short bool
}

func (f *fields) take(n int) []byte {
	if n < 0 || n > len(f.rest) {
		f.rest, f.short = nil, true
		return nil
	}
	b := f.rest[:n]
	f.rest = f.rest[n:]
	return b
}

func (f *fields) number(size int) (n uint64) {
	for _, c := range f.take(size) {
		n = n<<8 | uint64(c)
	}
	return n
}

func (f *fields) u8() uint8   { return uint8(f.number(1)) }
func (f *fields) u16() uint16 { return uint16(f.number(2)) }
func (f *fields) u32() uint32 { return uint32(f.number(4)) }
func (f *fields) u64() uint64 { return f.number(8) }

// sized reads n bytes. The length -1 stands for null, which is read as empty.
func (f *fields) sized(n int) []byte {
	if n == -1 {
		return nil
	}
	return f.take(n)
}

func (f *fields) str() string   { return string(f.sized(int(int16(f.u16())))) }
func (f *fields) bytes() []byte { return f.sized(int(int32(f.u32()))) }

func (f *fields) strings() (list []string) {
	for n := f.u32(); n > 0 && !f.short; n-- {
		list = append(list, f.str())
	}
	return list
}

// properties reads a map, without the keys that a table cannot hold.
func (f *fields) properties() (t amqp.Table) {
	for n := f.u32(); n > 0 && !f.short; n-- {
		if key, value := f.str(), f.str(); validName(key) {
			t = append(t, amqp.Field{Key: key, Value: amqp.LongStr(value)})
		}
	}
	return t
}

func validName(name string) bool { return len(name) <= amqp.MaxShortString && utf8.ValidString(name) }

// frame is a frame that is being written. Append fills in its size.
type frame []byte

func newFrame(key uint16) frame { return frame(appendHead(make([]byte, 0, 32), key, 1, 0)) }

// appendHead appends the start of a frame whose fields have the given size.
func appendHead(b []byte, key, version uint16, size int) []byte {
	return frame(b).u32(uint32(size + 4)).u16(key).u16(version)
}

// Append implements [protocol.Method].
func (f frame) Append(b []byte, _ uint16) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(f)-4)), f[4:]...)
}

func (f frame) u8(n uint8) frame   { return append(f, n) }
func (f frame) u16(n uint16) frame { return binary.BigEndian.AppendUint16(f, n) }
func (f frame) u32(n uint32) frame { return binary.BigEndian.AppendUint32(f, n) }
func (f frame) u64(n uint64) frame { return binary.BigEndian.AppendUint64(f, n) }
func (f frame) code(c code) frame  { return f.u16(uint16(c)) }
func (f frame) count(n int) frame  { return f.u32(uint32(n)) }

func (f frame) str(s string) frame {
	s = s[:min(len(s), math.MaxInt16)]
	return append(f.u16(uint16(len(s))), s...)
}

func (f frame) strings(list []string) frame {
	f = f.count(len(list))
	for _, s := range list {
		f = f.str(s)
	}
	return f
}
