package xdeath

import (
	"slices"

	"amqpd/amqp"
)

// Death describes one dead-lettering event.
type Death struct {
	Reason, Queue string
	Exchange, Key string // the exchange and routing key that the message was published with
	At            int64  // seconds since 1970
}

// Deaths is a message's x-death header, newest event first.
type Deaths []amqp.Table

// rejected is the x-death reason for a message that a client rejected.
const rejected = "rejected"

// text returns a string field of an x-death entry, or "" if it is missing.
func text(entry amqp.Table, key string) string {
	v, _ := entry.Get(key)
	s, _ := v.Str()
	return s
}

// Record returns the content header for a dead-lettered message. It updates x-death, x-first-death-*
// and x-last-death-*, removes the expiration and sorts the headers. If otherKey is set, because a
// dead-letter routing key replaces the message's own, it also removes CC and BCC. seen is the new
// x-death.
func (d Death) Record(header []byte, otherKey bool) (edited []byte, seen Deaths, err error) {
	edited, history, err := d.Edit(header, otherKey)
	return edited, Read(history.value()), err
}

// Edit is Record without decoding the earlier entries.
func (d Death) Edit(header []byte, otherKey bool) (edited []byte, seen History, err error) {
	headers, p, err := parse(header)
	if err != nil {
		return nil, nil, err
	}
	old, had := headers.Get("x-death")
	seen = historyOf(old).with(d, headers, p)
	if !had {
		headers = slices.Grow(headers, 7)
		headers = set(headers, "x-first-death-exchange", amqp.LongStr(d.Exchange))
		headers = set(headers, "x-first-death-queue", amqp.LongStr(d.Queue))
		headers = set(headers, "x-first-death-reason", amqp.LongStr(d.Reason))
	}
	headers = set(headers, "x-last-death-exchange", amqp.LongStr(d.Exchange))
	headers = set(headers, "x-last-death-queue", amqp.LongStr(d.Queue))
	headers = set(headers, "x-last-death-reason", amqp.LongStr(d.Reason))
	headers = set(headers, "x-death", seen.value())
	if otherKey {
		headers = slices.DeleteFunc(headers, func(f amqp.Field) bool { return f.Key == "CC" || f.Key == "BCC" })
	}
	headers.Sort()
	edited, err = amqp.Edit{Headers: &headers, RemoveExpiration: true}.Append(make([]byte, 0, len(header)+2*entrySize), header)
	if err != nil {
		return nil, nil, err
	}
	return edited, seen, nil
}

// set is amqp.Table.With in place.
func set(t amqp.Table, key string, v amqp.Value) amqp.Table {
	for i := range t {
		if t[i].Key == key {
			t[i].Value = v
			return t
		}
	}
	return append(t, amqp.Field{Key: key, Value: v})
}

// parse returns the headers and the properties in a content header.
func parse(header []byte) (headers amqp.Table, p amqp.Properties, err error) {
	p, err = parseProperties(header)
	if err == nil {
		headers, err = amqp.ParseTable(p.Headers)
	}
	return headers, p, err
}

func parseProperties(header []byte) (amqp.Properties, error) {
	h, err := amqp.ParseHeader(header)
	if err != nil {
		return amqp.Properties{}, err
	}
	return amqp.ParseProperties(h.Flags, h.Props)
}

// entry returns a new x-death entry for d, with RabbitMQ's field order.
func (d Death) entry(headers amqp.Table, p amqp.Properties) amqp.Table {
	keys := []amqp.Value{amqp.LongStr(d.Key)}
	if cc, ok := headers.Get("CC"); ok {
		if more, ok := cc.Array(); ok {
			for _, v := range more {
				if v.Kind() == amqp.KindLongStr {
					keys = append(keys, v)
				}
			}
		}
	}
	t := amqp.Table{
		{Key: "count", Value: amqp.Long(1)},
		{Key: "reason", Value: amqp.LongStr(d.Reason)},
		{Key: "queue", Value: amqp.LongStr(d.Queue)},
		{Key: "time", Value: amqp.Timestamp(uint64(d.At))},
		{Key: "exchange", Value: amqp.LongStr(d.Exchange)},
		{Key: "routing-keys", Value: amqp.ArrayOf(keys...)},
	}
	if p.Has(amqp.FlagExpiration) {
		t = append(t, amqp.Field{Key: "original-expiration", Value: amqp.LongStr(string(p.Expiration))})
	}
	return t
}

// Read parses an x-death value. A publisher may have forged it, so anything other than tables in an
// array is ignored.
func Read(v amqp.Value) Deaths {
	entries, _ := v.Array()
	var ds Deaths
	for _, e := range entries {
		if t, ok := e.Table(); ok {
			ds = append(ds, t)
		}
	}
	return ds
}

// cause identifies an x-death entry. No two entries may have the same cause.
type cause struct{ queue, reason string }

func causeOf(entry amqp.Table) cause { return cause{text(entry, "queue"), text(entry, "reason")} }

// grouped keeps only the first entry for each queue and reason. If that entry has no count, it gets
// the number of entries with its cause, because RabbitMQ before 3.6 added an entry for every event. A
// list of one entry is returned unchanged.
func (ds Deaths) grouped() Deaths {
	if len(ds) < 2 {
		return ds
	}
	times := make(map[cause]int64, len(ds))
	for _, entry := range ds {
		times[causeOf(entry)]++
	}
	one := make(Deaths, 0, len(times))
	for _, entry := range ds {
		c := causeOf(entry)
		n, first := times[c]
		if !first {
			continue
		}
		delete(times, c)
		if _, counts := entry.Get("count"); !counts {
			entry = append(amqp.Table{{Key: "count", Value: amqp.Long(n)}}, entry...)
		}
		one = append(one, entry)
	}
	return one
}
