package broker

import (
	"math/rand/v2"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"amqpd/amqp"
	"amqpd/disk"
	"amqpd/protocol"
	"amqpd/protocol/amqp091"
	"amqpd/store"
)

// Pending confirms of a closed channel are dropped, because its number may be reused.
func TestNoConfirmAfterChannelClose(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	for range 20 {
		k.channel(2)
		k.confirms(2)
		k.write(amqp.ChannelClose{ReplyCode: 200}.Append(publishing(2, "", "q", false, persistent, "m"), 2))
		for {
			_, m := k.method()
			if _, ok := m.(*amqp.ChannelCloseOk); ok {
				break
			}
			if _, ok := m.(*amqp.BasicAck); !ok {
				t.Fatalf("got %T", m)
			}
		}
		awaitLog(b)
		k.channel(3)
		call[amqp.ChannelCloseOk](k, 3, &amqp.ChannelClose{})
	}
}

// The store may be durable before the committer reports it. The channel then confirms by itself and
// stops waiting.
func TestLogFasterThanItsCommitter(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	dial(t, b).guest()
	c := b.theOnly(t)
	ch := newChannel(c, 7)
	durable := awaitLog(b)
	c.out.Mu.Lock()
	ch.confirms.add(1, durable, false, nil)
	ch.confirms.waits, c.lists.awaiting = true, append(c.lists.awaiting, ch) // from an earlier batch
	ch.confirms.add(2, 0, false, nil)
	c.sendConfirms([]*channel{ch})
	c.out.Mu.Unlock()
	c.awaitLog()
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	if ch.confirms.sent != 2 || len(ch.confirms.pending) != 0 {
		t.Errorf("sent %d, pending %+v", ch.confirms.sent, ch.confirms.pending)
	}
	if ch.confirms.waits || len(c.lists.awaiting) != 0 {
		t.Errorf("waits %t, %d channels awaiting", ch.confirms.waits, len(c.lists.awaiting))
	}
}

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
			var c confirms
			for _, o := range row.add {
				c.add(o.upTo, o.lsn, o.nack, nil)
			}
			got := methodsOf(t, c.emit(nil, amqp091.Protocol().NewCodec(nil), 5, row.durable))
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
	var c confirms
	c.add(6, 0, false, nil)
	for _, tag := range []uint64{2, 3, 4, 6, 7} {
		c.nack(tag)
	}
	want := []amqp.Method{
		&amqp.BasicAck{DeliveryTag: 1}, &amqp.BasicNack{DeliveryTag: 4, Multiple: true, Requeue: true},
		&amqp.BasicAck{DeliveryTag: 5}, &amqp.BasicNack{DeliveryTag: 6, Multiple: true, Requeue: true},
	}
	if got := methodsOf(t, c.emit(nil, amqp091.Protocol().NewCodec(nil), 5, 0)); !reflect.DeepEqual(got, want) || len(c.nacked) != 1 {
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
		var c confirms
		refused := map[uint64]bool{}
		var tag, answered uint64
		lsn, durable := store.LSN(0), store.LSN(0)
		take := func() {
			for _, m := range methodsOf(t, c.emit(nil, amqp091.Protocol().NewCodec(nil), 5, durable)) {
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
			c.add(tag, at, nack, nil)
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

// The confirm of a persistent message follows its return.
func TestReturnComesBeforeItsConfirm(t *testing.T) {
	t.Parallel()
	k := dial(t, open(t, Options{})).guest()
	k.durable(1, "q", nil)
	k.confirms(1)
	b := publishing(1, "", "nowhere", true, persistent, "lost")
	k.write(append(b, publishing(1, "", "q", false, persistent, "kept")...))
	if r := want[amqp.BasicReturn](k, 1); r.ReplyCode != 312 || r.RoutingKey != "nowhere" {
		t.Fatalf("got %+v", r)
	}
	k.content()
	for last := uint64(0); last < 2; {
		last = want[amqp.BasicAck](k, 1).DeliveryTag
	}
}

// No reply is sent before the changes that it depends on are durable, even if another client made
// them.
func TestAnswersWaitForWhatTheyRestOn(t *testing.T) {
	t.Parallel()
	if inTestCluster() {
		t.Skip("in a cluster it is not this disk that keeps definitions")
	}
	queue := &amqp.QueueDeclare{Queue: "q", Durable: true}
	exchange := &amqp.ExchangeDeclare{Exchange: "x", Type: "fanout", Durable: true}
	bind := &amqp.QueueBind{Queue: "q", Exchange: "amq.fanout"}
	message := raw(publishing(1, "", "q", false, persistent, "m"))
	for _, c := range []struct {
		name   string
		before []protocol.Method // setup; each gets a reply
		first  protocol.Method   // sent by another client, and waits for the disk
		then   protocol.Method
	}{
		{"a queue that was just declared", nil, queue, queue},
		{"a look at one", nil, queue, &amqp.QueueDeclare{Queue: "q", Passive: true}},
		{"a queue that was just deleted", []protocol.Method{queue}, &amqp.QueueDelete{Queue: "q"}, &amqp.QueueDelete{Queue: "q"}},
		{"a publish to one", []protocol.Method{queue, &amqp.ConfirmSelect{}}, &amqp.QueueDelete{Queue: "q"}, message},
		{"an exchange that was just declared", nil, exchange, exchange},
		{"an exchange that was just deleted", []protocol.Method{exchange}, &amqp.ExchangeDelete{Exchange: "x"}, &amqp.ExchangeDelete{Exchange: "x"}},
		{"a binding that was just made", []protocol.Method{queue}, bind, bind},
		{"a binding that was just undone", []protocol.Method{queue, bind},
			&amqp.QueueUnbind{Queue: "q", Exchange: "amq.fanout"}, &amqp.QueueUnbind{Queue: "q", Exchange: "amq.fanout"}},
		{"a purge", []protocol.Method{queue, &amqp.ConfirmSelect{}, message}, nil, &amqp.QueuePurge{Queue: "q"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var slow stalled
			timed(t, Options{SegmentSize: 1 << 20, FS: &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: slow.before}}, func(t *testing.T, b *Broker, k *client) {
				k.guest()
				for _, m := range c.before {
					k.send(1, m)
					k.next()
				}
				other := pipe(t, b)
				other.timeout = 0
				other.guest()
				release := slow.stall()
				if c.first != nil {
					other.send(1, c.first)
					synctest.Wait()
				}
				answer := make(chan amqp.Frame, 1)
				k.send(1, c.then)
				go func() { answer <- k.next() }()
				synctest.Wait()
				if len(answer) > 0 {
					t.Error("answered before the disk has it")
				}
				release()
				<-answer
			})
		})
	}
}

// raw is a method that encodes to the given bytes.
type raw []byte

func (r raw) Append(b []byte, _ uint16) []byte { return append(b, r...) }

// stalled is a disk whose syncs can be blocked.
type stalled struct{ gate atomic.Pointer[chan struct{}] }

// stall blocks all new syncs until release.
func (s *stalled) stall() (release func()) {
	gate := make(chan struct{})
	s.gate.Store(&gate)
	return func() {
		s.gate.Store(nil)
		close(gate)
	}
}

func (s *stalled) before(op disk.Op) error {
	if gate := s.gate.Load(); op.Kind == disk.OpSync && gate != nil {
		<-*gate
	}
	return nil
}
