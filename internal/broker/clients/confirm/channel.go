package confirm

import (
	"slices"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/store"
)

// confirmRun is a run of publishes with the same outcome. It covers the tags after the previous run,
// up to and including upTo.
type confirmRun struct {
	upTo   uint64
	lsn    store.LSN // store position that must be durable first, or 0
	remote *List     // acks from other nodes that must arrive first, or nil
	nack   bool
}

// lateRun is an overtaken run, which starts at the tag from.
type lateRun struct {
	confirmRun
	from uint64
}

const (
	// OvertakeAfter is how long a run may wait for another node before later runs overtake it.
	OvertakeAfter = 200 * time.Millisecond
	// OvertakeCheck is the interval at which waiting runs are checked without an ack having arrived.
	OvertakeCheck = 50 * time.Millisecond
)

// Channel holds a channel's pending publisher confirms. They are sent in publish order, combined into
// runs, and each after the basic.return of its message (amqp-behaviour §5.2). The one exception to the
// order is a run that waits too long for another node: later runs overtake it.
//
// The lock of the connection's output guards all methods, and the fields that say nothing else.
type Channel struct {
	// The reader owns Selected, which means confirm mode, and Published, the tag of the last publish.
	Selected  bool
	Published uint64

	pending []confirmRun // upTo increases, and lsn never decreases
	Highest store.LSN    // the highest lsn of any run so far
	sent    uint64       // last tag confirmed, nacked or overtaken
	late    []lateRun    // overtaken runs, in order
	stalled map[any]bool // destinations that late waits for; see Acks.To
	Waits   bool         // its connection lists it as waiting
	nacked  []uint64     // tags that other nodes nacked, in order
	commit  bool         // tx.commit-ok waits for Highest; such a channel has no runs

	// Numbers of confirmed and nacked publishes, for statistics.
	Acked, Refused uint64
	// All publishes up to this tag have got an ack. It needs no lock.
	AckedUpTo atomic.Uint64

	// Hooks for publishers to streams, or nil.
	AfterNack func()                    // called once
	Counted   func(n uint64, nack bool) // called for each run
}

// Add records the outcome of the publishes up to tag upTo. A run waits for the store at least as long
// as the run before it.
func (c *Channel) Add(upTo uint64, lsn store.LSN, nack bool, remote *List) {
	c.Highest = max(c.Highest, lsn)
	if k := len(c.pending); k > 0 {
		last := &c.pending[k-1]
		lsn = max(lsn, last.lsn)
		if last.nack == nack && last.lsn == lsn && last.remote == remote {
			last.upTo = upTo
			return
		}
	}
	c.pending = append(c.pending, confirmRun{upTo: upTo, lsn: lsn, nack: nack, remote: remote})
}

// AddCommit records that tx.commit-ok is due once the store is durable up to lsn.
func (c *Channel) AddCommit(lsn store.LSN) { c.commit, c.Highest = true, lsn }

// ready reports whether the run's outcome may be sent.
func (r *confirmRun) ready(durable store.LSN) bool {
	r.remote = r.remote.Incomplete()
	return r.lsn <= durable && r.remote == nil
}

// Outstanding reports whether some publishes or a commit have no outcome yet.
func (c *Channel) Outstanding() bool { return len(c.pending)+len(c.late) > 0 || c.commit }

// Emit encodes the acks and nacks for channel ch that are ready once the store is durable up to
// durable, and appends them to b. Of the late runs it checks only the oldest.
func (c *Channel) Emit(b []byte, enc protocol.Encoder, ch uint16, durable store.LSN) []byte {
	if c.commit && c.Highest <= durable {
		c.commit = false
		return enc.AppendMethod(b, ch, &amqp.TxCommitOk{})
	}
	for len(c.late) > 0 && c.late[0].ready(durable) {
		b = c.appendRun(b, enc, ch, c.late[0], false)
		if c.late = c.late[1:]; len(c.late) == 0 {
			c.late, c.stalled = nil, nil
		}
	}
	n := 0
	for ; n < len(c.pending); n++ {
		run := &c.pending[n]
		more := n+1 < len(c.pending)
		if !run.ready(durable) {
			if !more || !c.overtake(run) {
				break
			}
			continue
		}
		if more && c.pending[n+1].nack == run.nack && c.pending[n+1].ready(durable) {
			continue
		}
		b = c.appendRun(b, enc, ch, lateRun{*run, c.sent + 1}, len(c.late) > 0)
		c.sent = run.upTo
	}
	c.pending = slices.Delete(c.pending, 0, n)
	return b
}

