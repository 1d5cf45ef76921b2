package trace

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/parttest"
	"amqpd/store"
)

// host has messages whose body is their position. Conditions are a prefix of the body.
type host struct{ references, reads atomic.Int64 }

func (*host) Compile(prefix []byte) func(Message) bool {
	return func(m Message) bool { return bytes.HasPrefix(m.Body, prefix) }
}
func (h *host) Retain(store.Pos)  { h.references.Add(1) }
func (h *host) Release(store.Pos) { h.references.Add(-1) }
func (h *host) Read(pos store.Pos, use func(Message)) bool {
	h.reads.Add(1)
	use(messageOf(fmt.Sprint(uint64(pos))))
	return true
}

func messageOf(body string) Message {
	return Message{[]byte{0, 0}, amqp.AppendHeaderPayload(nil, uint64(len(body)), &amqp.PropertyList{}), []byte(body)}
}

type fixture struct {
	host
	cluster   *parttest.Cluster
	near, far Set
	trace     *Trace
}

// traced runs a test on two nodes with a trace of the bodies that start with 1.
func traced(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{cluster: parttest.NewCluster(t, 2)}
		for i, s := range []*Set{&f.near, &f.far} {
			s.Init(f.cluster.Members[i].Node, &f.host)
			s.Serve()
		}
		f.trace, _ = f.near.Start("u", Filter{Vhost: "/", Conditions: []byte("1")})
		test(t, f)
		f.trace.Close()
		if f.near.On() || f.far.On() || f.references.Load() != 0 {
			t.Errorf("after Close: on %v and %v, %d references", f.near.On(), f.far.On(), f.references.Load())
		}
	})
}

func (f *fixture) wantNext(t *testing.T, kinds ...string) {
	t.Helper()
	if got := f.trace.Next(); !slices.EqualFunc(got, kinds, func(e Event, kind string) bool { return e.Kind == kind }) {
		t.Errorf("got %+v, want %v", got, kinds)
	}
}

func TestTrace_ReadsTheDiskOnlyWhenPolled(t *testing.T) {
	traced(t, func(t *testing.T, f *fixture) {
		f.far.RecordUnread("/", Event{Kind: "cold"}, 10)
		f.far.RecordUnread("/", Event{Kind: "no match"}, 20)
		f.far.Record("other", Event{Kind: "elsewhere"}, messageOf("1"))
		f.far.Record("/", Event{Kind: "warm"}, messageOf("1"))
		if f.reads.Load() != 0 {
			t.Error("recording read a message")
		}
		f.wantNext(t, "cold", "warm")
		f.far.RecordUnread("/", Event{Kind: "never polled"}, 10)
	})
}

func TestTrace_CountsWhatItSkips(t *testing.T) {
	traced(t, func(t *testing.T, f *fixture) {
		for range maxBuffered + 7 {
			f.far.RecordUnread("/", Event{}, 20)
			f.far.Record("/", Event{}, messageOf("1"))
		}
		events := f.trace.Next()
		if last := events[len(events)-1]; len(events) != maxBuffered+1 || last.Kind != "skipped" || last.Count != 14 {
			t.Errorf("%d events, the last %+v", len(events), last)
		}
	})
}

func TestTrace_ReportsGaps(t *testing.T) {
	traced(t, func(t *testing.T, f *fixture) {
		time.Sleep(2 * expiry)
		if f.far.On() {
			t.Error("a buffer outlived its trace's silence")
		}
		f.wantNext(t, "gap", "gap")
		f.cluster.Members[1].CutOff()
		f.cluster.Members[0].Node.DropShared("1")
		f.wantNext(t, "gap")
		f.wantNext(t)
		f.cluster.Members[1].Reconnect()
		f.wantNext(t, "gap")
	})
}

func TestStart_LimitsAUser(t *testing.T) {
	traced(t, func(t *testing.T, f *fixture) {
		for range maxPerUser - 1 {
			more, _ := f.near.Start("u", Filter{})
			defer more.Close()
		}
		if _, err := f.near.Start("u", Filter{}); !errors.Is(err, ErrTooMany) {
			t.Error(err)
		}
	})
}
