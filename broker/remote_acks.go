package broker

import (
	"sync"
	"sync/atomic"
	"time"
)

// A message for a remote or replicated queue waits for acks from other nodes. A batch counts them
// separately for each destination, so that a node that is down delays only its own messages:
//
//	forwarder.take, awaitReplicas ─► batchMessage.remote ─► other nodes
//	confirmRun.ready, batch.awaitPeers ◄─ remoteAcks.end ◄──────┘
//
// For a client's publishes no goroutine waits: the last ack sends the confirms. Internal publishes and
// agents block in awaitAcks.

// remoteTimeout is how long messages wait for another node, or for replicas, before they are nacked.
const remoteTimeout = 30 * time.Second

// ackRange is a range of message numbers together with the waiter for their acks.
type ackRange struct {
	from, to uint64
	ch       *channel // channel to confirm on, or nil if the batch checks the result itself
	tag      uint64   // confirm tag of the first message, or its index in batch.msgs; the rest are consecutive
	acks     *remoteAcks
	retried  bool // internal messages, which their source keeps and retries after a nack
}

// remoteAcks counts the acks that one batch expects from one destination: another node, or the replicas
// of a local queue.
type remoteAcks struct {
	to      any           // the *forwarder or *localQueue; only compared
	since   time.Time     // start of the wait
	left    atomic.Int32  // ranges that are not acknowledged yet
	unknown atomic.Bool   // some messages were nacked because their outcome is unknown
	c       *conn         // connection whose confirms wait, or nil
	done    chan struct{} // closed by the last ack
	latest  *ackList      // result of the last call of prependTo, which only the batch makes

	mu      sync.Mutex
	refused map[uint64]bool // guarded by mu: nacked messages without a channel, by index in batch.msgs
}

// newRemoteAcks returns a counter that expects one ack from the destination to.
func newRemoteAcks(to any) *remoteAcks {
	a := &remoteAcks{to: to, since: time.Now(), done: make(chan struct{})}
	a.left.Store(1)
	return a
}

// end counts n ranges as acknowledged. The last one sends the waiting confirms.
func (a *remoteAcks) end(n int32) {
	if a.left.Add(-n) > 0 {
		return
	}
	close(a.done)
	if a.c != nil {
		a.c.confirmDurable(a.c.b.store.Durable())
	}
}

// complete reports whether all acks have arrived.
func (a *remoteAcks) complete() bool { return a.left.Load() == 0 }

// overdue reports whether the wait has lasted long enough for later confirms to overtake it.
func (a *remoteAcks) overdue() bool { return time.Since(a.since) >= overtakeAfter }

// ackList lists the counters that a message waits for. It is immutable, and nil is the empty list.
type ackList struct {
	acks *remoteAcks
	next *ackList
}

// prependTo returns rest with a in front. Consecutive messages with the same destinations get the same
// list, so their confirms form one run.
func (a *remoteAcks) prependTo(rest *ackList) *ackList {
	if a.latest == nil || a.latest.next != rest {
		a.latest = &ackList{acks: a, next: rest}
	}
	return a.latest
}

// incomplete returns the list from its first counter that still expects an ack, or nil.
func (l *ackList) incomplete() *ackList {
	for l != nil && l.acks.complete() {
		l = l.next
	}
	return l
}

// refused reports whether a destination nacked the message at index msg of its batch.
func (l *ackList) refused(msg int) bool {
	for ; l != nil; l = l.next {
		l.acks.mu.Lock()
		refused := l.acks.refused[uint64(msg)]
		l.acks.mu.Unlock()
		if refused {
			return true
		}
	}
	return false
}

// refuse records that the other node nacked the message with the given number.
func (w *ackRange) refuse(number uint64) {
	tag := w.tag + number - w.from
	if w.ch != nil {
		o := &w.ch.c.out
		o.Mu.Lock()
		w.ch.confirms.nack(tag)
		o.Mu.Unlock()
		return
	}
	w.acks.mu.Lock()
	if w.acks.refused == nil {
		w.acks.refused = map[uint64]bool{}
	}
	w.acks.refused[tag] = true
	w.acks.mu.Unlock()
}

// giveUp nacks all messages in the range, because their outcome is unknown.
func (w *ackRange) giveUp() {
	for n := w.from; n <= w.to; n++ {
		w.refuse(n)
	}
	w.acks.unknown.Store(true)
}

// awaitAcks waits for a to complete. It returns false on a timeout or if an outcome is unknown. It
// also gives up as soon as hopeless, which may be nil, returns true.
func (b *Broker) awaitAcks(a *remoteAcks, hopeless func() bool) bool {
	if a.complete() {
		return !a.unknown.Load()
	}
	late := time.NewTimer(remoteTimeout - time.Since(a.since))
	defer late.Stop()
	var look <-chan time.Time
	if hopeless != nil {
		tick := time.NewTicker(forwardPause)
		defer tick.Stop()
		look = tick.C
	}
	for hopeless == nil || !hopeless() {
		select {
		case <-a.done:
			return !a.unknown.Load()
		case <-look:
		case <-late.C:
			return false
		case <-b.node.Context().Done():
			return false
		}
	}
	return false
}

// leaderless reports whether no node leads the queue.
func (r *queueRef) leaderless() bool { return r.here() == nil && !r.home().led }

// minority reports whether the queue has too few replicas in sync to confirm a message.
func (r *queueRef) minority() bool {
	return r.replicated.Load() && r.vhost.b.state.View().Minority(r.id)
}

// awaitAll calls awaitAcks for each counter of l, and reports whether all outcomes are known.
func (b *Broker) awaitAll(l *ackList, hopeless func() bool) (known bool) {
	known = true
	for ; l != nil; l = l.next {
		known = b.awaitAcks(l.acks, hopeless) && known
	}
	return known
}

// awaitPeers waits for the acks of the batch's internal messages, and with all also for those of
// clients. It marks the messages that were nacked or not acknowledged.
func (t *batch) awaitPeers(all bool) {
	if t.b.cluster == nil {
		return
	}
	for i := range t.msgs {
		m := &t.msgs[i]
		if m.ch != nil && !all {
			continue
		}
		if m.waitsBriefly && !m.refused && !t.b.peers.lateAcks.await(m.remote) {
			if m.refused, m.inFlight = true, true; m.deadLetter != nil {
				m.deadLetter.leaveInFlight(t.flightOf(i))
			}
			continue
		}
		if m.remote != nil && !m.refused {
			var hopeless func() bool
			if m.ch == nil && m.remote.incomplete() != nil {
				hopeless = t.queueOf(int32(i)).minority // the source retries, and has other work meanwhile
			}
			known := t.b.awaitAll(m.remote, hopeless)
			m.refused = m.remote.incomplete() != nil || m.remote.refused(i)
			m.nodeDown = m.refused && !known
			m.redelivered = m.redelivered || m.nodeDown
		}
		if m.nodeDown && m.deadLetter != nil {
			m.deadLetter.missed(t.queueOf(int32(i)).id, m.redelivered)
		}
	}
	for i := range t.remote {
		l := &t.remote[i]
		if m := &t.msgs[l.msg]; m.deadLetter != nil && !m.refused {
			m.deadLetter.accepted(l.q.id)
		}
	}
}
