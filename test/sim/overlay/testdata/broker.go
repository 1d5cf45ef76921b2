package broker

import (
	"errors"
	"maps"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

func (b *Broker) simPlaced(id uint64) { mirror.SimAuditor.Placed(b.state.View(), b.node.ID(), id) }

func (t *batch) simDelivers(q *localQueue, d *queue.Delivery) {
	if q.leader != nil {
		mirror.SimAuditor.Delivers(q.leader, d, &t.fx)
	}
}

func (b *Broker) simRecovers(id uint64) {
	mirror.SimAuditor.Recovers(b.state.View(), b.node.ID(), id, b.peers.mayHaveLostData)
}

func simPause(name string) { mirror.SimPause(name) }

// simPlaceAgain applies the placements again for which a change is about to be proposed, as Deleted may.
func (m *mirrors) simPlaceAgain(t *batch) {
	m.b.definitions.Lock()
	defer m.b.definitions.Unlock()
	for _, id := range slices.Sorted(maps.Keys(m.inSync)) {
		if r := m.b.queueByID(id); r != nil {
			m.b.relocate(t, r)
		}
	}
}

// simFollowAgain sends another Want on the same link, as the timer after a full disk may.
func (m *mirrors) simFollowAgain(id uint64) {
	if c := m.followers[id]; c != nil && c.via != nil {
		go m.followAgain(id, c.via)
	}
}

// SimCutOff reports whether the node has stopped waiting for a majority.
func (b *Broker) SimCutOff() bool { return b.node.CutOff() }

// SimReplica returns the sequence numbers in this node's replica of a queue, as the words of a bitmap, and the end
// of its log if it is a stream. It does without the queue's lock, which a frozen goroutine may hold.
func (b *Broker) SimReplica(id uint64) (live map[uint64]uint64, end uint64) {
	r := b.queueByID(id)
	if r == nil {
		return nil, 0
	}
	if l := r.log.Load(); l != nil {
		return nil, l.End()
	}
	if core := b.simCore(r); core != nil {
		return maps.Collect(core.Live(0)), 0
	}
	return nil, 0
}

// SimEntries returns the entries of this node's replica of a queue, likewise.
func (b *Broker) SimEntries(id uint64) (entries []store.Entry) {
	live, _ := b.SimReplica(id)
	for word, set := range live {
		entries = b.simCore(b.queueByID(id)).AppendEntries(entries, word, set)
	}
	return entries
}

// SimNames is that of this node's replica of a stream. It returns nothing for another queue.
func (b *Broker) SimNames(id uint64) (end, names string) {
	r := b.queueByID(id)
	if r == nil || r.log.Load() == nil {
		return "", ""
	}
	return r.log.Load().SimNames()
}

func (b *Broker) simCore(r *queueRef) *queue.Queue {
	if q := r.here(); q != nil {
		return q.core
	}
	if f := b.mirrors.followers[r.id]; f != nil && f.copy != nil {
		return f.copy.Core
	}
	return nil
}

// SimVotes reports whether the node has a vote.
func (b *Broker) SimVotes() bool {
	return slices.ContainsFunc(b.cluster.Members(), func(m cluster.Member) bool { return m.Self && m.Voter })
}

// SimRequests is told about the requests that remove something, with the address of their client.
var SimRequests interface {
	Relays(client string)
	Removes(client, what string, id uint64)
	Purges(client, queue string)
}

func (rc *relayChannel) simRelays(m protocol.Method) {
	switch m.(type) {
	case *amqp.QueuePurge, *amqp.QueueDelete:
		SimRequests.Relays(rc.ch.c.who.Peer)
	}
}

func (t *batch) simDeletes(id uint64) {
	if q, exists := t.b.state.View().QueueByID(id); exists && !q.AutoDelete && !q.Exclusive {
		SimRequests.Removes(t.who.Peer, "the queue "+q.Name, id)
	}
}

func (t *batch) simProposes(command meta.Command) {
	for _, c := range defs.Flatten(command, nil) {
		switch c := c.(type) {
		case meta.DeleteQueue:
			t.simDeletes(c.ID)
		case meta.EndQueues:
			for _, end := range c.Ends {
				t.simDeletes(end.Queue)
			}
		case meta.Unbind:
			SimRequests.Removes(t.who.Peer, "a binding", 0)
		case meta.PutPolicy, meta.DeletePolicy:
			SimRequests.Removes(t.who.Peer, "a policy", 0)
		}
	}
}

// SimReferences checks the bin's own counts, and the references of the store.
func (b *Broker) SimReferences() error {
	return errors.Join(b.bin.Verify(), b.store.SimCheckReferences(b.simWaitingLetters()))
}

// simWaitingLetters returns the dead letters and due messages that wait for a retry. Each has a reference besides that of its entry.
func (b *Broker) simWaitingLetters() (positions []store.Pos) {
	for _, v := range b.allVhosts() {
		var queues []*localQueue
		for _, r := range v.queues {
			if q := r.here(); q != nil {
				queues = append(queues, q)
			}
		}
		for _, d := range v.delayed {
			queues = append(queues, d.local()...)
		}
		seen := map[[2]uint64]bool{} // a letter may be on several lists
		for _, q := range queues {
			for _, x := range q.letters.retries {
				for _, l := range x.list {
					if key := [2]uint64{q.id, l.Seq}; !seen[key] {
						seen[key], positions = true, append(positions, l.Pos)
					}
				}
			}
		}
	}
	return positions
}

// SimNotKept is BinStats().NotKept without the bin's lock.
func (b *Broker) SimNotKept() uint64 { return b.bin.NotKept() }
