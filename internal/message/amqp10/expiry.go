package amqp10

import (
	"encoding/binary"
	"time"

	"amqpd/internal/plumbing/steady"
)

// maxTTL is the longest expiration that queues take, in ms.
const maxTTL = 10 * 365 * 24 * 3600 * 1000

// millis returns a time in Unix ms, or 0 if v is none.
func millis(v Value) int64 {
	if v.Code != CodeTimestamp && v.Code != CodeLong {
		return 0
	}
	return max(v.Signed(), 0)
}

// ObeyExpiry lowers the ttl of m, which is all that queues read, to what its absolute-expiry-time leaves. A ttl that says
// the same, counted from the creation-time, stays: it does not depend on the client's clock.
//
// The first of the clocks decides by which the message has any time left. A clock by which a message has expired before it
// arrives is more likely to be the wrong one.
func (m *Message) ObeyExpiry(clocks ...func() time.Time) {
	expiry := millis(m.properties[FieldExpiry])
	if expiry == 0 {
		return
	}
	ttl, has := m.header[2].Unsigned()
	if has && millis(m.properties[FieldCreationTime])+int64(ttl) == expiry {
		return
	}
	var left uint64
	for i := 0; i < len(clocks) && left == 0; i++ {
		begins := max(clocks[i]().UnixMilli(), millis(m.Annotation(KeyDeliveryTime)))
		left = uint64(max(expiry-begins, 0))
	}
	if left <= maxTTL && (!has || left < ttl) {
		m.header[2] = Value{Code: CodeUlong, Data: binary.BigEndian.AppendUint64(m.ttl[:0], left)}
	}
}

// Expired reports whether a stored message has an absolute-expiry-time that has passed by both clocks. now is the steady
// time in Unix ms.
func Expired(header []byte, now int64) bool {
	expiry := expiryIn(Original(header))
	return expiry != 0 && expiry < steady.Earliest(now)
}

// expiryIn returns the absolute-expiry-time in some sections, or 0.
func expiryIn(sections []byte) int64 {
	for section, v, rest, ok := NextSection(sections); ok; section, v, rest, ok = NextSection(rest) {
		var fields [FieldExpiry + 1]Value
		if section == SectionProperties && v.Fields(fields[:]) {
			return millis(fields[FieldExpiry])
		}
	}
	return 0
}
