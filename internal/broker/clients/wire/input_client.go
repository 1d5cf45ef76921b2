package wire

import (
	"math"
	"net"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/internal/plumbing/block"
	"amqpd/internal/plumbing/budget"
	"amqpd/internal/protocol"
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

// allClients is process-wide, like the memory limit.
var allClients = &intakeBudget{bodies: budget.NewPool(func() int { return budget.Fit(math.MaxInt, bodiesShare) })}

// scarce reports whether either budget is used up. It is false if u is nil.
func (u *intakeBudget) scarce() bool {
	return u != nil && (u.bodies.Contended() || u.buffers.Load() > int64(budget.Fit(math.MaxInt, buffersShare)))
}

// Client is the connection of a ClientInput.
type Client interface {
	budget.Owner
	// AwaitDisk waits until the disk has what was published so far.
	AwaitDisk()
	// AwaitMemory waits until granted is closed. An error ends the connection.
	AwaitMemory(granted <-chan struct{}) error
}

// ClientInput is a client's input, with its part of the intakeBudget. Only the connection's reader uses it.
type ClientInput struct {
	Input
	bodies bodyMemory
	owner  Client

	claim      *budget.Claim // nil until it is needed
	claimed    int           // bytes
	buffer     int           // bytes counted in intakeBudget.buffers
	published  bool          // a message was completed since the claim last changed
	awaiting   bool          // the reader is in AwaitMemory
	releaseDue bool          // ReleaseClaim was called meanwhile
}

// Init prepares a zero value for reading from nc.
func (c *ClientInput) Init(nc net.Conn, owner Client) {
	c.Input, c.owner = NewInput(ReadSmall), owner
	c.budget = allClients
	c.lendWhileIdle(nc)
}

// Memory returns the memory for the bodies that the connection's codec assembles.
func (c *ClientInput) Memory() amqp.Memory { return claimedMemory{&c.bodies, c} }

// BlockOf returns the block of a large body that the codec has assembled, or nil.
func (c *ClientInput) BlockOf(body []byte) *block.Block { return BlockAmong(c.bodies, body) }

// NotePublish notes that a message is complete.
func (c *ClientInput) NotePublish() { c.published = true }

// HoldBuffer counts the read buffer, while its input is processed.
func (c *ClientInput) HoldBuffer() { c.countBuffer(len(c.buf)) }

// ReleaseBuffer undoes HoldBuffer.
func (c *ClientInput) ReleaseBuffer() { c.countBuffer(0) }

// countBuffer notes that the connection holds a read buffer of size bytes. What exceeds ReadLarge is claimed.
func (c *ClientInput) countBuffer(size int) {
	if size <= readScarce {
		size = 0
	}
	if change := min(size, ReadLarge) - c.buffer; change != 0 {
		c.buffer += change
		allClients.buffers.Add(int64(change))
	}
}

// PrepareRead drops the decoded input, and waits until the node has memory for more of an incomplete message.
// Each message queues anew, so publishers take turns. Input that is not budgeted never waits.
func (c *ClientInput) PrepareRead(p protocol.Progress, budgeted bool) error {
	rest := c.end - p.Used
	need := c.stepTowards(p.Need, rest)
	want := need + min(p.Expected, claimAhead*(p.Held+need))
	if p.Need == 0 { // the frame's size is not known, so its buffer doubles
		want += 2 * rest
	}
	if want < claimFrom || !budgeted {
		want = 0
	}
	if c.published && c.claimed > budget.Fit(math.MaxInt, bodiesShare) {
		c.owner.AwaitDisk() // two such messages may not fit, so the next waits until the disk has this one
	}
	if want == 0 || c.published {
		c.ReleaseClaim()
	}
	if granted := c.growClaim(want); granted != nil {
		c.Consume(p.Used, 0)
		c.HoldBuffer()
		p.Used = 0
		if err := c.awaitClaim(granted); err != nil {
			return err
		}
	}
	c.Consume(p.Used, need)
	if rest > 0 {
		c.HoldBuffer()
	} else {
		c.ReleaseBuffer()
	}
	return nil
}

// awaitClaim puts off a ReleaseClaim by a posted function, which would take the claim out of line without waking the reader.
func (c *ClientInput) awaitClaim(granted <-chan struct{}) error {
	c.awaiting, c.releaseDue = true, false
	err := c.owner.AwaitMemory(granted)
	c.awaiting = false
	if c.releaseDue {
		c.ReleaseClaim()
	}
	return err
}

func (c *ClientInput) growClaim(want int) (granted <-chan struct{}) {
	if want <= c.claimed {
		return nil
	}
	if c.claim == nil {
		c.claim = allClients.bodies.NewClaim(c.owner)
	}
	c.claimed = want
	return c.claim.Grow(want)
}

// ReleaseClaim returns the memory for an incomplete message to the budget.
func (c *ClientInput) ReleaseClaim() {
	if c.awaiting {
		c.releaseDue = true
		return
	}
	if c.claimed > 0 {
		c.claim.Release()
	}
	c.claimed, c.published = 0, false
}

// claimedMemory is the amqp.Memory of a connection's codec.
type claimedMemory struct {
	*bodyMemory
	c *ClientInput
}

// Spare refuses more than is claimed while memory is scarce, because the connection would hold it while it waits.
func (m claimedMemory) Spare(n int) []byte {
	if in := m.c; (n > in.claimed || in.published) && allClients.scarce() {
		return nil
	}
	return m.bodyMemory.Spare(n)
}
