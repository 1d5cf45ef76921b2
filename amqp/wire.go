package amqp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"
)

// Encoding and decoding errors. [DecodeError] maps the errors of Parse to RabbitMQ's replies.
var (
	// ErrMalformed means that the arguments are truncated or followed by extra bytes.
	ErrMalformed = errors.New("amqp: malformed method arguments")
	// ErrUTF8 means that a short string is not valid UTF-8.
	ErrUTF8 = errors.New("amqp: malformed UTF-8 in short string")
	// ErrTable means that a table or array is malformed, or contains NaN or infinity.
	ErrTable = errors.New("amqp: malformed table")
	// ErrFieldType means that a table or array contains an unknown type byte. It wraps ErrTable.
	ErrFieldType = fmt.Errorf("%w: unknown field type", ErrTable)
	// ErrLongString means that a string is too long to encode as a short string.
	ErrLongString = errors.New("amqp: short string exceeds 255 bytes")
)

// Method is implemented by every method struct in methods_gen.go.
type Method interface {
	// ID returns the class and method ID.
	ID() MethodID
	// Parse decodes the arguments, which are the frame's payload after the four ID bytes. The error is
	// ErrMalformed, ErrUTF8, ErrTable or ErrFieldType; after an error the struct's contents are
	// undefined. Parse does not retain args.
	Parse(args []byte) error
	// Append appends the complete frame to dst.
	Append(dst []byte, channel uint16) []byte
}

// argReader reads a method's arguments in sequence. Reading past the end returns zero values and makes
// done fail.
//
// RabbitMQ checks all lengths before it validates strings and tables. ErrMalformed therefore takes
// precedence, followed by the first other error in argument order.
type argReader struct {
	rest  []byte
	short bool
	inner error
}

func (r *argReader) take(n int) []byte {
	if len(r.rest) < n {
		r.short = true
		r.rest = nil
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *argReader) octet() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *argReader) short16() uint16 {
	if b := r.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (r *argReader) long() uint32 {
	if b := r.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (r *argReader) longlong() uint64 {
	if b := r.take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// anyShortStr reads a short string without checking for UTF-8, as RabbitMQ does in methods that carry
// content.
func (r *argReader) anyShortStr() string {
	return string(r.take(int(r.octet())))
}

func (r *argReader) shortStr() string {
	b := r.take(int(r.octet()))
	if r.inner == nil && !utf8.Valid(b) {
		r.inner = ErrUTF8
	}
	return string(b)
}

// block reads a four-byte length and that many bytes.
func (r *argReader) block() []byte {
	n := r.long()
	if uint64(n) > uint64(len(r.rest)) {
		r.short = true
		r.rest = nil
		return nil
	}
	return r.take(int(n))
}

func (r *argReader) longStr() string { return string(r.block()) }

func (r *argReader) table() Table {
	raw := r.block()
	if r.inner != nil {
		return nil
	}
	t, err := ParseTable(raw)
	r.inner = err
	return t
}

func (r *argReader) done() error {
	if r.short || len(r.rest) > 0 {
		return ErrMalformed
	}
	return r.inner
}

// beginMethod starts a method frame. The caller appends the arguments and passes both results to
// endFrame.
func beginMethod(dst []byte, channel uint16, id MethodID) ([]byte, int) {
	at := len(dst)
	return append(dst, FrameMethod, byte(channel>>8), byte(channel), 0, 0, 0, 0,
		byte(id>>24), byte(id>>16), byte(id>>8), byte(id)), at
}

// endFrame fills in the size of the frame that starts at dst[at] and appends FrameEnd.
func endFrame(dst []byte, at int) []byte {
	binary.BigEndian.PutUint32(dst[at+3:], uint32(len(dst)-at-frameHeaderSize))
	return append(dst, FrameEnd)
}

// appendShortStr appends a length byte and s. It panics if s is too long, which is a bug: every name
// either came from a short string or has been checked.
func appendShortStr(dst []byte, s string) []byte {
	if len(s) > MaxShortString {
		panic(fmt.Sprintf("BUG: short string of %d bytes", len(s)))
	}
	return append(append(dst, byte(len(s))), s...)
}

func appendLongStr(dst []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(s))), s...)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}
