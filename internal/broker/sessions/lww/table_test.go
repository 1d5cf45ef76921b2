package lww

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// pair returns the tables of the members a and b.
func pair() (a, b *Table) {
	a, b = New(Options{Log: newLog(), Process: 1, Changed: func(Key) {}}), New(Options{Log: newLog(), Process: 2, Changed: func(Key) {}})
	a.SetMembers("a", []string{"b"})
	b.SetMembers("b", []string{"a"})
	return a, b
}

// drain sends all that a link has, and returns the number of records and the last acknowledgement.
func drain(t *testing.T, l *Link, from string, to *Table) (records int, acked uint64) {
	t.Helper()
	for {
		r, err := l.Next()
		if r == nil && err == nil {
			return records, acked
		}
		reply, err := to.Handle(from, r, to.o.Log.(*memoryLog))
		if err != nil {
			t.Fatal(err)
		}
		records, acked = records+len(r.Records), l.Done(reply)
	}
}

func put(t *Table, name, value string, now int64) uint64 {
	seq, _ := t.Put(&Write{Key: Key{"s", name}, Value: []byte(value)}, now)
	return seq
}

func value(t *Table, name string) string {
	it, _, _ := t.Get(Key{"s", name}, 0)
	return string(it.Value)
}

func TestSeek(t *testing.T) {
	a, _ := pair()
	for i := range 3 * seekTurn {
		put(a, fmt.Sprintf("b/%04d", i), "x", 1)
	}
	put(a, "b/", "x", 1)
	put(a, "c", "x", 1)
	a.Delete(Key{"s", "b/0001"}, 1)
	for _, c := range []struct{ prefix, after, suffix, want string }{
		{"b/", "", "", "b/"}, {"b/", "b/0000", "", "b/0002"}, {"", "", "1500", "b/1500"}, {"b", "", "c", ""}, {"", "b/9", "", "c"},
		{"a", "", "", ""}, {"b", "c", "", ""},
	} {
		got, found := a.Seek("s", c.prefix, c.after, 1, func(name string) bool { return strings.HasSuffix(name, c.suffix) })
		if found != (c.want != "") || found && got != c.want {
			t.Errorf("%+v: got %q, %t", c, got, found)
		}
	}
}

// A round sends only what the peer lacks, and a key that is written often is sent once.
func TestLinkSendsLittle(t *testing.T) {
	a, b := pair()
	l, large, seq := a.Link("b", func() {}), strings.Repeat("x", requestBytes/100), uint64(0)
	drain(t, l, "a", b)
	for i := range 600 {
		seq = put(a, fmt.Sprint(i%300), large, 1)
	}
	if records, acked := drain(t, l, "a", b); records != 300 || acked != seq {
		t.Fatalf("sent %d records, and %d of %d are acknowledged", records, acked, seq)
	}
	l.Close()
	put(a, "7", "changed", 1)
	if records, _ := drain(t, a.Link("b", func() {}), "a", b); records != 1 || value(b, "7") != "changed" {
		t.Fatalf("the round sent %d records", records)
	}
}

func TestSlowClockStillReplaces(t *testing.T) {
	a, b := pair()
	put(a, "k", "first", 1000)
	drain(t, a.Link("b", func() {}), "a", b)
	put(b, "k", "second", 5)
	if drain(t, b.Link("a", func() {}), "b", a); value(a, "k") != "second" {
		t.Fatalf("got %q", value(a, "k"))
	}
}

func TestRetireLosesToALaterWrite(t *testing.T) {
	a, b := pair()
	put(a, "k", "first", 10)
	put(b, "k", "second", 20)
	a.Retire(Key{"s", "k"}, Version{10, 1})
	drain(t, a.Link("b", func() {}), "a", b)
	drain(t, b.Link("a", func() {}), "b", a)
	if a.Retire(Key{"s", "k"}, Version{10, 1}); value(a, "k") != "second" || value(b, "k") != "second" {
		t.Fatalf("got %q and %q", value(a, "k"), value(b, "k"))
	}
}

func TestDamagedRecordComesBackFromAPeer(t *testing.T) {
	a, b := pair()
	put(a, "k", "value", 1)
	l := a.Link("b", func() {})
	drain(t, l, "a", b)
	if b.o.Log.(*memoryLog).lost = b.seq; value(b, "k") != "" {
		t.Fatal("a lost record was read")
	}
	a.Repair()
	if drain(t, l, "a", b); value(b, "k") != "value" {
		t.Fatalf("got %q", value(b, "k"))
	}
}

func TestMalformedRequest(t *testing.T) {
	a, _ := pair()
	whole := appendHead(nil, &Item{Key: Key{"scope", "name"}})
	requests := []*Request{{Sums: []uint64{1}}}
	for n := range whole {
		requests = append(requests, &Request{Records: [][]byte{whole[:n]}})
	}
	for _, r := range requests {
		if _, err := a.Handle("b", r, newLog()); !errors.Is(err, ErrMalformed) {
			t.Errorf("%+v: got %v", r, err)
		}
	}
}

func TestDoubt(t *testing.T) {
	for _, c := range []struct {
		name, trusted string
		peerInDoubt   bool
		here, there   string // the value that the peer lacked, afterwards
	}{
		{"a trusted peer has deleted it", "b", false, "", ""},
		{"a new peer proves nothing", "c", false, "old", ""},
		{"both are outdated", "b", true, "old", "old"},
		{"the trusted peer was removed", "d", false, "old", "old"},
	} {
		a, b := pair()
		put(a, "kept", "old", 1)
		drain(t, a.Link("b", func() {}), "a", b)
		put(a, "lacking", "old", 2)
		a.Doubt(10, []string{c.trusted})
		a.SetMembers("a", []string{"b", "c"})
		if c.peerInDoubt {
			b.Doubt(10, []string{"a"})
		}
		put(a, "written", "new", 11)
		drain(t, a.Link("b", func() {}), "a", b)
		got := [...]string{value(a, "kept"), value(b, "written"), value(a, "lacking"), value(b, "lacking")}
		if got != [...]string{"old", "new", c.here, c.there} || a.InDoubt() != (c.trusted == "c") {
			t.Errorf("%s: values %q, in doubt: %t", c.name, got, a.InDoubt())
		}
	}
}
