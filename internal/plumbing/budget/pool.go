package budget

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// A Pool bounds the memory of messages that are partly received. Each connection has a Claim, which grows
// with its message, and the connection reads on only when that is granted.
//
// Claims that all wait to grow would deadlock, and a message may be larger than the pool. So one claim at a
// time is exempt: it may grow freely until it is released, and the next in line then takes its place. The
// total is at most the pool's size and one message.
type Pool struct {
	size      func() int
	contended atomic.Bool

	mu           sync.Mutex
	used         int // by the holders, except the exempt one
	holders      map[*Claim]struct{}
	exempt       *Claim
	growing, new list.List // of the waiting claims that hold something, and nothing
	watching     bool      // checkStalls is scheduled
	evictedAt    time.Time
}

// Owner is the connection behind a Claim. Its methods must not block or use the pool.
type Owner interface {
	// Progress returns the bytes received so far, and whether the connection is waiting for its client.
	Progress() (received int64, reading bool)
	// Evict closes the connection, which must then release its claim.
	Evict()
}

// Claim is one connection's part of a Pool. The pool's mutex guards it.
type Claim struct {
	pool  *Pool
	owner Owner

	held, wanted int
	place        *list.Element // in growing or new, while it waits
	granted      chan struct{}

	received int64 // Owner.Progress when it last advanced
	stalls   int   // checks since then
}

// While claims wait, a holder whose client sends less than minProgress bytes in stallChecks checks is
// evicted. Soon after an eviction quickChecks are enough, since many stalled clients may be in line.
const (
	checkInterval = 250 * time.Millisecond
	stallChecks   = 20
	quickChecks   = 4
	minProgress   = 8 << 10
)

// NewPool returns a pool of size() bytes.
func NewPool(size func() int) *Pool { return &Pool{size: size, holders: map[*Claim]struct{}{}} }

// Contended reports whether any claim is waiting.
func (p *Pool) Contended() bool { return p.contended.Load() }

// NewClaim returns an empty claim. owner is nil if the holder depends on no client, and so is never evicted.
func (p *Pool) NewClaim(owner Owner) *Claim { return &Claim{pool: p, owner: owner} }

// Grow raises the claim to n bytes. It returns nil if that is granted at once, and otherwise a channel that is
// closed when it is. The caller must wait for that, or call Release.
func (c *Claim) Grow(n int) <-chan struct{} {
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.growNow(n) {
		return nil
	}
	c.place, c.granted = c.line().PushBack(c), make(chan struct{})
	p.contended.Store(true)
	if !p.watching {
		p.watching = true
		time.AfterFunc(checkInterval, p.checkStalls)
	}
	return c.granted
}

// TryGrow raises the claim to n bytes if that needs no wait, and reports whether it has done so.
func (c *Claim) TryGrow(n int) bool {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	return c.growNow(n)
}

// growNow is TryGrow for a caller that holds the pool's mutex.
func (c *Claim) growNow(n int) bool {
	p := c.pool
	c.wanted = max(n, c.held)
	granted := p.grant(c)
	if granted && c == p.exempt {
		p.serve() // the claim's bytes have left the pool
	}
	return granted
}

// Release empties the claim, and ends its wait.
func (c *Claim) Release() {
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.place != nil {
		c.line().Remove(c.place)
	}
	if c == p.exempt {
		p.exempt = nil
	} else {
		p.used -= c.held
	}
	c.held, c.place = 0, nil
	delete(p.holders, c)
	p.serve()
}

func (c *Claim) line() *list.List {
	if c.held > 0 {
		return &c.pool.growing
	}
	return &c.pool.new
}

// grant gives c what it wants, if possible. No claim gets more than a quarter of the pool, so that a few slow
// uploads leave room for others. New claims leave half of it for the rest to grow.
func (p *Pool) grant(c *Claim) bool {
	size := p.size()
	room := size - p.used
	if c.held == 0 {
		room -= size / 2
	}
	switch more := c.wanted - c.held; {
	case c == p.exempt || more == 0:
	case more <= room && c.wanted <= size/4:
		p.used += more
	case p.exempt == nil:
		p.exempt, p.used = c, p.used-c.held
	default:
		return false
	}
	c.held, c.stalls = c.wanted, 0
	p.holders[c] = struct{}{}
	return true
}

// serve grants waiting claims: all growing ones that fit, since they are closest to a release, and then new
// ones in order.
func (p *Pool) serve() {
	for _, line := range [...]*list.List{&p.growing, &p.new} {
		for e := line.Front(); e != nil; {
			c := e.Value.(*Claim)
			e = e.Next()
			if p.grant(c) {
				line.Remove(c.place)
				c.place = nil
				close(c.granted)
			} else if line == &p.new && c.wanted <= p.size()/4 {
				break
			}
		}
	}
	p.contended.Store(p.growing.Len()+p.new.Len() > 0)
}

// checkStalls runs at each checkInterval while claims wait.
func (p *Pool) checkStalls() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serve() // the size may have changed
	p.watching = p.Contended()
	if !p.watching {
		return
	}
	allowed := stallChecks
	if time.Since(p.evictedAt) < 2*quickChecks*checkInterval {
		allowed = quickChecks
	}
	for c := range p.holders {
		if c.owner == nil {
			continue
		}
		received, reading := c.owner.Progress()
		if !reading || c.place != nil || received-c.received >= minProgress {
			c.received, c.stalls = received, 0
			continue
		}
		c.stalls++
		if c.stalls >= allowed {
			c.stalls, p.evictedAt = 0, time.Now()
			c.owner.Evict()
		}
	}
	time.AfterFunc(checkInterval, p.checkStalls)
}
