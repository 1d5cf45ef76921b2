package broker

import (
	"time"

	"amqpd/internal/broker/clients/confirm"
)

// A message for a remote or replicated queue waits for acks from other nodes. A batch counts them
// separately for each destination, so that a node that is down delays only its own messages:
//
//	forwarder.take, awaitReplicas ─► batchMessage.remote ─► other nodes
//	confirmRun.ready, batch.awaitPeers ◄─ confirm.Acks.End ◄──────┘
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
	acks     *confirm.Acks
	retried  bool // internal messages, which their source keeps and retries after a nack
	returns  returnPath
	producer *producerLife // nil unless they come from a channel with a named producer
}

// refuse records that the other node nacked the message with the given number.
func (w *ackRange) refuse(number uint64) {
	tag := w.tag + number - w.from
	if w.ch != nil {
		o := &w.ch.c.out
		o.Mu.Lock()
		w.ch.confirms.Nack(tag)
		o.Mu.Unlock()
		return
	}
	w.acks.Refuse(tag)
}

// giveUp nacks all messages in the range, because their outcome is unknown.
func (w *ackRange) giveUp() {
	for n := w.from; n <= w.to; n++ {
		w.refuse(n)
	}
	w.acks.Unknown.Store(true)
}

// awaitAcks waits for a to complete. It returns false on a timeout or if an outcome is unknown. It
// also gives up as soon as hopeless, which may be nil, returns true.
func (b *Broker) awaitAcks(a *confirm.Acks, hopeless func() bool) bool {
	if a.Complete() {
		return !a.Unknown.Load()
	}
	late := time.NewTimer(remoteTimeout - time.Since(a.Since))
	defer late.Stop()
	var look <-chan time.Time
	if hopeless != nil {
		tick := time.NewTicker(forwardPause)
		defer tick.Stop()
		look = tick.C
	}
	for hopeless == nil || !hopeless() {
		select {
		case <-a.Done:
			return !a.Unknown.Load()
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
func (b *Broker) awaitAll(l *confirm.List, hopeless func() bool) (known bool) {
	known = true
	for ; l != nil; l = l.Next {
		known = b.awaitAcks(l.Acks, hopeless) && known
	}
	return known
}

// pendingAcks returns the first counter that awaitPeers(true) would wait for, or nil.
func (t *batch) pendingAcks() *confirm.Acks {
	for i := range t.msgs {
		l := t.msgs[i].remote.Incomplete()
		if l != nil && !t.msgs[i].refused {
			return l.Acks
		}
	}
	return nil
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
		if m.waitsBriefly && !m.refused && !t.b.peers.lateAcks.Await(m.remote) {
			if m.refused, m.inFlight = true, true; m.deadLetter != nil {
				m.deadLetter.leaveInFlight(t.flightOf(i))
			}
			continue
		}
		if m.remote != nil && !m.refused {
			var hopeless func() bool
			if m.ch == nil && m.remote.Incomplete() != nil {
				hopeless = t.queueOf(int32(i)).minority // the source retries, and has other work meanwhile
			}
			known := t.b.awaitAll(m.remote, hopeless)
			m.refused = m.remote.Incomplete() != nil || m.remote.Refused(i)
			m.nodeDown = m.refused && !known
			m.redelivered = m.redelivered || m.nodeDown
		}
		if m.nodeDown && m.deadLetter != nil {
			m.deadLetter.missed(t.queueOf(int32(i)).id, m.redelivered)
		}
	}
	t.unrouteMissed(all)
	for i := range t.remote {
		l := &t.remote[i]
		if m := &t.msgs[l.msg]; m.deadLetter != nil && !m.refused && m.remote.Missed(int(l.msg)) == 0 {
			m.deadLetter.accepted(l.q.id)
		}
	}
}
