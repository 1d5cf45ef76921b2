package exchange

import (
	"iter"

	"amqpd/amqp"
)

// Message holds the parts of a message that routing needs. Route borrows the slices only for the
// duration of the call. A Message escapes to the heap, so callers on a hot path should reuse one.
type Message struct {
	// Key is the routing key of the publish.
	Key []byte
	// Headers is the encoded header table without its length prefix, or nil. It must have been
	// validated, for example by amqp.ParseProperties.
	Headers []byte
	// CC and BCC are the sender-selected keys, if the caller has already called SenderKeys. If they
	// are zero, Route reads them from Headers.
	CC, BCC Keys
	// MessageID and CorrelationID are properties, nil if absent.
	MessageID, CorrelationID []byte
	// Timestamp is in Unix seconds, and valid only if HasTimestamp is set.
	Timestamp    uint64
	HasTimestamp bool
	// ContentHeader and Now, in Unix milliseconds, are for selectors. Without the former they see only Headers.
	ContentHeader []byte
	Now           int64
}

// Keys holds the routing keys of a CC or BCC header. It points into the headers that it was read from.
type Keys struct {
	array []byte // the encoded array without its length prefix
	read  bool   // set by SenderKeys, so the headers need not be read again
}

// All yields the keys in order, skipping elements that are not long strings. It does not allocate.
func (k Keys) All() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for v := range amqp.Elements(k.array) {
			if key, ok := v.Str(); ok && !yield(key) {
				return
			}
		}
	}
}

// Empty reports whether there is no key.
func (k Keys) Empty() bool {
	for range k.All() {
		return false
	}
	return true
}

// Present reports whether the message had the header. A BCC header must be removed before the message
// is stored, even if it has no keys.
func (k Keys) Present() bool { return k.array != nil }

// SenderKeys reads the CC and BCC headers, which hold additional routing keys, from an encoded table
// without its length prefix (amqp-behaviour §3.5). It does not allocate. If either header is not an
// array, it returns a 406 for basic.publish.
func SenderKeys(headers []byte) (cc, bcc Keys, err *amqp.Error) {
	var values [len(senderHeaders)]amqp.RawValue
	for key, v := range amqp.Fields(headers) {
		for i, name := range senderHeaders {
			if string(key) == name && values[i].Kind == 0 { // the first of duplicate headers wins
				values[i] = v
			}
		}
	}
	keys := [len(senderHeaders)]Keys{{read: true}, {read: true}}
	for i, v := range values {
		switch v.Kind {
		case 0:
		case amqp.KindArray:
			keys[i].array = v.Data
		default:
			return Keys{}, Keys{}, errSenderType(senderHeaders[i], v.Kind)
		}
	}
	return keys[0], keys[1], nil
}

// senderHeaders lists the headers that SenderKeys reads, in the order in which RabbitMQ checks them.
var senderHeaders = [...]string{"CC", "BCC"}

// senderKeys returns m.CC and m.BCC if the caller has filled them in, and otherwise reads them from
// the headers.
func (m *Message) senderKeys() (cc, bcc Keys, err *amqp.Error) {
	if m.CC.read || m.BCC.read || len(m.Headers) == 0 {
		return m.CC, m.BCC, nil
	}
	return SenderKeys(m.Headers)
}
