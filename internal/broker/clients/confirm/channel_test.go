package confirm

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp091"
	"amqpd/store"
)

// idleConn is as much of a connection as a codec needs that only encodes confirms.
type idleConn struct{ protocol.Conn }

func (idleConn) LongLogins() bool { return false }

func newEncoder() protocol.Codec { return amqp091.Protocol().NewCodec(idleConn{}) }

// outcome is a run of publishes that a test adds.
type outcome struct {
	upTo uint64
	lsn  store.LSN
	nack bool
}

func TestConfirmRuns(t *testing.T) {
	t.Parallel()
	ack := func(tag uint64, multiple bool) amqp.Method {
		return &amqp.BasicAck{DeliveryTag: tag, Multiple: multiple}
	}
	nack := func(tag uint64) amqp.Method {
		return &amqp.BasicNack{DeliveryTag: tag, Multiple: true, Requeue: true}
	}
	for _, row := range []struct {
		name    string
		add     []outcome
		durable store.LSN
		sent    []amqp.Method
		left    int // runs still pending
	}{
		{"one", []outcome{{upTo: 1}}, 0, []amqp.Method{ack(1, false)}, 0},
		{"a batch", []outcome{{upTo: 9}}, 0, []amqp.Method{ack(9, true)}, 0},
		{"two that join", []outcome{{upTo: 1}, {upTo: 2}}, 0, []amqp.Method{ack(2, true)}, 0},
		{"nack between", []outcome{{upTo: 1}, {upTo: 2, nack: true}, {upTo: 3}}, 0,
			[]amqp.Method{ack(1, false), nack(2), ack(3, false)}, 0},
		{"nacks join", []outcome{{upTo: 1, nack: true}, {upTo: 4, nack: true}}, 0, []amqp.Method{nack(4)}, 0},
		{"not durable yet", []outcome{{upTo: 1, lsn: 100}}, 99, nil, 1},
		{"durable to the byte", []outcome{{upTo: 1, lsn: 100}}, 100, []amqp.Method{ack(1, false)}, 0},
		{"first half durable", []outcome{{upTo: 3, lsn: 100}, {upTo: 5, lsn: 200}}, 150, []amqp.Method{ack(3, true)}, 1},
		{"both durable join", []outcome{{upTo: 3, lsn: 100}, {upTo: 5, lsn: 200}}, 200, []amqp.Method{ack(5, true)}, 0},
		{"transient behind persistent waits", []outcome{{upTo: 1, lsn: 100}, {upTo: 2}}, 50, nil, 1},
		{"nack behind persistent waits", []outcome{{upTo: 1, lsn: 100}, {upTo: 2, nack: true}}, 50, nil, 2},
		{"transient in front does not", []outcome{{upTo: 1}, {upTo: 2, lsn: 100}}, 50, []amqp.Method{ack(1, false)}, 1},
	} {
		t.Run(row.name, func(t *testing.T) {
			var c Channel
			for _, o := range row.add {
				c.Add(o.upTo, o.lsn, o.nack, nil)
			}
			got := methodsOf(t, c.Emit(nil, newEncoder(), 5, row.durable))
			if !reflect.DeepEqual(got, row.sent) {
				t.Errorf("sent %+v, want %+v", got, row.sent)
			}
			if len(c.pending) != row.left {
				t.Errorf("%d runs left, want %d", len(c.pending), row.left)
			}
		})
	}
}

func TestConfirms_ConsecutiveNacksOfAnotherNodeShareAFrame(t *testing.T) {
	t.Parallel()
	var c Channel
	c.Add(6, 0, false, nil)
	for _, tag := range []uint64{2, 3, 4, 6, 7} {
		c.Nack(tag)
	}
	want := []amqp.Method{
		&amqp.BasicAck{DeliveryTag: 1}, &amqp.BasicNack{DeliveryTag: 4, Multiple: true, Requeue: true},
		&amqp.BasicAck{DeliveryTag: 5}, &amqp.BasicNack{DeliveryTag: 6, Multiple: true, Requeue: true},
	}
	if got := methodsOf(t, c.Emit(nil, newEncoder(), 5, 0)); !reflect.DeepEqual(got, want) || len(c.nacked) != 1 {
		t.Errorf("got %v, and %v are left", got, c.nacked)
	}
}

// methodsOf parses method frames that all belong to one channel.
func methodsOf(t *testing.T, b []byte) (all []amqp.Method) {
	t.Helper()
	for len(b) > 0 {
		f, n, err := amqp.ParseFrame(b, 0)
		if err != nil || n == 0 || f.Channel != 5 {
			t.Fatalf("frame %+v, %d bytes, %v", f, n, err)
		}
		b = b[n:]
		id, args := amqp.SplitMethod(f.Payload)
		m := amqp.NewMethod(id)
		if err := m.Parse(args); err != nil {
			t.Fatal(err)
		}
		all = append(all, m)
	}
	return all
}