// overtake moves the first unanswered run to late if it has waited too long for a destination, or if an
// earlier run still waits for the same one.
func (c *Channel) overtake(run *confirmRun) bool {
	if run.remote == nil {
		return false // it only waits for the local disk, as the later runs do
	}
	if a := run.remote.Acks; !c.stalled[a.To] && !a.overdue() {
		return false
	}
	c.addLate(lateRun{*run, c.sent + 1})
	c.sent = run.upTo
	return true
}

// addLate appends a run that is not ready to late. A destination counts as stalled only while one of its
// runs is overdue, so the order returns when it recovers.
func (c *Channel) addLate(run lateRun) {
	c.late = append(c.late, run)
	if run.remote != nil && run.remote.Acks.overdue() {
		if c.stalled == nil {
			c.stalled = map[any]bool{}
		}
		c.stalled[run.remote.Acks.To] = true
	}
}

// EmitLate is Emit for all late runs, which complete in any order if they wait for several
// destinations.
func (c *Channel) EmitLate(b []byte, enc protocol.Encoder, ch uint16, durable store.LSN) []byte {
	all := c.late
	c.late = all[:0]
	clear(c.stalled)
	for _, run := range all {
		if run.ready(durable) {
			b = c.appendRun(b, enc, ch, run, len(c.late) > 0)
		} else {
			c.addLate(run)
		}
	}
	clear(all[len(c.late):])
	return b
}

// appendRun appends the outcome of a run, with a nack for each of its publishes that another node
// nacked. overtakes means that an earlier publish has no outcome yet.
func (c *Channel) appendRun(b []byte, enc protocol.Encoder, ch uint16, run lateRun, overtakes bool) []byte {
	report := func(upTo uint64, nack bool) {
		if upTo < run.from {
			return
		}
		if nack {
			c.Refused += upTo - run.from + 1
		} else {
			c.Acked += upTo - run.from + 1
		}
		if c.Refused == 0 && !overtakes {
			c.AckedUpTo.Store(upTo)
		}
		if c.Counted != nil {
			c.Counted(upTo-run.from+1, nack)
		}
		if nack && c.AfterNack != nil {
			c.AfterNack()
			c.AfterNack = nil
		}
		b = enc.AppendConfirm(b, ch, protocol.Confirm{First: run.from, Last: upTo, Nack: nack, Overtakes: overtakes})
		run.from = upTo + 1
	}
	first, _ := slices.BinarySearch(c.nacked, run.from)
	end := first
	for ; end < len(c.nacked) && c.nacked[end] <= run.upTo; end++ {
		report(c.nacked[end]-1, run.nack)
		for end+1 < len(c.nacked) && c.nacked[end+1] == c.nacked[end]+1 && c.nacked[end+1] <= run.upTo {
			end++ // one frame for all, because some clients scan their unconfirmed publishes for each
		}
		report(c.nacked[end], true)
	}
	if first == 0 {
		c.nacked = c.nacked[end:] // the usual case needs no copy
	} else {
		c.nacked = slices.Delete(c.nacked, first, end)
	}
	report(run.upTo, run.nack)
	return b
}

// Nack records that another node nacked a publish.
func (c *Channel) Nack(tag uint64) {
	if i, known := slices.BinarySearch(c.nacked, tag); !known {
		c.nacked = slices.Insert(c.nacked, i, tag)
	}
}

// NextLSN returns the store position that the next run in order waits for.
func (c *Channel) NextLSN() store.LSN {
	switch {
	case len(c.pending) > 0:
		return c.pending[0].lsn
	case len(c.late) > 0:
		return c.late[len(c.late)-1].lsn
	case c.commit:
		return c.Highest
	}
	return 0
}

// MayOvertake reports whether a run is late or may become so. Emit and EmitLate are then due every OvertakeCheck.
func (c *Channel) MayOvertake() bool {
	return len(c.late) > 0 || len(c.pending) > 1 && c.pending[0].remote != nil
}

// Awaited returns the acks that the next run in order waits for, or nil.
func (c *Channel) Awaited() *List {
	if len(c.pending) == 0 {
		return nil
	}
	return c.pending[0].remote
}

// Unconfirmed returns the number of publishes that were added and have no outcome yet.
func (c *Channel) Unconfirmed() int {
	if !c.Outstanding() {
		return 0
	}
	last := c.sent
	if k := len(c.pending); k > 0 {
		last = c.pending[k-1].upTo
	}
	return int(last - c.Acked - c.Refused)
}

// Drop forgets the publishes that have no outcome yet.
func (c *Channel) Drop() {
	c.pending, c.late, c.stalled, c.nacked, c.commit = nil, nil, nil, nil, false
}
