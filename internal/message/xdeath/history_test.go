package xdeath

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"amqpd/amqp"
)

// recordDecoded is the model of Edit: it decodes and encodes everything.
func (d Death) recordDecoded(header []byte, otherKey bool) (edited []byte, seen Deaths, err error) {
	headers, p, err := parse(header)
	if err != nil {
		return nil, nil, err
	}
	old, had := headers.Get("x-death")
	fresh := d.entry(headers, p)
	seen = d.add(Read(old), fresh)
	if !had {
		headers = headers.With("x-first-death-exchange", amqp.LongStr(d.Exchange)).
			With("x-first-death-queue", amqp.LongStr(d.Queue)).
			With("x-first-death-reason", amqp.LongStr(d.Reason))
	}
	headers = headers.With("x-last-death-exchange", amqp.LongStr(d.Exchange)).
		With("x-last-death-queue", amqp.LongStr(d.Queue)).
		With("x-last-death-reason", amqp.LongStr(d.Reason))
	values := make([]amqp.Value, len(seen))
	for i, entry := range seen {
		values[i] = amqp.TableOf(entry)
	}
	headers = headers.With("x-death", amqp.ArrayOf(values...))
	if otherKey {
		headers = headers.Without("CC").Without("BCC")
	}
	headers.Sort()
	edited, err = amqp.Edit{Headers: &headers, RemoveExpiration: true}.Append(nil, header)
	return edited, seen, err
}

func (d Death) add(ds Deaths, fresh amqp.Table) Deaths {
	ds = ds.grouped()
	own := cause{d.Queue, d.Reason}
	i := slices.IndexFunc(ds, func(t amqp.Table) bool { return causeOf(t) == own })
	if i < 0 {
		if len(ds) > 0 {
			fresh.Sort()
		}
		return append(Deaths{fresh}, ds...)
	}
	count, _ := ds[i].Get("count")
	n, _ := count.Int()
	entry := ds[i].With("count", amqp.Long(n+1))
	entry.Sort()
	return slices.Concat(Deaths{entry}, ds[:i], ds[i+1:])
}

func (ds Deaths) cycleDecoded(queue, reason string) bool {
	if reason == rejected {
		return false
	}
	for _, entry := range ds {
		if text(entry, "reason") == rejected || len(entry) > 0 && entry[len(entry)-1].Key == "queue" {
			return false
		}
		if text(entry, "queue") == queue {
			return true
		}
	}
	return false
}

func TestEdit_AgreesWithDecoding(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		pick := func(list ...string) string { return list[r.IntN(len(list))] }
		some := func(fields ...amqp.Field) amqp.Table {
			r.Shuffle(len(fields), func(i, k int) { fields[i], fields[k] = fields[k], fields[i] })
			return fields[:len(fields)-r.IntN(3)]
		}
		var forged []amqp.Value
		for range r.IntN(4) {
			forged = append(forged, amqp.TableOf(some(
				amqp.Field{Key: "queue", Value: amqp.LongStr(pick("a", "b"))}, amqp.Field{Key: "count", Value: amqp.Int32(3)},
				amqp.Field{Key: "reason", Value: amqp.LongStr(pick(rejected, "expired"))}, amqp.Field{Key: pick("other", "count"), Value: amqp.Void()},
			)))
		}
		if r.IntN(5) == 0 {
			forged = append(forged, amqp.Long(1))
		}
		header := amqp.AppendHeaderPayload(nil, 5, &amqp.PropertyList{Expiration: pick("", "10"), Headers: some(
			amqp.Field{Key: "x-death", Value: amqp.ArrayOf(forged...)}, amqp.Field{Key: "CC", Value: amqp.ArrayOf(amqp.LongStr("k"))},
			amqp.Field{Key: pick("z", "BCC", "x-death", "x-last-death-queue"), Value: amqp.LongStr("text")},
		)})
		for round := range 6 {
			d, otherKey := Death{Reason: pick(rejected, "expired"), Queue: pick("a", "b", "c"), Key: "k", At: int64(round)}, r.IntN(4) == 0
			want, deaths, _ := d.recordDecoded(header, otherKey)
			got, history, err := d.Edit(header, otherKey)
			if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("seed %d, round %d: %v\n got %q\nwant %q", seed, round, err, got, want)
			}
			if history.Cycle("a", d.Reason) != deaths.cycleDecoded("a", d.Reason) {
				t.Fatalf("seed %d, round %d: wrong cycle in %v", seed, round, deaths)
			}
			header = got
		}
	}
}

func BenchmarkRetry(b *testing.B) {
	d := Death{Reason: "expired", Queue: "wait", Exchange: "retry", Key: "k"}
	header, _, _ := d.Edit(amqp.AppendHeaderPayload(nil, 5, &amqp.PropertyList{}), true)
	header, _, _ = Death{Reason: rejected, Queue: "work", Key: "k"}.Edit(header, true)
	for name, record := range map[string]func(){
		"encoded": func() { _, _, _ = d.Edit(header, true) },
		"decoded": func() { _, _, _ = d.recordDecoded(header, true) },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				record()
			}
		})
	}
}
