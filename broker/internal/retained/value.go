package retained

import (
	"encoding/binary"
	"math"
	"time"

	"amqpd/protocol"
)

// nanoseconds converts a time to lww.Item.Expires.
func nanoseconds(t time.Time) int64 {
	if t.IsZero() || t.Unix() >= math.MaxInt64/int64(time.Second) {
		return 0
	}
	return max(t.UnixNano(), 1)
}

// timeOf undoes nanoseconds.
func timeOf(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns)
}

// appendMessageHead appends what precedes the body in the value of a message: exchange, key and header.
func appendMessageHead(b []byte, r *protocol.Retained) []byte {
	if b == nil {
		b = make([]byte, 0, len(r.Exchange)+len(r.Key)+len(r.Header)+3*binary.MaxVarintLen16)
	}
	return appendTableField(appendTableField(appendTableField(b, r.Exchange), r.Key), r.Header)
}

func appendTableField[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// tableFields reads the fields of a value.
type tableFields struct {
	rest  []byte
	short bool // a field was incomplete
}

func (f *tableFields) number() uint64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 {
		f.short = true
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

func (f *tableFields) bytes() (b []byte) {
	if n := f.number(); n <= uint64(len(f.rest)) {
		b, f.rest = f.rest[:n:n], f.rest[n:]
	} else {
		f.short = true
	}
	return b
}

// message reads the output of appendMessageHead and the body.
func (f *tableFields) message() (r protocol.Retained) {
	r.Exchange, r.Key, r.Header = string(f.bytes()), string(f.bytes()), f.bytes()
	r.Body = f.rest
	return r
}
