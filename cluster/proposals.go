package cluster

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// bundleSize is about how many bytes of proposals go into one entry of Raft's.
	bundleSize = 256 << 10
	// maxFlight is how many bundles are on their way at most. Proposals that come meanwhile go
	// into the next one, so the busier the disks are the more proposals share a sync.
	maxFlight = 4
	// retryPause is how long a proposer waits when it finds no leader.
	retryPause = 50 * time.Millisecond
)

// proposals are what this process wants applied. They are sent to the leader in bundles, and
// again to the next one if the connection breaks; each is over when this node applies it.
type proposals struct {
	node    string
	process uint64

	mu         sync.Mutex
	last       uint64      // serial that was given out last
	list       []*proposal // those that are not over, by serial
	registered bool        // until then only registrations are sent
	flight     []uint64    // last serial of each bundle that is on its way

	wake chan struct{} // holds an element when there may be something to send
}

// proposal is an item that is not over.
type proposal struct {
	item
	sending bool // it is on its way to the present leader
	sent    bool // to any
	over    chan outcome
}

// outcome is what became of a proposal.
type outcome struct {
	result any
	index  uint64 // of the entry
	err    error
}

func newProposals(node string, process uint64) *proposals {
	return &proposals{node: node, process: process, wake: make(chan struct{}, 1)}
}

// propose has an item applied and returns what became of it on this node.
func (p *proposals) propose(ctx context.Context, i item) outcome {
	if len(i.payload) > MaxEntry {
		return outcome{err: ErrTooLarge}
	}
	one := &proposal{item: i, over: make(chan outcome, 1)}
	p.mu.Lock()
	p.last++
	one.serial = p.last
	p.list = append(p.list, one)
	p.mu.Unlock()
	p.nudge()
	select {
	case o := <-one.over:
		return o
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if at, found := p.find(one.serial); found {
		p.list = slices.Delete(p.list, at, at+1)
	}
	select {
	case o := <-one.over: // at the last moment
		return o
	default:
	}
	if one.sent {
		return outcome{err: ErrUnknown}
	}
	return outcome{err: ErrNoLeader}
}

func (p *proposals) nudge() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// find returns where the proposal with serial is in the list. REQUIRES mu.
func (p *proposals) find(serial uint64) (int, bool) {
	return slices.BinarySearchFunc(p.list, serial, func(one *proposal, serial uint64) int { return cmp.Compare(one.serial, serial) })
}

// outcome is told what became of an item.
func (p *proposals) outcome(serial uint64, o outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.flight, serial); i >= 0 {
		p.flight = slices.Delete(p.flight, i, i+1)
		p.nudge()
	}
	at, found := p.find(serial)
	if !found || o.err == errTwice && p.list[at].kind != itemFence { // a fence may have nothing to do
		return
	}
	one := p.list[at]
	if o.err == errNotRegistered && one.kind == itemEntry { // it is sent again behind the registration
		one.sending = false
		p.registered = false
		return
	}
	p.list = slices.Delete(p.list, at, at+1)
	one.over <- o
}

// setRegistered says whether entries may be sent.
func (p *proposals) setRegistered(registered bool) {
	p.mu.Lock()
	p.registered = registered
	p.mu.Unlock()
	p.nudge()
}

// restored ends the proposals whose result was skipped, because a snapshot brought what they did. The
// others may have been skipped too, so they are sent again.
func (p *proposals) restored(done func(serial uint64) bool) {
	p.mu.Lock()
	p.list = slices.DeleteFunc(p.list, func(one *proposal) bool {
		if !done(one.serial) {
			return false
		}
		one.over <- outcome{err: ErrUnknown}
		return true
	})
	p.mu.Unlock()
	p.lost()
	p.nudge()
}

// next returns a bundle of what is not on its way; nil if there is nothing.
func (p *proposals) next() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.list) == 0 || len(p.flight) >= maxFlight {
		return nil
	}
	b, last := (&bundle{node: p.node, process: p.process, floor: p.list[0].serial}).appendHead(nil), uint64(0)
	head := len(b)
	for _, one := range p.list {
		if one.sending || one.kind == itemEntry && !p.registered {
			continue
		}
		if len(b) > head && len(b)+len(one.payload) > bundleSize {
			break
		}
		b = one.append(b)
		one.sending, one.sent, last = true, true, one.serial
	}
	if len(b) == head {
		return nil
	}
	p.flight = append(p.flight, last)
	return b
}

// bundle returns a bundle of one item that is sent once.
func (p *proposals) bundle(i item) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := bundle{node: p.node, process: p.process, floor: p.last + 1}
	if len(p.list) > 0 {
		b.floor = p.list[0].serial
	}
	return i.append(b.appendHead(nil))
}

// waiting reports whether there is something to send.
func (p *proposals) waiting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.list, func(one *proposal) bool { return !one.sending && (one.kind != itemEntry || p.registered) })
}

// lost says that what was on its way may not have arrived.
func (p *proposals) lost() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.flight = nil
	for _, one := range p.list {
		one.sending = false
	}
}

// run sends proposals to the log that open finds, until ctx ends.
func (p *proposals) run(ctx context.Context, open func(context.Context) (leaderLog, error)) {
	for ctx.Err() == nil {
		select {
		case <-p.wake:
		case <-ctx.Done():
			return
		}
		if !p.waiting() {
			continue
		}
		if to, err := open(ctx); err == nil {
			p.sendTo(ctx, to)
			to.close()
			p.lost()
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
		}
		p.nudge()
	}
}

// sendTo sends what there is until the connection breaks.
func (p *proposals) sendTo(ctx context.Context, to leaderLog) {
	for {
		for b := p.next(); b != nil; b = p.next() {
			if to.send(b) != nil {
				return
			}
		}
		select {
		case <-p.wake:
		case <-to.broken():
			return
		case <-ctx.Done():
			return
		}
	}
}
