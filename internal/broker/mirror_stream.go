package broker

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/stream"
	"amqpd/mirror"
	"amqpd/store"
)

// A stream's replica is a follower whose mirror.Copy has a stream.Log. The Log outlives changes of role, so
// the node's readers do not notice them. This file has what only such replicas need: whether to read them,
// and what to do about damage and loss.

// streamReplica is the part of a streamRef that describes this node's replica.
type streamReplica struct {
	number   atomic.Uint64 // in the store, of queueRef.log
	followed atomic.Int64  // when it was last seen to be in sync and connected, in unix ms
}

// followerGrace is how long, in milliseconds, readers stay with a replica that has lost its leader or has
// fallen out of sync. Both usually pass in less time than moving the readers takes.
const followerGrace = 10_000

// lossJump is the distance by which offsets jump after a loss.
const lossJump = 1 << 40

// newCopy returns the replica of r that has the given number in the store. A queue's is empty. REQUIRES
// definitions.
func (m *mirrors) newCopy(r *queueRef, number uint64) *mirror.Copy {
	c := &mirror.Copy{Queue: r.id, Number: number, Core: r.newCore(number)}
	if r.stream != nil {
		c.Stream = m.b.openLog(r, number)
		c.Incomplete = m.incomplete[number]
	}
	return c
}

// newStream implements mirror.Copies.NewStream.
func (m *mirrors) newStream(id, number uint64, head []byte) (mirror.StreamLog, error) {
	l, err := m.b.streams.set.Load().Create(number, head)
	if err != nil {
		return nil, err
	}
	if r := m.b.queueByID(id); r != nil {
		r.stream.replica.followed.Store(0)
		m.b.openLog(r, number)
		m.b.log.Info("a stream's replica starts again at the leader's oldest segment", r.stream.LogAttrs()...)
	}
	return l, nil
}

// closeLog sends a stream's readers to other nodes, because this one has no replica.
func (m *mirrors) closeLog(id uint64) {
	if r := m.b.queueByID(id); r != nil && r.stream != nil {
		r.log.Store(nil)
		r.stream.replica.followed.Store(0)
	}
}

// servesStream reports whether this node has a replica of a stream that is worth reading from.
func (b *Broker) servesStream(r *queueRef) bool {
	if b.cluster == nil {
		return r.here() != nil
	}
	if r.log.Load() == nil {
		return false
	}
	now, followed := b.clock(), &r.stream.replica.followed
	if now-followed.Load() < streamread.CheckInterval.Milliseconds() { // readers ask often
		return true
	}
	if r.here() != nil || b.mirrors.follows(r.id) {
		followed.Store(now)
	}
	return now-followed.Load() < followerGrace
}

// follows reports whether this node's replica of a stream is in sync and connected to its leader.
func (m *mirrors) follows(id uint64) bool {
	c := m.followerOf(id)
	self, known := m.b.state.View().Node(m.b.node.ID())
	if c == nil || !known || m.b.node.Isolated() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	receivers := m.receivers.Load()
	return c.copy != nil && c.at != nil && c.at.InSync.Has(self.Number) && c.copy.Joined() && receivers != nil && slices.Contains(*receivers, c.via)
}

// eachReplica calls f for each stream that has a replica on this node.
func (m *mirrors) eachReplica(f func(r *queueRef, number uint64)) {
	for d := range m.b.state.View().QueuesByID() {
		if r := m.b.queueByID(d.ID); r != nil && r.log.Load() != nil {
			f(r, r.stream.replica.number.Load())
		}
	}
}

// fetchRecord implements stream.Options.FetchRecord.
func (m *mirrors) fetchRecord(number, position uint64) (record []byte, err error) {
	m.eachReplica(func(r *queueRef, n uint64) {
		if n == number {
			record, err = r.fetch(position, store.ErrCorrupt)
		}
	})
	if errors.Is(err, errRepairUnavailable) {
		return nil, err
	}
	return record, nil
}

// lost implements stream.Options.Lost. If the node crashes before reportLosses, it registers as Lost next time.
// REQUIRES definitions, in a cluster.
func (m *mirrors) lost(number uint64) {
	if len(m.incomplete) == 0 {
		m.b.awaitDurable(m.b.store.WriteDefinitions([]store.Change{markDataLoss}))
	}
	m.incomplete[number] = true
}

// reportLosses takes the replicas that recovery has found incomplete out of their in-sync sets. Their leaders
// then replace them. One that was the last of its set stays, and its offsets jump.
func (m *mirrors) reportLosses() error {
	b, lost := m.b, map[uint64]uint64{} // store number by queue ID
	b.definitions.Lock()
	m.eachReplica(func(r *queueRef, number uint64) {
		if m.incomplete[number] {
			lost[r.id] = number
		}
	})
	b.definitions.Unlock()
	for some := range slices.Chunk(slices.Sorted(maps.Keys(lost)), peer.CommandsPerProposal) {
		c := meta.LoseReplicas{ID: b.node.ID(), Streams: some}
		if _, err := b.definitions.agreement.propose(proposal{who: nodeActor, command: c, internal: true}); err != nil {
			return err
		}
	}
	b.definitions.Lock()
	defer b.definitions.Unlock()
	for id, number := range lost {
		if r := b.queueByID(id); r != nil && r.here() != nil {
			delete(m.incomplete, number)
		}
	}
	return nil
}

// epochGap is how far a rescued stream's epoch is above the last in this node's replica. Another replica may have
// records of later epochs, which must not be taken for the new leader's.
const epochGap = 1 << 16

// rescueStream opens the replica of a stream that has no definition. It returns the command that defines it again,
// and its number of messages. Another replica may have had more, so the offsets jump.
func (m *mirrors) rescueStream(vhost string, id, number uint64) (c meta.RecoverStream, messages uint64) {
	b := m.b
	b.definitions.Lock()
	defer b.definitions.Unlock()
	c, messages = m.recoverStream(vhost, id, b.streams.set.Load().Log(number))
	c.Jumps++
	return c, messages
}

// recoverStream returns the command that defines a stream for l, whose offsets go on without a jump.
func (m *mirrors) recoverStream(vhost string, id uint64, l mirror.StreamLog) (c meta.RecoverStream, messages uint64) {
	s, epochs := l.Stats(), l.Epochs()
	if len(epochs) == 0 {
		epochs = []stream.Epoch{{}}
	}
	return meta.RecoverStream{
		Vhost: vhost, Home: m.b.node.ID(), ID: id,
		Epoch: uint32(min(epochs[len(epochs)-1].Epoch+epochGap, meta.MaxEpoch)), Jumps: uint32(s.EndOffset / lossJump),
	}, s.Messages + s.Pending
}

// jumpAfterLosses is reportLosses for a single node, which makes the offsets jump itself.
func (m *mirrors) jumpAfterLosses() {
	b, jumped := m.b, false
	all := b.peers.mayHaveLostData || b.store.Unclean() && b.initial.Sync != store.SyncAlways
	if !all && len(m.incomplete) == 0 {
		return
	}
	t := b.acquire()
	m.eachReplica(func(r *queueRef, number uint64) {
		if q := r.here(); all || m.incomplete[number] {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.write(t, func(w *stream.Writer) { w.SkipTo(q.led.log.Stats().EndOffset + lossJump) })
			t.perform(q)
			jumped = true
		}
	})
	b.release(t)
	if jumped {
		b.log.Warn("streams may have lost messages, so their offsets jump ahead: no offset will name two messages")
	}
	b.awaitDurable(b.store.WriteDefinitions([]store.Change{{Key: dataLossKey}}))
}
