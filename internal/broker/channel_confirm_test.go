package broker

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/protocol"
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

// One commit answers more connections than one goroutine writes to. Each gets its confirms in order, although some others
// read nothing.
func TestConfirms_ManyConnectionsBesideSomeThatDoNotRead(t *testing.T) {
	t.Parallel()
	var slow stalled
	timed(t, Options{SegmentSize: 1 << 20, FS: &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: slow.before}}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", nil)
		clients := make([]*client, 5*confirm.WritesPerGoroutine)
		for i := range clients {
			clients[i] = pipe(t, b).guest()
			clients[i].confirms(1)
		}
		for tag := uint64(1); tag <= 3; tag++ {
			release := slow.stall()
			for _, c := range clients {
				c.publish(1, "", "q", persistent, "m")
			}
			synctest.Wait()
			release()
			for i, c := range clients {
				if i%3 == 0 {
					continue // this client never reads
				}
				if got := want[amqp.BasicAck](c, 1).DeliveryTag; got != tag {
					t.Fatalf("client %d got the confirm %d, want %d", i, got, tag)
				}
			}
		}
	})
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
	ch.confirms.Add(1, durable, false, nil)
	ch.confirms.Waits, c.lists.awaiting = true, append(c.lists.awaiting, ch) // from an earlier batch
	ch.confirms.Add(2, 0, false, nil)
	c.sendConfirms([]*channel{ch})
	c.out.Mu.Unlock()
	c.awaitLog()
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	if ch.confirms.Acked != 2 || ch.confirms.Outstanding() {
		t.Errorf("%+v", &ch.confirms)
	}
	if ch.confirms.Waits || len(c.lists.awaiting) != 0 {
		t.Errorf("waits %t, %d channels awaiting", ch.confirms.Waits, len(c.lists.awaiting))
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
