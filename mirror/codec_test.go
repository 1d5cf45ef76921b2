package mirror

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"amqpd/internal/stream"
	"amqpd/store"
)

func set(rs ...store.Range) (s Numbers) {
	for _, r := range rs {
		s.Add(r)
	}
	return s
}

// messages has one message of each kind, with every field set.
var messages = []Message{
	&Want{Queue: 300, Epoch: 7, Version: 130, Join: 2, Has: set(store.Range{From: 1, To: 5000}, store.Range{From: 1 << 40, To: 1<<40 + 3}), End: 1<<40 + 9},
	&Want{Queue: 4, Epoch: 7, Version: 9, Join: 3, First: 200, Commit: 250, End: 300, Epochs: []stream.Epoch{{Epoch: 0, First: 1}, {Epoch: 6, First: 280}}},
	&Batch{
		N: 12, Bodies: [][]byte{[]byte("one"), {}, []byte("three")},
		Parts: []Part{
			{Queue: 300, Epoch: 7, Join: 2, Entries: []Entry{
				{store.Entry{Seq: 7 << 40, Size: 2}, 0},
				{store.Entry{Seq: 7<<40 + 1, Size: 1 << 31, Expiry: 5000, Deliveries: 3, Priority: 9, Flags: store.FlagRedelivered}, 1},
				{store.Entry{Seq: 7<<40 + 70, Expiry: -1}, 0},
			}},
			{Queue: 1, Epoch: 1, Join: 1, Anew: true, Keep: set(store.Range{From: 3, To: 9}), Level: true, Gone: set(store.Range{From: 64, To: 127}), Horizon: 99},
			{Queue: 2, Epoch: 1, Join: 9, Delete: true},
			{Queue: 3, Epoch: 1, Join: 1, Receipts: []Receipt{{1 << 60, 1<<63 + 5, 1<<63 + 900}, {7, 1, 1}}},
			{Queue: 4, Epoch: 7, Join: 3, Stream: true, Anew: true, First: true, Records: Records{From: 200, Commit: 900, Body: 1, Count: 2}},
		},
	},
	&Batch{N: 13, Bodies: [][]byte{[]byte("one"), []byte("two")}, Parts: []Part{{Queue: 1, Epoch: 1, Join: 1, Entries: []Entry{
		{store.Entry{Seq: 1, Expiry: 7000, Flags: 0xfe, Key: store.Key{15: 1}}, NoBody},
		{store.Entry{Seq: 2, Size: 3, Flags: 0xff, Due: 1e12, Group: 1 << 63, Key: store.Key{1}}, 0},
		{store.Entry{Seq: 9, Deliveries: 2, Due: -1, About: 2}, NoBody},
		{store.Entry{Seq: 10, Size: 3}, 1},
	}}}},
	&Synced{N: 12, Refused: []Refusal{{300, 2}, {1, 1}}},
	&Piece{Size: 5 << 20, Bytes: []byte("piece")},
	&Busy{Size: 5 << 20},
}

func TestMessagesRoundTrip(t *testing.T) {
	for _, m := range messages {
		p := m.Append([]byte("x"))[1:]
		got, rest, err := Parse(append(p, 1, 2, 3))
		if err != nil || len(rest) != 3 || !reflect.DeepEqual(got, m) {
			t.Errorf("%T: %+v came back as %+v, %d left, %v", m, m, got, len(rest), err)
		}
		for n := range p {
			if got, _, err := Parse(p[:n]); got != nil || err != nil {
				t.Errorf("%T: %d bytes of %d: %v, %v", m, n, len(p), got, err)
			}
		}
		for n := 1; n < len(p)-frameHead; n++ { // truncated, with a length that matches
			short := append([]byte{}, p[:len(p)-n]...)
			short[0] -= byte(n)
			if _, _, err := Parse(short); len(p) < 256 && !errors.Is(err, ErrDecode) {
				t.Errorf("%T without its last %d bytes: %v", m, n, err)
			}
		}
	}
	for _, bad := range [][]byte{{0, 0, 0, 0, 1}, {255, 255, 255, 255, 1}, {1, 0, 0, 0, 99}} {
		if _, _, err := Parse(bad); !errors.Is(err, ErrDecode) {
			t.Errorf("%x: %v", bad, err)
		}
	}
}

// A release that does not know details must refuse a batch that has some, and get all others as before.
func TestBatch_Kind(t *testing.T) {
	plain := Part{Entries: []Entry{{store.Entry{Seq: 1, Flags: store.FlagRedelivered}, 0}}}
	receipts := Part{Receipts: []Receipt{{1, 1, 1}}}
	for _, c := range []struct {
		first Part
		kind  byte
	}{
		{plain, kindBatch},
		{receipts, kindReceiptBatch},
		{Part{Entries: []Entry{{store.Entry{Seq: 1, Group: 1}, 0}}}, kindDetailBatch},
		{Part{Entries: []Entry{{store.Entry{Seq: 1, Flags: 2}, 0}}, Receipts: receipts.Receipts}, kindDetailBatch},
	} {
		if got := (&Batch{Bodies: [][]byte{nil}, Parts: []Part{c.first, plain}}).Append(nil)[4]; got != c.kind {
			t.Errorf("%+v: kind %d, want %d", c.first, got, c.kind)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, m := range messages {
		f.Add(m.Append(nil))
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		m, _, err := Parse(p)
		if err != nil && !errors.Is(err, ErrDecode) {
			t.Fatal(err)
		}
		if m == nil {
			return
		}
		if w, ok := m.(*Want); ok && w.First != 0 { // must end, whatever the epochs are
			common([]stream.Epoch{{Epoch: 1, First: 1}, {Epoch: 3, First: 9}}, w.Epochs, w.First, w.End)
		}
		if b, ok := m.(*Batch); ok {
			for _, part := range b.Parts {
				_ = b.Bodies[part.Records.Body:][:part.Records.Count]
			}
		}
		again, rest, err := Parse(m.Append(nil))
		if err != nil || len(rest) > 0 {
			t.Fatalf("%+v cannot be read back: %v", m, err)
		}
		if a, b := again.Append(nil), m.Append(nil); !bytes.Equal(a, b) {
			t.Fatalf("%x became %x", b, a)
		}
	})
}
