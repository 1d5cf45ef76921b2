package broker

import (
	"log/slog"
	"math"
	"sync/atomic"

	"amqpd/internal/budget"
	"amqpd/protocol"
)

// Input takes memory before any queue or the store can push back: read buffers, and messages that are partly
// received. Both have a budget for the whole node. Beyond the first, clients are read in small pieces. Beyond the
// second, a large message waits in its socket.

const (
	// Partly received messages get 1/bodiesShare of the memory limit, and read buffers 1/buffersShare.
	bodiesShare  = 8
	buffersShare = 32
	// readScarce is the size in bytes of a read while memory is scarce. Such buffers are not counted.
	readScarce = 8 << 10
	// claimFrom is the size in bytes from which a partly received message needs a claim.
	claimFrom = 32 << 10
	// claimAhead limits a claim to a multiple of what has arrived, so that announcing a size reserves nothing.
	// It is the factor by which buffers grow.
	claimAhead = 4
)

// intakeBudget counts the input of all clients.
type intakeBudget struct {
	bodies  *budget.Pool
	buffers atomic.Int64 // bytes
}

// clientInput is process-wide, like the memory limit.
var clientInput = &intakeBudget{bodies: budget.NewPool(func() int { return budget.Fit(math.MaxInt, bodiesShare) })}

// scarce reports whether either budget is used up. It is false if u is nil.
func (u *intakeBudget) scarce() bool {
	return u != nil && (u.bodies.Contended() || u.buffers.Load() > int64(budget.Fit(math.MaxInt, buffersShare)))
}

// intake is a connection's part of the intakeBudget.
type intake struct {
	claim     *budget.Claim // nil until it is needed
	claimed   int           // bytes
	buffer    int           // bytes counted in intakeBudget.buffers
	published bool          // a message was completed since the claim last changed
}

// countBuffer notes that the connection holds a read buffer of size bytes. What exceeds readLarge is claimed.
func (c *conn) countBuffer(size int) {
	if size <= readScarce {
		size = 0
	}
	if change := min(size, readLarge) - c.intake.buffer; change != 0 {
		c.intake.buffer += change
		clientInput.buffers.Add(int64(change))
	}
}

// prepareRead drops the decoded input, and waits until the node has memory for more of an incomplete message.
// Each message queues anew, so publishers take turns.
func (c *conn) prepareRead(p protocol.Progress) error {
	rest := c.in.end - p.Used
	need := c.in.stepTowards(p.Need, rest)
	want := need + min(p.Expected, claimAhead*(p.Held+need))
	if p.Need == 0 { // the frame's size is not known, so its buffer doubles
		want += 2 * rest
	}
	if want < claimFrom || c.state != running || c.origin.relayed {
		want = 0
	}
	if c.intake.published && c.intake.claimed > budget.Fit(math.MaxInt, bodiesShare) {
		c.b.store.Pace(0) // two such messages may not fit, so the next waits until the disk has this one
	}
	if want == 0 || c.intake.published {
		c.releaseClaim()
	}
	if granted := c.growClaim(want); granted != nil {
		c.in.consume(p.Used, 0)
		c.countBuffer(len(c.in.buf))
		p.Used = 0
		c.noteBlocked(false)
		if err := c.hold(granted); err != nil {
			return err
		}
	}
	c.in.consume(p.Used, need)
	if rest > 0 {
		c.countBuffer(len(c.in.buf))
	} else {
		c.countBuffer(0)
	}
	return nil
}

func (c *conn) growClaim(want int) (granted <-chan struct{}) {
	in := &c.intake
	if want <= in.claimed {
		return nil
	}
	if in.claim == nil {
		in.claim = clientInput.bodies.NewClaim(claimOwner{c})
	}
	in.claimed = want
	return in.claim.Grow(want)
}

func (c *conn) releaseClaim() {
	if c.intake.claimed > 0 {
		c.intake.claim.Release()
	}
	c.intake.claimed, c.intake.published = 0, false
}

// claimOwner is a connection as a budget.Owner.
type claimOwner struct{ c *conn }

func (o claimOwner) Progress() (received int64, reading bool) {
	return o.c.traffic.received.Load(), !o.c.flow.busy.Load()
}

func (o claimOwner) Evict() {
	o.c.b.log.Warn("closing a connection that has stalled in a large message while others wait for memory", slog.String("connection", o.c.name))
	forceClose([]*conn{o.c}, "stalled in a large message while other publishers wait for memory")
}

// claimedMemory is the amqp.Memory of a connection's codec.
type claimedMemory struct {
	*bodyMemory
	c *conn
}

// Spare refuses more than is claimed while memory is scarce, because the connection would hold it while it waits.
func (m claimedMemory) Spare(n int) []byte {
	if in := &m.c.intake; (n > in.claimed || in.published) && clientInput.scarce() {
		return nil
	}
	return m.bodyMemory.Spare(n)
}
