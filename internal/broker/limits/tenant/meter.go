package tenant

import (
	"fmt"
	"sync"
	"time"

	"amqpd/internal/cluster/meta"
)

// Meter applies the quotas to one publisher. It is not safe for concurrent use.
type Meter struct {
	quotas   *Quotas
	vhost    *account  // nil without limits
	space    *Space    // nil without that limit
	credits  [2]credit // the user's and the virtual host's
	admitted bool      // the next message may pass, so that none is held when half of it has been read
	exempt   bool      // it may pass only because of what it is
	next     Message
}

// Message describes a publisher's next message. The zero value is an unknown one.
type Message struct {
	Size    int // stored bytes in each queue; above 0
	Queues  []string
	Free    bool // it is stored nowhere, and may make room
	Removes bool // it is stored, but makes room too
}

// Expect describes the message that the next Admit is for.
func (m *Meter) Expect(next Message) {
	next.Queues = append(m.next.Queues[:0], next.Queues...)
	m.next, m.admitted = next, m.admitted && !m.exempt
}

// Exempt reports whether the last Admit holds only for the expected message.
func (m *Meter) Exempt() bool { return m.exempt }

// LimitsSize reports whether max-stored-bytes applies. m may be nil.
func (m *Meter) LimitsSize() bool { return m != nil && m.space != nil }

// credit is the tokens that a publisher has taken from a bucket.
type credit struct {
	owner  Owner
	bucket *bucket // nil without that limit
	tokens int64
}

// Hold says why a publisher has to wait.
type Hold struct {
	Ready <-chan struct{} // closed when the wait is over
	// Blocked means that time alone will not end the wait, so the client should be told.
	Blocked bool

	owner Owner
	limit meta.Limit
}

// Reason returns a sentence for the client, which fits into an AMQP short string.
func (h Hold) Reason() string {
	kind := "vhost"
	if h.owner.User {
		kind = "user"
	}
	return fmt.Sprintf("%s '%.40s' has reached its quota: %s is %d", kind, h.owner.Name, h.limit.Name, h.limit.Value)
}

// Admit returns when the next message may be published. Until then it calls wait, and gives up if that fails.
// isWorker says whether the publisher may use the reserve of a full virtual host, and may be nil.
func (m *Meter) Admit(wait func(Hold) error, isWorker func() bool) error {
	if m.admitted {
		return nil
	}
	for i := range m.credits {
		if err := m.awaitTokens(&m.credits[i], wait); err != nil {
			return err
		}
	}
	var err error
	m.exempt = m.next.Free
	if m.space != nil && !m.exempt {
		m.exempt, err = m.awaitSpace(request{more: int64(m.next.Size) * int64(len(m.next.Queues)-1)}, wait, isWorker)
	}
	m.admitted = err == nil
	return err
}

func (m *Meter) awaitTokens(c *credit, wait func(Hold) error) (err error) {
	for c.bucket != nil && c.tokens <= 0 && err == nil {
		c.keep(0)
		tokens, place, limit := c.bucket.take()
		if place != nil {
			err = m.hold(wait, Hold{place.ready, limit == 0, c.owner, meta.Limit{Name: meta.MaxPublishRate, Value: limit}})
			tokens = c.bucket.leave(place)
		}
		c.tokens = tokens
	}
	return err
}

// noWait is a closed channel.
var noWait = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// awaitSpace completes r with what is known of the publisher, and waits until it is granted.
func (m *Meter) awaitSpace(r request, wait func(Hold) error, isWorker func() bool) (inReserve bool, err error) {
	for err == nil {
		r.routed, r.queues = m.next.Size > 0, m.next.Queues
		r.worker = r.worker || m.next.Removes
		w, last := m.space.enter(r)
		if w == nil {
			return last.full(), nil
		}
		h := Hold{w.changed, w.verdict == blocked, m.vhost.owner, meta.Limit{Name: meta.MaxStoredBytes, Value: last.limit}}
		switch {
		case !r.worker && isWorker != nil && isWorker(): // asked only now, because it visits all channels
			r.worker = true
		case h.Blocked:
			err = m.hold(wait, h)
		default:
			err = m.awaitRound(wait, h)
		}
		w.left.Store(true)
	}
	return false, err
}

// awaitRound brings the next round forward and waits. A publisher hands its messages to their queues when it begins to
// wait, so an empty wait comes first: the round would miss them otherwise.
func (m *Meter) awaitRound(wait func(Hold) error, h Hold) error {
	if err := wait(Hold{noWait, false, h.owner, h.limit}); err != nil {
		return err
	}
	m.quotas.hurry()
	return wait(h)
}

// hold calls wait, and counts the time if a limit of the virtual host is the cause.
func (m *Meter) hold(wait func(Hold) error, h Hold) error {
	if !h.owner.User {
		m.vhost.held.add(1)
		defer m.vhost.held.add(-1)
	}
	return wait(h)
}

// Charge counts a publish, and reports whether another may follow without a call of Admit.
func (m *Meter) Charge(messages, bytes int) (more bool) {
	m.admitted, m.next.Free, m.next.Removes = false, false, false
	more = m.space == nil || m.space.charged.Add(int64(bytes)) < m.space.allowed.Load()
	for i := range m.credits {
		if c := &m.credits[i]; c.bucket != nil {
			c.tokens -= int64(messages)
			more = more && c.tokens > 0
		}
	}
	return more
}

// Settle returns unused tokens, so that an idle publisher holds none. Admit must precede the next publish.
// m may be nil.
func (m *Meter) Settle() {
	if m == nil {
		return
	}
	var reserved int64
	if m.admitted {
		reserved = 1
	}
	for i := range m.credits {
		m.credits[i].keep(reserved)
	}
}

// keep settles with the bucket, so that n tokens are left.
func (c *credit) keep(n int64) {
	if c.bucket != nil && c.tokens != n {
		c.bucket.refund(c.tokens - n)
		c.tokens = n
	}
}

// stopwatch measures the time in which at least one publisher waits.
type stopwatch struct {
	mu      sync.Mutex
	waiting int
	since   time.Time
	total   time.Duration
}

// add changes the number of waiting publishers, and returns the time so far.
func (s *stopwatch) add(n int) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.waiting > 0 {
		s.total += now.Sub(s.since)
	}
	s.waiting, s.since = s.waiting+n, now
	return s.total
}
