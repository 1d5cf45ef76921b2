package trace

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/message"
	"amqpd/store"
)

const (
	service     = "trace"
	pollTimeout = time.Second
	readTime    = pollTimeout / 4 // for the disk reads of one poll
	expiry      = 5 * time.Second // of a buffer that is not polled
	// maxBuffered limits a buffer's matching events. It separately limits those of unread messages, which may
	// not match and so must not displace the others.
	maxBuffered = 2048
)

// Host is what a Set needs from the broker.
type Host interface {
	// Compile returns the test for Filter.Conditions. It is not called concurrently.
	Compile(conditions []byte) func(Message) bool
	Retain(store.Pos)
	Release(store.Pos)
	// Read passes a message to use, unless it is unreadable. It may wait for the disk.
	Read(pos store.Pos, use func(Message)) bool
}

// Filter selects events.
type Filter struct {
	Vhost      string
	Queue      string // "" for all
	Conditions []byte // on the message, in the host's encoding
}

// Set holds a node's buffers and traces. It is safe for concurrent use.
type Set struct {
	node    *peer.Node
	host    Host
	buffers atomic.Pointer[[]*buffer] // nil if there are none; replaced under mu

	mu    sync.Mutex
	users []string // one element for each Trace
}

// buffer collects one trace's events on this node.
type buffer struct {
	Filter
	id    string
	timer *time.Timer

	mu              sync.Mutex // taken under the locks of queues and outputs
	matches         func(Message) bool
	events          []buffered
	unread, skipped int
	closed          bool
}

type buffered struct {
	Event
	pos store.Pos // a reference to the message if it is unread, otherwise 0
}

// Init prepares the set.
func (s *Set) Init(node *peer.Node, host Host) { s.node, s.host = node, host }

// Serve answers the traces of other nodes.
func (s *Set) Serve() { peer.Answer(s.node, service, expiry, s.poll) }

// On reports whether any trace runs. It costs one load.
func (s *Set) On() bool { return s.buffers.Load() != nil }

func (s *Set) all() []*buffer {
	if list := s.buffers.Load(); list != nil {
		return *list
	}
	return nil
}

// Wants reports whether a trace covers a queue or, if that is "", any part of the virtual host.
func (s *Set) Wants(vhost, queue string) bool {
	return slices.ContainsFunc(s.all(), func(b *buffer) bool { return b.Vhost == vhost && (queue == "" || b.Queue == "" || b.Queue == queue) })
}

// each calls f, under the buffer's lock, for each buffer that covers e.
func (s *Set) each(vhost string, e *Event, f func(*buffer)) {
	for _, b := range s.all() {
		if b.Vhost == vhost && (b.Queue == "" || b.Queue == e.Queue || slices.Contains(e.Queues, b.Queue)) {
			b.mu.Lock()
			if !b.closed {
				f(b)
			}
			b.mu.Unlock()
		}
	}
}

// Record adds an event to the traces that it matches.
func (s *Set) Record(vhost string, e Event, m Message) {
	if list, is := message.EntriesOf(m.Header, m.Body); is {
		s.recordList(vhost, e, list)
		return
	}
	s.each(vhost, &e, func(b *buffer) {
		switch {
		case !b.matches(m):
		case len(b.events)-b.unread >= maxBuffered:
			b.skipped++
		default:
			own := e
			own.Time, own.Summary, own.Queues = time.Now(), summarize(m), slices.Clone(e.Queues[:min(len(e.Queues), shownQueues)])
			if len(e.Queues) > shownQueues && b.Queue != "" {
				own.Queues = []string{b.Queue}
			}
			b.events = append(b.events, buffered{Event: own})
		}
	})
}

// RecordUnread is Record for a message that is not in memory. The caller has a reference to it.
func (s *Set) RecordUnread(vhost string, e Event, pos store.Pos) {
	s.each(vhost, &e, func(b *buffer) {
		if b.unread >= maxBuffered {
			b.skipped++
			return
		}
		s.host.Retain(pos)
		e.Time = time.Now()
		b.events, b.unread = append(b.events, buffered{e, pos}), b.unread+1
	})
}

// Skip counts n events of a queue that were not recorded.
func (s *Set) Skip(vhost, queue string, n int) {
	s.each(vhost, &Event{Queue: queue}, func(b *buffer) { b.skipped += n })
}

type request struct {
	ID     string
	Filter Filter
	End    bool
}

type reply struct {
	Events  []Event
	Skipped int
	New     bool // the node did not record until now
}

// poll empties a trace's buffer.
func (s *Set) poll(r request) (a reply) {
	if r.End {
		s.remove(r.ID)
		return a
	}
	b, isNew := s.renew(r)
	b.mu.Lock()
	events := b.events
	a = reply{Skipped: b.skipped, New: isNew}
	b.events, b.unread, b.skipped = nil, 0, 0
	b.mu.Unlock()
	matches, began := s.host.Compile(b.Conditions), time.Now()
	for i := range events {
		e := &events[i]
		if e.pos != 0 {
			read := time.Since(began) < readTime && s.host.Read(e.pos, func(m Message) {
				if matches(m) {
					e.Summary = summarize(m)
				}
			})
			s.host.Release(e.pos)
			if !read {
				a.Skipped++
			}
		}
		if e.Summary != nil {
			e.Node = s.node.Name()
			a.Events = append(a.Events, e.Event)
		}
	}
	return a
}

// renew finds or creates a trace's buffer, and postpones its expiry.
func (s *Set) renew(r request) (b *buffer, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.all() {
		if b.id == r.ID {
			b.timer.Reset(expiry)
			return b, false
		}
	}
	b = &buffer{Filter: r.Filter, id: r.ID, matches: s.host.Compile(r.Filter.Conditions), timer: time.AfterFunc(expiry, func() { s.remove(r.ID) })}
	s.buffers.Store(new(append(slices.Clone(s.all()), b)))
	return b, true
}

// remove drops a trace's buffer, if it has one.
func (s *Set) remove(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.all()
	i := slices.IndexFunc(list, func(b *buffer) bool { return b.id == id })
	if i < 0 {
		return
	}
	if len(list) == 1 {
		s.buffers.Store(nil)
	} else {
		s.buffers.Store(new(slices.Concat(list[:i], list[i+1:])))
	}
	b := list[i]
	b.timer.Stop()
	b.mu.Lock()
	events := b.events
	b.events, b.closed = nil, true
	b.mu.Unlock()
	for i := range events {
		if pos := events[i].pos; pos != 0 {
			s.host.Release(pos)
		}
	}
}
