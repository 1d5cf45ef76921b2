package xdeath

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"amqpd/amqp"
)

// republishedDecoded is the model of Republished: it decodes and encodes everything.
func republishedDecoded(header []byte) []byte {
	table, _, _ := parse(header)
	deaths, _ := table.Get("x-death")
	entries, _ := deaths.Array()
	changed := false
	for i, value := range entries {
		entry, _ := value.Table()
		if queue, has := entry.Get("queue"); has && entry[len(entry)-1].Key != "queue" {
			entries[i], changed = amqp.TableOf(append(entry.Without("queue"), amqp.Field{Key: "queue", Value: queue})), true
		}
	}
	if !changed {
		return header
	}
	table = table.With("x-death", amqp.ArrayOf(entries...))
	edited, _ := amqp.Edit{Headers: &table}.Append(nil, header)
	return edited
}

// revivedDecoded is the model of the header that Revive returns.
func revivedDecoded(header []byte) []byte {
	table, _, _ := parse(header)
	was, _ := table.Get("x-death")
	table = table.Without("x-death").Without("x-first-death-exchange").Without("x-first-death-queue").
		Without("x-first-death-reason").Without("x-last-death-exchange").Without("x-last-death-queue").
		Without("x-last-death-reason").With(Redriven, was)
	revived, _ := amqp.Edit{Headers: &table}.Append(nil, header)
	return revived
}

// oddLetter returns a content header with repeated and missing fields, and with values that are not in their normal form.
func oddLetter(r *rand.Rand) []byte {
	field := func(key string, v amqp.Value) amqp.Field { return amqp.Field{Key: key, Value: v} }
	some := func(fields ...amqp.Field) amqp.Table {
		r.Shuffle(len(fields), func(i, k int) { fields[i], fields[k] = fields[k], fields[i] })
		return fields[:len(fields)-r.IntN(3)]
	}
	entries := []amqp.Value{amqp.Long(1), amqp.TableOf(nil)}[:r.IntN(3)]
	for range r.IntN(4) {
		entries = slices.Insert(entries, r.IntN(len(entries)+1), amqp.TableOf(some(
			field("queue", amqp.LongStr("a")), field("queue", amqp.LongStr("b")), field("reason", amqp.LongStr(rejected)),
			field("routing-keys", amqp.ArrayOf(amqp.LongStr("k"))), field("count", amqp.Long(-3)), field("time", amqp.Timestamp(7)),
		)))
	}
	text := amqp.LongStr(string(bytes.Repeat([]byte("t"), r.IntN(500))))
	header := amqp.AppendHeaderPayload(nil, 5, &amqp.PropertyList{ContentType: "text/plain", MessageID: "m", Headers: some(
		field("x-death", amqp.ArrayOf(entries...)), field([]string{"x-death", "z", Redriven}[r.IntN(3)], amqp.Int32(-1)),
		field([]string{"y", Redriven}[r.IntN(2)], text), field("flag", amqp.Bool(true)), field("void", amqp.Void()),
		field("x-first-death-exchange", text), field("x-first-death-queue", text), field("x-first-death-reason", text),
		field("x-last-death-exchange", text), field("x-last-death-queue", text), field("x-last-death-reason", text),
		field("x-last-death-other", text),
	)})
	if r.IntN(2) == 0 {
		header = bytes.ReplaceAll(header, []byte("countl"), []byte("countL"))
		header = bytes.ReplaceAll(header, []byte("flagt\x01"), []byte("flagt\x02"))
	}
	return header
}

func TestRedrive_AgreesWithDecoding(t *testing.T) {
	revivals := 0
	for seed := range uint64(1000) {
		header := oddLetter(rand.New(rand.NewPCG(seed, 0)))
		p, err := parseProperties(header)
		if err != nil {
			t.Fatal(err)
		}
		marked := Republished(header, p.Headers)
		if want := republishedDecoded(header); !bytes.Equal(marked, want) {
			t.Fatalf("seed %d: republished\n got %q\nwant %q", seed, marked, want)
		}
		_, revived, err := Revive(marked, everyQueue)
		if err != nil {
			continue
		}
		revivals++
		if want := revivedDecoded(marked); !bytes.Equal(revived, want) {
			t.Fatalf("seed %d: revived\n got %q\nwant %q", seed, revived, want)
		}
	}
	if revivals < 100 {
		t.Errorf("only %d letters were revived", revivals)
	}
}

func TestRedrive_DecodesNoTable(t *testing.T) {
	death := Death{Reason: rejected, Queue: "work", Exchange: "orders", Key: "new"}
	header, _, _ := death.Edit(amqp.AppendHeaderPayload(nil, 5, &amqp.PropertyList{}), false)
	p, _ := parseProperties(header)
	// Two headers, the marked entries, and the origin's three names.
	if n := testing.AllocsPerRun(10, func() { _, _, _ = Revive(Republished(header, p.Headers), everyQueue) }); n > 7 {
		t.Errorf("a redrive allocates %v times", n)
	}
}
