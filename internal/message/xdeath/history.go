package xdeath

import (
	"hash/maphash"
	"slices"

	"amqpd/amqp"
)

// History is Deaths as an encoded array without its length prefix. A message in a retry loop changes one entry in each
// round, so the others are only copied.
type History []byte

const (
	prefixSize = 5   // bytes of type and length in front of a table or an array
	entrySize  = 192 // bytes that are enough for most entries
)

func (ds Deaths) encode() (h History) {
	for _, entry := range ds {
		h = entry.Append(append(h, amqp.KindTable))
	}
	return h
}

func (h History) value() amqp.Value { return amqp.RawValue{Kind: amqp.KindArray, Data: h}.Value() }

// historyOf returns the grouped entries of an x-death value.
func historyOf(v amqp.Value) History {
	if v.Kind() != amqp.KindArray {
		return nil
	}
	h := History(v.Append(nil)[prefixSize:])
	if h.isGrouped() {
		return h
	}
	return Read(v).grouped().encode()
}

var causeSeed = maphash.MakeSeed()

// isGrouped reports whether h has only tables with counts and distinct causes, as this package writes them. A collision
// of hashes gives false, which only costs time.
func (h History) isGrouped() bool {
	causes := make([]uint64, 0, 16)
	for entry := range amqp.Elements(h) {
		if entry.Kind != amqp.KindTable {
			return false
		}
		if _, counts := amqp.Lookup(entry.Data, "count"); !counts {
			return false
		}
		causes = append(causes, maphash.Bytes(causeSeed, rawText(entry, "queue"))-maphash.Bytes(causeSeed, rawText(entry, "reason")))
	}
	slices.Sort(causes)
	return len(slices.Compact(causes)) == len(causes)
}

// rawText is text for an encoded entry.
func rawText(entry amqp.RawValue, key string) []byte {
	v, _ := amqp.Lookup(entry.Data, key)
	s, _ := v.Str()
	return s
}

// with returns h with d at its front, for a message with the given headers and properties. An existing entry with the
// same queue and reason moves there with its count incremented. As in RabbitMQ, the entry's fields are sorted unless it
// records the message's first event.
func (h History) with(d Death, headers amqp.Table, p amqp.Properties) History {
	entry, from, to := h.find(d)
	if from == to {
		entry = d.entry(headers, p)
	} else {
		count, _ := entry.Get("count")
		n, _ := count.Int()
		entry = set(entry, "count", amqp.Long(n+1))
	}
	if len(h) > 0 {
		entry.Sort()
	}
	front := entry.Append(append(make([]byte, 0, len(h)+entrySize), amqp.KindTable))
	return append(append(front, h[:from]...), h[to:]...)
}

// find decodes the entry with the queue and reason of d, which is h[from:to]. That range is empty if there is none.
func (h History) find(d Death) (entry amqp.Table, from, to int) {
	for raw := range amqp.Elements(h) {
		from, to = to, to+prefixSize+len(raw.Data)
		if string(rawText(raw, "queue")) == d.Queue && string(rawText(raw, "reason")) == d.Reason {
			entry, _ = raw.Value().Table()
			return entry, from, to
		}
	}
	return nil, 0, 0
}

// Cycle is Deaths.Cycle.
func (h History) Cycle(queue, reason string) bool {
	if reason == rejected {
		return false
	}
	for entry := range amqp.Elements(h) {
		if string(rawText(entry, "reason")) == rejected || beforePublish(entry) {
			return false
		}
		if string(rawText(entry, "queue")) == queue {
			return true
		}
	}
	return false
}
