package message

import (
	"reflect"
	"testing"

	"amqpd/amqp"
)

const firstNumber = "\x00\x00\x00\x00\x00\x00\x00\x01"

func TestEntries(t *testing.T) {
	const plain, batch = "\x00\x00\x00\x02hi", "\x80\x00\x03\x00\x00\x00\x09\x00\x00\x00\x01x"
	for _, c := range []struct {
		name, list string
		filtered   bool
		want       *Entry
	}{
		{"message", firstNumber + plain, false, &Entry{Number: 1, Data: []byte(plain), Messages: 1}},
		{"sub-batch", firstNumber + batch, false, &Entry{Number: 1, Data: []byte(batch), Messages: 3}},
		{"filter value", firstNumber + "\x00\x01a" + plain, true, &Entry{1, []byte("a"), true, []byte(plain), 1}},
		{"no filter value", firstNumber + "\xff\xff" + plain, true, &Entry{Number: 1, Data: []byte(plain), Messages: 1}},
		{"short message", firstNumber + plain[:5], false, nil},
		{"short sub-batch", firstNumber + batch[:10], false, nil},
		{"empty sub-batch", firstNumber + "\x80\x00\x00" + batch[3:], false, nil},
		{"long filter value", firstNumber + "\x00\x09" + plain, true, nil},
	} {
		l, e := Entries{List: []byte(c.list), Filtered: c.filtered}, new(Entry)
		switch ok := l.Next(e); {
		case c.want == nil && (ok || len(l.List) != len(c.list)):
			t.Errorf("%s: accepted", c.name)
		case c.want != nil && (!ok || len(l.List) != 0 || !reflect.DeepEqual(e, c.want)):
			t.Errorf("%s: got %+v, want %+v", c.name, e, c.want)
		}
	}
}

func FuzzEntries(f *testing.F) {
	f.Add([]byte(firstNumber+"\x00\x01a\x00\x00\x00\x02hi"), true)
	f.Fuzz(func(t *testing.T, list []byte, filtered bool) {
		l, e := Entries{List: list, Filtered: filtered}, new(Entry)
		for left := len(list); l.Next(e); left = len(l.List) {
			if left-len(l.List) < 8+len(e.Filter)+len(e.Data) || e.Messages < 1 {
				t.Fatalf("%+v from %d bytes", e, left-len(l.List))
			}
		}
	})
}

func TestEntriesOf(t *testing.T) {
	stored := append(AppendEntriesHeader([]byte("\x01p\x00"), 2, true), "ab"...)
	_, header, body := Split(stored)
	if l, ok := EntriesOf(header, body); !Valid(stored) || !ok || !l.Filtered || string(l.List) != "ab" {
		t.Fatalf("got %+v, %t", l, ok)
	}
	if _, ok := EntriesOf(MarkBCC(header), body); ok {
		t.Fatal("a message with BCC counts as a list")
	}
}

func TestAppendWithOffset(t *testing.T) {
	own := amqp.Field{Key: "own", Value: amqp.Bool(true)}
	offset, partition := amqp.Field{Key: streamOffset, Value: amqp.Long(7)}, amqp.Field{Key: streamPartition, Value: amqp.LongStr("p")}
	stale := amqp.Table{{Key: streamPartition, Value: amqp.Long(1)}, own, {Key: streamOffset, Value: amqp.Long(1)}}
	encode := func(headers amqp.Table) []byte {
		p := amqp.PropertyList{ContentType: "text", AppID: "app", Headers: headers}
		return amqp.AppendHeaderPayload(nil, 3, &p)
	}
	for _, c := range []struct {
		has, want amqp.Table
		partition string
	}{
		{nil, amqp.Table{offset}, ""},
		{amqp.Table{own}, amqp.Table{own, offset, partition}, "p"},
		{stale, amqp.Table{own, offset, partition}, "p"},
	} {
		if got := AppendWithOffset([]byte("x"), encode(c.has), 7, c.partition); string(got) != "x"+string(encode(c.want)) {
			t.Errorf("%v: got %q", c.has, got)
		}
	}
}
