package xdeath

import (
	"bytes"

	"amqpd/amqp"
)

// A client that retries a message often republishes it with its x-death header. Those entries keep
// their counts, which retry loops rely on, but they must not count as a dead-letter cycle, because a
// client intervened. So the entries in a published message are marked.
//
// The mark must survive the message store and nodes of earlier releases, and consumers must get the
// headers that were published. The mark is therefore the order of an entry's fields, which has no
// meaning in AMQP: a marked entry has "queue" as its last field. An entry that Record writes or
// increments never does.

// Republished returns the content header of a message published by a client, with its x-death entries
// marked as predating the publish. headers is its encoded header table without the length prefix. If
// there is no x-death, Republished returns header itself and does not allocate.
func Republished(header, headers []byte) []byte {
	if !bytes.Contains(headers, []byte("\x07x-death")) {
		return header
	}
	headers, err := amqp.NormalTable(headers)
	if err != nil {
		return header
	}
	deaths, _ := amqp.Lookup(headers, "x-death")
	if deaths.Kind != amqp.KindArray || !hasUnmarked(deaths.Data) {
		return header
	}
	marked := make([]byte, 0, len(deaths.Data))
	for entry := range amqp.Elements(deaths.Data) {
		if isUnmarked(entry) {
			entry.Data = appendMarked(make([]byte, 0, entrySize), entry.Data)
		}
		marked = entry.Append(marked)
	}
	deaths.Data = marked
	edited, err := withField(header, headers, "x-death", deaths, func([]byte) bool { return false })
	if err != nil {
		return header
	}
	return edited
}

// hasUnmarked reports whether an encoded array has an entry that Republished must mark.
func hasUnmarked(entries []byte) bool {
	for entry := range amqp.Elements(entries) {
		if isUnmarked(entry) {
			return true
		}
	}
	return false
}

func isUnmarked(entry amqp.RawValue) bool {
	if entry.Kind != amqp.KindTable || beforePublish(entry) {
		return false
	}
	_, hasQueue := amqp.Lookup(entry.Data, "queue")
	return hasQueue
}

// appendMarked appends the fields of an encoded entry, with "queue" as the last.
func appendMarked(dst, entry []byte) []byte {
	for key, v := range amqp.Fields(entry) {
		if string(key) != "queue" {
			dst = amqp.AppendField(dst, key, v)
		}
	}
	queue, _ := amqp.Lookup(entry, "queue")
	return amqp.AppendField(dst, []byte("queue"), queue)
}

// withField returns a copy of a content header whose encoded table is headers, with one field set as by amqp.Table.With, and without
// the fields that isDropped selects.
func withField(header, headers []byte, key string, value amqp.RawValue, isDropped func(key []byte) bool) ([]byte, error) {
	table, isSet := make([]byte, 0, 4*entrySize), false
	for k, v := range amqp.Fields(headers) {
		if !isSet && string(k) == key {
			v, isSet = value, true
		}
		if !isDropped(k) {
			table = amqp.AppendField(table, k, v)
		}
	}
	if !isSet {
		table = amqp.AppendField(table, []byte(key), value)
	}
	return amqp.Edit{RawHeaders: table}.Append(make([]byte, 0, len(header)-len(headers)+len(table)), header)
}

// beforePublish reports whether Republished has marked an encoded entry.
func beforePublish(entry amqp.RawValue) (marked bool) {
	for key := range amqp.Fields(entry.Data) {
		marked = string(key) == "queue"
	}
	return marked
}