// Every tag is answered once and in order, whenever the store becomes durable.
func TestConfirmsAnswerEachTagOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		var c Channel
		refused := map[uint64]bool{}
		var tag, answered uint64
		lsn, durable := store.LSN(0), store.LSN(0)
		take := func() {
			for _, m := range methodsOf(t, c.Emit(nil, newEncoder(), 5, durable)) {
				upTo, bad := uint64(0), false
				switch m := m.(type) {
				case *amqp.BasicAck:
					upTo = m.DeliveryTag
					if !m.Multiple && upTo != answered+1 {
						t.Fatalf("seed %d: ack %d alone behind %d", seed, upTo, answered)
					}
				case *amqp.BasicNack:
					upTo, bad = m.DeliveryTag, true
				}
				if upTo <= answered {
					t.Fatalf("seed %d: %d answered behind %d", seed, upTo, answered)
				}
				for ; answered < upTo; answered++ {
					if refused[answered+1] != bad {
						t.Fatalf("seed %d: tag %d: nack %t", seed, answered+1, bad)
					}
				}
			}
		}
		for range 300 {
			n := uint64(1 + rnd.IntN(3))
			nack := rnd.IntN(5) == 0
			for range n {
				tag++
				refused[tag] = nack
			}
			at := store.LSN(0)
			if rnd.IntN(2) == 0 {
				lsn += store.LSN(rnd.IntN(10))
				at = lsn
			}
			c.Add(tag, at, nack, nil)
			if rnd.IntN(3) == 0 {
				durable = min(lsn, durable+store.LSN(rnd.IntN(20)))
				take()
			}
		}
		durable = lsn
		take()
		if answered != tag || len(c.pending) != 0 {
			t.Fatalf("seed %d: answered %d of %d", seed, answered, tag)
		}
	}
}

// Whatever the order in which destinations reply, each publish gets its own outcome once, and none before
// its destinations have replied.
func TestConfirms_OvertakingReportsEachPublishOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) { overtakeAtRandom(t, seed) })
	}
}

func overtakeAtRandom(t *testing.T, seed uint64) {
	type publish struct {
		remote *List
		nack   bool
	}
	var (
		rnd        = rand.New(rand.NewPCG(seed, 0))
		enc        = newEncoder()
		c          Channel
		last       uint64
		unanswered = map[uint64]publish{}
		open       []*Acks
	)
	answer := func(tag uint64, multiple, nack bool) {
		if _, known := unanswered[tag]; !known {
			t.Fatalf("seed %d: tag %d is answered twice", seed, tag)
		}
		for n, p := range unanswered {
			if n == tag || multiple && n < tag {
				if p.remote.Incomplete() != nil || p.nack != nack {
					t.Fatalf("seed %d: tag %d: nack %t, want %+v", seed, n, nack, p)
				}
				delete(unanswered, n)
			}
		}
	}
	read := func(b []byte) {
		for _, m := range methodsOf(t, b) {
			switch m := m.(type) {
			case *amqp.BasicAck:
				answer(m.DeliveryTag, m.Multiple, false)
			case *amqp.BasicNack:
				answer(m.DeliveryTag, m.Multiple, true)
			}
		}
	}
	for range 200 {
		var remote *List
		for range rnd.IntN(3) {
			a := NewAcks(rnd.IntN(4))
			open, remote = append(open, a), a.PrependTo(remote)
		}
		nack := rnd.IntN(8) == 0
		for range 1 + rnd.IntN(3) {
			last++
			nackedThere := remote != nil && rnd.IntN(8) == 0
			if nackedThere {
				c.Nack(last)
			}
			unanswered[last] = publish{remote, nack || nackedThere}
		}
		c.Add(last, 0, nack, remote)
		if len(open) > 0 {
			i := rnd.IntN(len(open))
			open[i].End(1)
			open = append(open[:i], open[i+1:]...)
		}
		time.Sleep(time.Duration(rnd.Int64N(int64(OvertakeCheck))))
		if rnd.IntN(4) == 0 {
			read(c.EmitLate(nil, enc, 5, 0))
		}
		read(c.Emit(nil, enc, 5, 0))
	}
	time.Sleep(OvertakeAfter)
	read(c.Emit(c.EmitLate(nil, enc, 5, 0), enc, 5, 0))
	for tag, p := range unanswered {
		if p.remote.Incomplete() == nil {
			t.Fatalf("seed %d: tag %d waits for nothing and has no answer", seed, tag)
		}
	}
	for _, a := range open {
		a.End(1)
	}
	read(c.Emit(nil, enc, 5, 0))
	if len(unanswered) > 0 || c.Outstanding() || len(c.nacked)+len(c.stalled) > 0 || c.Acked+c.Refused != last {
		t.Fatalf("seed %d: %d publishes have no answer: %+v", seed, len(unanswered), &c)
	}
}

// Confirms keep publish order while no destination is late.
func TestConfirms_KeepOrderUntilADestinationIsLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c Channel
		enc := newEncoder()
		c.Add(1, 0, false, NewAcks("slow").PrependTo(nil))
		c.Add(2, 0, false, nil)
		time.Sleep(OvertakeAfter - time.Millisecond)
		if got := methodsOf(t, c.Emit(nil, enc, 5, 0)); len(got) > 0 {
			t.Fatalf("too early: %+v", got)
		}
		time.Sleep(time.Millisecond)
		if got := methodsOf(t, c.Emit(nil, enc, 5, 0)); len(got) != 1 || *got[0].(*amqp.BasicAck) != (amqp.BasicAck{DeliveryTag: 2}) {
			t.Fatalf("got %+v", got)
		}
		// A destination that is known to be late costs later confirms no further wait.
		c.Add(3, 0, false, NewAcks("slow").PrependTo(nil))
		c.Add(4, 0, false, nil)
		if got := methodsOf(t, c.Emit(nil, enc, 5, 0)); len(got) != 1 || *got[0].(*amqp.BasicAck) != (amqp.BasicAck{DeliveryTag: 4}) {
			t.Fatalf("got %+v", got)
		}
	})
}

func TestAckedUpTo_StopsAtANack(t *testing.T) {
	t.Parallel()
	var c Channel
	c.Add(5, 0, false, nil)
	c.Nack(3)
	c.Emit(nil, newEncoder(), 1, 0)
	if got := c.AckedUpTo.Load(); got != 2 {
		t.Errorf("got %d, want 2", got)
	}
}
