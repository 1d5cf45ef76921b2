package xdeath

import (
	"bytes"
	"slices"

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
	table, err := amqp.ParseTable(headers)
	if err != nil {
		return header
	}
	deaths, _ := table.Get("x-death")
	entries, _ := deaths.Array()
	entries, changed := slices.Clone(entries), false
	for i, value := range entries {
		entry, _ := value.Table()
		if queue, has := entry.Get("queue"); has && !beforePublish(entry) {
			entries[i], changed = amqp.TableOf(append(entry.Without("queue"), amqp.Field{Key: "queue", Value: queue})), true
		}
	}
	if !changed {
		return header
	}
	table = table.With("x-death", amqp.ArrayOf(entries...))
	edited, err := amqp.Edit{Headers: &table}.Append(nil, header)
	if err != nil {
		return header
	}
	return edited
}

// beforePublish reports whether Republished has marked the entry.
func beforePublish(entry amqp.Table) bool {
	return len(entry) > 0 && entry[len(entry)-1].Key == "queue"
}

// rawBeforePublish is beforePublish for an encoded entry.
func rawBeforePublish(entry amqp.RawValue) (marked bool) {
	for key := range amqp.Fields(entry.Data) {
		marked = string(key) == "queue"
	}
	return marked
}
