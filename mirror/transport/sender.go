package transport

import (
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/plumbing/fair"
	"amqpd/mirror"
	"amqpd/store"
)

// Leads gives a Sender access to the queues that its node leads.
type Leads interface {
	// Leader calls f with a queue's Leader, under the queue's lock, and then performs the effects that
	// f added. It returns false if this node does not lead the queue.
	Leader(queue uint64, f func(now int64, l *mirror.Leader, fx *mirror.Effects)) bool
	// Unreadable is called for an entry whose message cannot be read. It returns the message if it can
	// be obtained elsewhere; otherwise the entry is not sent. No lock is held during the call.
	Unreadable(queue, seq uint64, pos store.Pos, err error) (message []byte, _ error)
}

// Sender is the leader's end of a connection to a mirror's node. Run reads in the calling goroutine
// and starts another one that writes.
type Sender struct {
	node    uint8
	process uint64
	conn    io.ReadWriteCloser
	store   *store.Store
	leads   Leads
	options Options

	// joining is held while a Want is processed. It is taken before any queue lock.
	joining sync.Mutex
	wants   map[uint64]*mirror.Want // deferred Wants, by queue; guarded by joining
	joined  map[uint64]struct{}     // queues that the mirror's node follows; guarded by joining

	// mu is a leaf lock, because Wake takes it under a queue's lock.
	mu     sync.Mutex
	ready  []uint64      // queues with data to send; guarded by mu
	slow   []uint64      // queues with catch-up data, sent when pace allows; guarded by mu
	pace   pace          // guarded by mu
	flight mirror.Flight // guarded by mu
	ended  bool          // guarded by mu
	timed  bool          // later is armed to call settle; guarded by mu

	window     fair.Window[uint64] // by queue and batch number; see window.go
	windowFull bool                // a queue has missed its turn since the last acknowledgement; guarded by mu

	// The commits of streams; see streams.go.
	unsynced    map[uint64]struct{} // streams whose turn is afterSync; guarded by mu
	durable     store.LSN           // the store's durable position when they last had their turn; guarded by mu
	commitsDue  bool                // commitTimer is armed; guarded by mu
	commitTimer *time.Timer

	// A wait may begin after its settlements have left in a lazy batch. test/model/lazy has the rules.
	hurried  atomic.Bool // Hurry was called since the last batch began
	lastLazy bool        // the last batch that was sent is lazy; only write uses it, like the next
	pressing bool        // the current batch must make the mirror sync, even if it is empty

	wake  chan struct{} // signals that data should be sent now, or that ended is set
	later *time.Timer

	places []store.Pos // places and work are scratch memory for write
	work   mirror.Part

	cold     map[uint64]*coldQueue // only write uses it, like the next three
	current  *store.Window         // of the queue whose part is being added, or nil
	readable func(store.Pos) bool  // isReadable
	large    store.Reader          // holds the message in transfer

	loans   loans
	borrow  func(body []byte) bool // loans.take
	parts   [][]byte               // parts and writing are scratch memory for send
	writing net.Buffers

	transfer transfer
	carried  store.Pos // the message that was sent in pieces for the current batch, still retained; or 0

	carriedRecord recordID            // the same for a record, while endTransfer runs
	largeRecords  map[uint64]recordID // by stream: a large record that waits for its transfer; only write uses it
	coldStreams   coldStreams
}

const (
	// batchBytes is the size at which a batch takes no more bodies. A single message may be larger.
	batchBytes = 1 << 20
	// partEntries is the maximum number of entries in a part. It bounds how long the queue is locked.
	partEntries = 512
	// bytesPerMiss limits the search for queues that share a batch's messages. For so many bytes of the
	// batch one queue may be asked in vain, which costs less than sending them.
	bytesPerMiss = 4 << 10
	// settleDelay is how long settlements wait to be batched with other data. It matches their delay
	// to the leader's own disk.
	settleDelay = 10 * time.Millisecond
)

// NewSender returns a Sender for the queues in leads, which reads messages from s.
func NewSender(node uint8, process uint64, conn io.ReadWriteCloser, s *store.Store, leads Leads) *Sender {
	sender := &Sender{
		node: node, process: process, conn: conn, store: s, leads: leads,
		wants: map[uint64]*mirror.Want{}, joined: map[uint64]struct{}{}, wake: make(chan struct{}, 1),
		unsynced: map[uint64]struct{}{}, largeRecords: map[uint64]recordID{},
		timed: true, options: Options{Busy: func(int) {}},
	}
	sender.window.Target = windowTarget
	sender.borrow, sender.readable, sender.cold = sender.loans.take, sender.isReadable, map[uint64]*coldQueue{}
	sender.large.Init(s)
	sender.coldStreams.init()
	sender.later = time.AfterFunc(settleDelay, sender.settle)
	return sender
}

// Options connects a Sender to its node.
type Options struct {
	// Busy is called while the mirror's node is receiving or storing a large message.
	Busy func(size int)
	// Unreadable, if not nil, is called when a stream's record cannot be read. It is tried again later.
	Unreadable func(queue, position uint64, err error)
	// Deleted, if not nil, reports whether a queue is gone for good. It is true before Sender.Forget is called.
	Deleted func(queue uint64) bool
}

// SetOptions sets the options, of which only Unreadable and Deleted may be nil. Call it before Run.
func (s *Sender) SetOptions(o Options) { s.options = o }

// Run serves the connection until it ends, and returns the cause. By then, no leader counts the
// acknowledgements from this connection. A new connection from the same node must not be served until
// Run has returned.
func (s *Sender) Run() error {
	err := serve(s.conn, s.read, s.write, func() {
		s.mu.Lock()
		s.ended = true
		s.later.Stop()
		s.mu.Unlock()
		s.Hurry()
	})
	defer s.coldStreams.end()
	s.joining.Lock()
	defer s.joining.Unlock()
	clear(s.wants) // no mirror may join through this connection any more
	for queue := range s.joined {
		s.leads.Leader(queue, func(now int64, l *mirror.Leader, fx *mirror.Effects) { l.Leave(now, s.node, fx) })
	}
	return err
}

// Wake schedules a queue for sending if fx names the mirror's node. It may be called with the queue's
// lock held.
func (s *Sender) Wake(queue uint64, fx *mirror.Effects) {
	urgent := fx.Urgent.Has(s.node)
	if fx.Wake.Has(s.node) {
		s.mu.Lock()
		s.ready = append(s.ready, queue)
		if !urgent && !s.timed && !s.ended {
			s.timed = true
			s.later.Reset(settleDelay)
		}
		if !urgent && fx.Committed {
			s.armCommits()
		}
		s.mu.Unlock()
	}
	if urgent {
		s.Hurry()
	}
}

// settle sends the settlements that have waited for settleDelay.
func (s *Sender) settle() {
	s.mu.Lock()
	s.timed = false
	some := len(s.ready) > 0
	s.mu.Unlock()
	if some {
		s.nudge()
	}
}

// Hurry sends the pending data immediately, and makes the mirror's node sync what was sent before. It never blocks.
func (s *Sender) Hurry() {
	s.hurried.Store(true)
	s.nudge()
}

func (s *Sender) nudge() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// read receives the Wants and acknowledgements from the mirror's node.
func (s *Sender) read() error {
	return readMessages(s.conn, func(m mirror.Message) error {
		switch m := m.(type) {
		case *mirror.Want:
			s.want(m)
		case *mirror.Synced:
			s.synced(m)
		case *mirror.Busy:
			s.options.Busy(int(m.Size))
		default:
			return fmt.Errorf("%w: %T from a mirror", mirror.ErrDecode, m)
		}
		return nil
	})
}
