package cluster

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// bundleSize is the approximate maximum size of a bundle in bytes.
	bundleSize = 256 << 10
	// maxInFlight is the maximum number of bundles in flight. Further proposals go into the next
	// bundle, so the busier the disks are, the more proposals share a sync.
	maxInFlight = 4
	// retryPause is how long a proposer waits when there is no leader.
	retryPause = 50 * time.Millisecond
)

// proposals tracks this process's pending proposals. They are sent to the leader in bundles, and
// resent if the connection breaks. A proposal completes when this node applies it.
type proposals struct {
	node    string
	process uint64

	mu         sync.Mutex
	last       uint64      // the last serial assigned
	list       []*proposal // pending proposals, in serial order
	registered bool        // while false, entries are held back until the registration is applied
	inFlight   []uint64    // last serial of each bundle in flight

	wake chan struct{} // signals that there may be something to send
}

// proposal is a pending item.
type proposal struct {
	item
	sending bool // in flight to the current leader
	sent    bool // sent to some leader at least once
	over    chan outcome
}

// outcome is the result of a proposal.
type outcome struct {
	result any
	index  uint64 // index of the Raft entry
	err    error
}

func newProposals(node string, process uint64) *proposals {
	return &proposals{node: node, process: process, wake: make(chan struct{}, 1)}
}

// propose submits an item and returns its outcome on this node.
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
	case o := <-one.over: // completed just as ctx ended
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

// find returns the index in list of the proposal with the given serial. The caller holds mu.
func (p *proposals) find(serial uint64) (int, bool) {
	return slices.BinarySearchFunc(p.list, serial, func(one *proposal, serial uint64) int { return cmp.Compare(one.serial, serial) })
}

// outcome records the result of an applied item.
func (p *proposals) outcome(serial uint64, o outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.inFlight, serial); i >= 0 {
		if len(p.inFlight) == maxInFlight { // otherwise no proposal waits for the place
			p.nudge()
		}
		p.inFlight = slices.Delete(p.inFlight, i, i+1)
	}
	at, found := p.find(serial)
	if !found || o.err == errTwice && p.list[at].kind != itemFence { // a fence may legitimately have no effect
		return
	}
	one := p.list[at]
	if o.err == errNotRegistered && one.kind == itemEntry { // resend it after the registration
		one.sending = false
		p.registered = false
		return
	}
	p.list = slices.Delete(p.list, at, at+1)
	one.over <- o
}

// setRegistered sets whether entries may be sent.
func (p *proposals) setRegistered(registered bool) {
	p.mu.Lock()
	p.registered = registered
	p.mu.Unlock()
	p.nudge()
}

// restored completes the proposals that a restored snapshot already includes, whose results are
// unknown. The others may have been skipped too, so they are resent.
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

// next returns a bundle of the proposals that are not in flight, or nil if there is nothing to send.
func (p *proposals) next() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.list) == 0 || len(p.inFlight) >= maxInFlight {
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
	p.inFlight = append(p.inFlight, last)
	return b
}

// bundle returns a bundle with a single item that is never resent.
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

// lost marks the proposals in flight for resending.
func (p *proposals) lost() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight = nil
	for _, one := range p.list {
		one.sending = false
	}
}

// run sends proposals to the log that open returns, until ctx ends. A notification of changes, which
// may mean a new leader, ends the pause between two attempts.
func (p *proposals) run(ctx context.Context, open func(context.Context) (leaderLog, error), changes *notifier) {
	for ctx.Err() == nil {
		select {
		case <-p.wake:
		case <-ctx.Done():
			return
		}
		if !p.waiting() {
			continue
		}
		changed := changes.next()
		if to, err := open(ctx); err == nil {
			p.sendTo(ctx, to)
			to.close()
			p.lost()
		}
		select {
		case <-time.After(retryPause):
		case <-changed:
		case <-ctx.Done():
		}
		p.nudge()
	}
}

// sendTo sends pending proposals until the connection breaks.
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
