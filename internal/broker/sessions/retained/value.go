package retained

import (
	"encoding/binary"
	"math"
	"time"

	"amqpd/internal/plumbing/varint"
	"amqpd/internal/protocol"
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

// readMessage reads the output of appendMessageHead and the body.
func readMessage(f *varint.Reader) (r protocol.Retained) {
	r.Exchange, r.Key, r.Header = string(f.Prefixed()), string(f.Prefixed()), f.Prefixed()
	r.Body = f.Rest()
	return r
}
