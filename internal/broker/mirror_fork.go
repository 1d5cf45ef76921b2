package broker

import (
	"log/slog"
	"maps"
	"slices"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
	"amqpd/store"
)

// After cluster.ErrForked, this node's replicas may have confirmed messages that no other node knows of, under
// sequence numbers and queue IDs that the others have used again. So they cannot be compared with their leaders'. Each
// becomes a queue of its own, and the node fills new ones.

// forkedKey is a node-local definition that exists until that is done.
const forkedKey = "forked"

// noteFork implements cluster.Config.Forked.
func (m *mirrors) noteFork() {
	m.forked, m.b.peers.mayHaveLostData = true, true
	m.b.awaitDurable(m.b.store.WriteDefinitions([]store.Change{markDataLoss, {Key: forkedKey, Value: []byte{1}}}))
}

// setAsideForked runs after the node has registered as Lost, and before its queues start. A queue for which the node
// is still in sync has had no other leader, and keeps its messages.
func (m *mirrors) setAsideForked() error {
	if !m.forked {
		return nil
	}
	view, stored := m.b.state.View(), m.b.undefined(nil)
	for _, id := range slices.Sorted(maps.Keys(stored)) {
		handle := m.setAside
		if home, _, _ := view.HomeOf(id); home != nil && home.ID == m.b.node.ID() {
			handle = m.skipLostEpochs
		}
		if err := handle(id, stored[id]); err != nil {
			return err
		}
	}
	return nil
}

// skipLostEpochs raises a queue's epoch above those of its stored entries, so that no sequence number is used twice.
func (m *mirrors) skipLostEpochs(id, number uint64) error {
	var last uint64
	if streams := m.b.streams.set.Load(); streams.Has(number) {
		m.b.definitions.Lock()
		for _, e := range streams.Log(number).Epochs() {
			last = e.Epoch
		}
		m.b.definitions.Unlock()
	} else {
		last = mirror.EpochOf(m.b.store.RecoveredEach(number, func([]store.Entry) {}))
	}
	return m.raiseEpochs(map[uint64]uint64{id: last})
}

// skipRestoredEpochs is skipLostEpochs for all queues that a starting node leads. Their entries are ahead of their
// placements if the cluster has lost decisions, or if the node was in another cluster before.
func (m *mirrors) skipRestoredEpochs() error {
	used := map[uint64]uint64{}
	for d := range m.b.state.View().QueuesByID() {
		r := m.b.queueByID(d.ID)
		if r == nil {
			continue
		}
		q := r.here()
		if q != nil {
			used[d.ID] = mirror.EpochOf(q.inheritedBefore)
		}
	}
	return m.raiseEpochs(used)
}

// raiseEpochs starts new epochs until each queue that this node leads is past the epoch that used has for its ID.
func (m *mirrors) raiseEpochs(used map[uint64]uint64) error {
	ids := slices.Sorted(maps.Keys(used))
	for {
		view := m.b.state.View()
		var moves []meta.LeadMove
		for _, id := range ids {
			p, _ := view.Placement(id)
			home, led, _ := view.HomeOf(id)
			if !led || home.ID != m.b.node.ID() {
				continue
			}
			move := meta.LeadMove{Queue: id, Epoch: p.Epoch, Version: p.Version, To: p.Leader}
			for uint64(move.Epoch) <= used[id] && move.Epoch < meta.MaxEpoch && len(moves) < peer.CommandsPerProposal {
				moves = append(moves, move)
				move.Epoch++
				move.Version++
			}
		}
		if len(moves) == 0 {
			return nil
		}
		err := m.b.Apply(meta.MoveLead{Moves: moves})
		if err != nil {
			return err
		}
	}
}

// setAside gives the replica with a number in the store to a new queue, and leaves queue id without one.
func (m *mirrors) setAside(id, number uint64) error {
	b, vhost := m.b, m.b.initial.Default.Vhost // not that of queue id, which may be another tenant's by now
	for {
		next := b.state.View().LastID() + 1
		c, messages := m.rescue(vhost, next, number)
		if messages == 0 {
			m.lockAndRenumber(map[uint64]uint64{id: 0})
			return nil
		}
		if err := b.Apply(b.state.View().Recovery(vhost, b.node.ID(), c)); err != nil {
			return err
		}
		if q, exists := b.state.View().QueueByID(next); exists && q.Home == b.node.ID() { // or else a client's queue got the ID
			m.lockAndRenumber(map[uint64]uint64{id: 0, next: number})
			m.noteSetAside(id, q, messages)
			return m.skipLostEpochs(next, number) // a policy may give it replicas
		}
	}
}

// noteSetAside logs that the replica of queue id has become the queue to, and records that origin in the new queue. The
// messages are safe already, so a failure to record it stops nothing.
func (m *mirrors) noteSetAside(id uint64, to *meta.Queue, messages uint64) {
	origin := "unknown"
	if q, exists := m.b.state.View().QueueByID(id); exists && id != to.ID {
		origin = resource("queue", q.Vhost, q.Name)
		if err := m.b.Apply(meta.RecordOrigin(to, q)); err != nil {
			m.b.log.Warn("only this log has the origin of a recovered queue", slog.String("queue", to.Name), slog.Any("error", err))
		}
	}
	m.b.log.Warn("a replica may have messages that the cluster has lost: they are in a new queue, from which you can move them back",
		slog.String("vhost", to.Vhost), slog.String("queue", to.Name), slog.String("from", origin), slog.Uint64("messages", messages))
}

// rescue returns the command that defines a queue or stream for what is stored under number, and its number of messages.
func (m *mirrors) rescue(vhost string, id, number uint64) (c meta.Command, messages uint64) {
	if m.b.streams.set.Load().Has(number) {
		return m.rescueStream(vhost, id, number)
	}
	m.b.store.RecoveredEach(number, func(some []store.Entry) { messages += uint64(len(withoutNotes(some))) })
	return meta.RecoverQueues{Vhost: vhost, Home: m.b.node.ID(), IDs: []uint64{id}}, messages
}

func (m *mirrors) lockAndRenumber(numbers map[uint64]uint64) {
	m.b.definitions.Lock()
	defer m.b.definitions.Unlock()
	m.renumber(numbers)
}

// renumber sets the store numbers of queues, in one atomic change. REQUIRES definitions.
func (m *mirrors) renumber(numbers map[uint64]uint64) {
	var changes []store.Change
	for id, number := range numbers {
		m.known[id] = number
		changes = append(changes, mirror.NumberOf(id, number))
	}
	m.b.store.WriteDefinitions(changes)
}
