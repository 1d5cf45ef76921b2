package broker

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A batch whose messages go to other nodes, or to queues with copies there, waits for answers:
//
//	answersOf ─► forwarder.take, awaitCopies ─► askOthers ─► the other nodes
//	confirmRun.certain, awaitOthers ◄─ remoteAcks.end ◄─────────────┘
//
// Clients wait for their confirms, without holding anybody up. The broker itself, and an agent, block in
// awaitAnswers.

// awaited is a stretch of numbers, and whom their answers concern.
type awaited struct {
	from, to uint64
	ch       *channel // whose confirms they are; nil: the batch looks at the answers itself
	tag      uint64   // of the first one's publish, or its index in batch.msgs; the others follow
	answers  *remoteAcks
}

// remoteAcks is what a batch waits for of other nodes.
type remoteAcks struct {
	left   atomic.Int32  // stretches that are not answered
	absent atomic.Bool   // some were refused because nobody was there to say
	c      *conn         // whose confirms wait; nil: nobody's
	done   chan struct{} // closed with the last answer

	mu      sync.Mutex
	refused map[uint64]bool // guarded by mu: by index in batch.msgs, where it is not a channel's
}

// end notes that n stretches are answered.
func (a *remoteAcks) end(n int32) {
	if a.left.Add(-n) > 0 {
		return
	}
	close(a.done)
	if a.c != nil {
		a.c.confirmDurable(a.c.b.store.Durable())
	}
}

// over tells whether everything is answered; nil: nothing was asked.
func (a *remoteAcks) over() bool { return a == nil || a.left.Load() == 0 }

// turned tells whether a message of the broker's own was refused.
func (a *remoteAcks) turned(msg uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.refused[msg]
}

// refuse notes that the other node has turned a message away.
func (w *awaited) refuse(number uint64) {
	tag := w.tag + number - w.from
	if w.ch != nil {
		o := &w.ch.c.out
		o.mu.Lock()
		w.ch.confirms.turn(tag)
		o.mu.Unlock()
		return
	}
	w.answers.mu.Lock()
	if w.answers.refused == nil {
		w.answers.refused = map[uint64]bool{}
	}
	w.answers.refused[tag] = true
	w.answers.mu.Unlock()
}

// giveUp refuses all messages of the stretch, because nobody can say what became of them.
func (w *awaited) giveUp() {
	for n := w.from; n <= w.to; n++ {
		w.refuse(n)
	}
	w.answers.absent.Store(true)
}

// newRemoteAcks waits for one stretch, which is the caller's to end.
func newRemoteAcks() *remoteAcks {
	a := &remoteAcks{done: make(chan struct{})}
	a.left.Store(1)
	return a
}

// answersOf gives what the batch's messages wait for of other nodes. The batch itself is among
// what is waited for until all have been asked, see askOthers.
func (t *batch) answersOf() *remoteAcks {
	if !t.asks {
		t.asked, t.asks = newRemoteAcks(), true
	}
	return t.asked
}

// askOthers gives the batch's messages for queues of other nodes to their forwarders. No more is
// asked of other nodes then. It is called without locks.
func (t *batch) askOthers(grouped bool) {
	if len(t.remote) > t.brought {
		t.forward(grouped)
	}
	if t.asks {
		t.asks = false
		t.asked.end(1)
	}
}

// awaitAnswers waits for other nodes; false: they did not answer in time, or never will. If queues are
// named, it does not wait for one that nobody leads any more.
func (b *Broker) awaitAnswers(a *remoteAcks, queues ...*queueRef) bool {
	select {
	case <-a.done:
		return !a.absent.Load()
	default:
	}
	late := time.NewTimer(forwardPatience)
	defer late.Stop()
	var look <-chan time.Time
	if len(queues) > 0 {
		tick := time.NewTicker(forwardPause)
		defer tick.Stop()
		look = tick.C
	}
	for {
		select {
		case <-a.done:
			return !a.absent.Load()
		case <-look:
			if slices.ContainsFunc(queues, func(q *queueRef) bool { return q.here() == nil && !q.home().led }) {
				return false
			}
		case <-late.C:
			return false
		case <-b.ending.Done():
			return false
		}
	}
}

// awaitOthers waits until other nodes have what the broker itself has published, with all also
// what clients have without a confirm, and notes what they refused or did not answer.
func (t *batch) awaitOthers(all bool) {
	if t.asked == nil {
		return
	}
	var waited *remoteAcks // messages share it, and its patience
	known := false
	for i := range t.msgs {
		m := &t.msgs[i]
		if m.remote == nil || m.ch != nil && !all {
			continue
		}
		if !m.refused {
			if m.remote != waited {
				waited, known = m.remote, t.b.awaitAnswers(m.remote)
			}
			m.refused = !m.remote.over() || m.remote.turned(uint64(i))
			m.absent = m.refused && !known
			m.again = m.again || m.absent
		}
		if m.absent && m.letter != nil {
			m.letter.misses(t.queueOf(int32(i)).id, m.again)
		}
	}
	for i := range t.remote {
		l := &t.remote[i]
		if m := &t.msgs[l.msg]; m.letter != nil && !m.refused {
			m.letter.took(l.q.id)
		}
	}
}
