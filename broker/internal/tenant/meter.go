package tenant

import (
	"fmt"
	"sync"
	"time"

	"amqpd/cluster/meta"
)

// Meter applies the quotas to one publisher. It is not safe for concurrent use.
type Meter struct {
	quotas    *Quotas
	vhost     *account  // nil without limits
	space     *space    // nil without that limit
	credits   [2]credit // the user's and the virtual host's
	admitted  bool      // the next message may pass, so that none is held when half of it has been read
	inReserve bool      // it was admitted to the reserve
}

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
	err := m.awaitSpace(wait, isWorker)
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

func (m *Meter) awaitSpace(wait func(Hold) error, isWorker func() bool) (err error) {
	for m.space != nil && err == nil {
		changed, full, limit := m.space.check()
		m.inReserve = full && isWorker != nil && isWorker()
		if m.inReserve {
			m.vhost.reserve.used.Store(true)
			changed, full, _ = m.vhost.reserve.check()
		}
		if changed == nil {
			break
		}
		h := Hold{changed, full, m.vhost.owner, meta.Limit{Name: meta.MaxStoredBytes, Value: limit}}
		if full {
			err = m.hold(wait, h)
		} else {
			m.quotas.hurry()
			err = wait(h)
		}
	}
	return err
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
	if m.inReserve {
		m.vhost.reserve.allowance.Add(-int64(bytes))
	}
	m.admitted, m.inReserve = false, false
	more = m.space == nil || m.space.allowance.Add(-int64(bytes)) > 0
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
