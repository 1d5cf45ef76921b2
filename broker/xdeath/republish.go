package xdeath

import (
	"bytes"
	"slices"

	"amqpd/amqp"
)

// A client that retries a message often publishes it with the x-death that it came with.
// Those deaths keep their counts, by which retry loops end, but they are no cycle: a client
// was in between. So the entries that a publish brings are marked.
//
// The mark has to travel with the message, through the log and through nodes of earlier
// releases, and consumers must get the headers that were published. It is therefore the
// order of an entry's fields, which has no meaning in AMQP: a marked entry ends with its
// queue. An entry that Record writes or raises never does.

// Republished returns the content header of a message that a client publishes, with its
// deaths marked as earlier than that publish. headers is the inside of its header table.
// Without an x-death it returns header itself and allocates nothing.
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

// beforePublish tells whether an entry has the mark of Republished.
func beforePublish(entry amqp.Table) bool {
	return len(entry) > 0 && entry[len(entry)-1].Key == "queue"
}
