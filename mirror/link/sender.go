package link

import (
	"fmt"
	"io"
	"sync"
	"time"

	"amqpd/mirror"
	"amqpd/store"
)

// Leads is what a Sender needs to know of the queues that its node leads.
type Leads interface {
	// Leader calls f with the Leader of a queue, under the queue's lock, and performs what f adds
	// to the effects. It reports false if this node does not lead the queue.
	Leader(queue uint64, f func(now int64, l *mirror.Leader, fx *mirror.Effects)) bool
	// Unreadable is told of an entry whose message cannot be read, and gives that if it has it from
	// elsewhere. Else the entry is not sent. It is called without a lock.
	Unreadable(queue, seq uint64, pos store.Pos, err error) (message []byte, _ error)
}

// Sender is the end of a connection to a mirror's node at which the leaders are. It owns a
// goroutine that writes, besides the one that Run is called in.
type Sender struct {
	node    uint8
	process uint64
	conn    io.ReadWriteCloser
	store   *store.Store
	leads   Leads

	// joining is held while a Want is looked at. It comes before the locks of queues.
	joining sync.Mutex
	wants   map[uint64]*mirror.Want // guarded by joining: by queue, until their placement is known here
	joined  map[uint64]struct{}     // guarded by joining: queues that the mirror's node follows

	// mu is a leaf: Wake takes it under the lock of a queue.
	mu     sync.Mutex
	ready  []uint64      // guarded by mu: queues that have something to send
	slow   []uint64      // guarded by mu: queues whose mirrors are far behind, to be sent when pace allows
	pace   pace          // guarded by mu
	flight mirror.Flight // guarded by mu
	ended  bool          // guarded by mu
	timed  bool          // guarded by mu: later will call settle

	wake  chan struct{} // a token: what is ready does not wait for more, or ended
	later *time.Timer

	places []store.Pos // working memory of write, as is work
	work   mirror.Part
}

const (
	// batchOctets is about how many bytes a batch has at most, but for a single message.
	batchOctets = 1 << 20
	// partEntries is how many entries a queue may send at a time: it is locked meanwhile.
	partEntries = 512
	// settleDelay is how long settlements wait for something that takes them along: as long as
	// they wait for the leader's own disk.
	settleDelay = 10 * time.Millisecond
)

// NewSender makes a Sender for the queues of leads. Messages are read from s.
func NewSender(node uint8, process uint64, conn io.ReadWriteCloser, s *store.Store, leads Leads) *Sender {
	sender := &Sender{
		node: node, process: process, conn: conn, store: s, leads: leads,
		wants: map[uint64]*mirror.Want{}, joined: map[uint64]struct{}{}, wake: make(chan struct{}, 1),
		timed: true,
	}
	sender.later = time.AfterFunc(settleDelay, sender.settle)
	return sender
}

// Run serves the connection until it ends, and returns why. Then no leader counts any more
// what was said on it. A new connection of the same node must not be served before that.
func (s *Sender) Run() error {
	err := serve(s.conn, s.read, s.write, func() {
		s.mu.Lock()
		s.ended = true
		s.later.Stop()
		s.mu.Unlock()
		s.Hurry()
	})
	s.joining.Lock()
	defer s.joining.Unlock()
	clear(s.wants) // nobody joins here any more
	for queue := range s.joined {
		s.leads.Leader(queue, func(now int64, l *mirror.Leader, fx *mirror.Effects) { l.Leave(now, s.node, fx) })
	}
	return err
}

// Wake does what the effects of a queue ask for, if that concerns the mirror's node. It may be
// called with the queue's lock held.
func (s *Sender) Wake(queue uint64, fx *mirror.Effects) {
	urgent := fx.Urgent.Has(s.node)
	if fx.Wake.Has(s.node) {
		s.mu.Lock()
		s.ready = append(s.ready, queue)
		if !urgent && !s.timed && !s.ended {
			s.timed = true
			s.later.Reset(settleDelay)
		}
		s.mu.Unlock()
	}
	if urgent {
		s.Hurry()
	}
}

// settle sends what has waited for settleDelay.
func (s *Sender) settle() {
	s.mu.Lock()
	s.timed = false
	some := len(s.ready) > 0
	s.mu.Unlock()
	if some {
		s.Hurry()
	}
}

// Hurry has sent at once what there is. It never blocks.
func (s *Sender) Hurry() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// read takes what the mirror's node says.
func (s *Sender) read() error {
	return readMessages(s.conn, func(m mirror.Message) error {
		switch m := m.(type) {
		case *mirror.Want:
			s.want(m)
		case *mirror.Synced:
			s.synced(m)
		default:
			return fmt.Errorf("%w: %T from a mirror", mirror.ErrDecode, m)
		}
		return nil
	})
}

// synced tells the leaders what a mirror has on disk.
func (s *Sender) synced(m *mirror.Synced) {
	type place struct {
		queue uint64
		join  uint32
		at    mirror.Place
	}
	var places []place
	s.mu.Lock()
	s.flight.Synced(m, func(queue uint64, join uint32, at mirror.Place) {
		if n := len(places); n > 0 && places[n-1].queue == queue && places[n-1].join == join {
			if at != (mirror.Place{}) { // else the part counts for nothing, and those before it do
				places[n-1].at = at
			}
			return
		}
		places = append(places, place{queue, join, at})
	})
	more := s.pace.synced(m.N)
	s.mu.Unlock()
	if more {
		s.Hurry()
	}
	for _, r := range m.Refused {
		s.leads.Leader(r.Queue, func(now int64, l *mirror.Leader, fx *mirror.Effects) { l.Refused(now, s.node, r.Join, fx) })
	}
	for _, p := range places {
		s.leads.Leader(p.queue, func(now int64, l *mirror.Leader, fx *mirror.Effects) { l.Synced(now, s.node, p.join, p.at, fx) })
	}
}
