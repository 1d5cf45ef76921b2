package broker

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"amqpd/amqp"
	"amqpd/disk"
	"amqpd/protocol"
)

// Nothing is answered that rests on what the disk does not have yet, whoever asked for it.
func TestAnswersWaitForWhatTheyRestOn(t *testing.T) {
	if inTown() {
		t.Skip("in a cluster it is not this disk that keeps definitions")
	}
	queue := &amqp.QueueDeclare{Queue: "q", Durable: true}
	exchange := &amqp.ExchangeDeclare{Exchange: "x", Type: "fanout", Durable: true}
	bind := &amqp.QueueBind{Queue: "q", Exchange: "amq.fanout"}
	message := raw(publishing(1, "", "q", false, persistent, "m"))
	for _, c := range []struct {
		name   string
		before []protocol.Method // done before; an answer comes to each
		first  protocol.Method   // of somebody else, and it waits for the disk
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
				other.patience = 0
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

// raw is frames that are sent as they are.
type raw []byte

func (r raw) Append(b []byte, _ uint16) []byte { return append(b, r...) }

// stalled is a disk whose syncs can be held up.
type stalled struct{ gate atomic.Pointer[chan struct{}] }

// stall holds up the syncs that begin from now on, until release.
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
