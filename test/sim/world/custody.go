package world

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"
	"time"

	"amqpd/store"
)

// This file follows messages onto the disks and through the stores. A confirm or a removal that comes too early costs a
// message only if the power fails in that millisecond, so each is checked when it happens.

// disks is a set of nodes, with a bit for each index.
type disks uint8

func (d *disks) add(n *node) { *d |= 1 << n.index }
func (d *disks) count() int  { return bits.OnesCount8(uint8(*d)) }

// payload is a message as a store has it.
type payload struct {
	message  *message // nil if it is of no flow
	checksum uint32
}

// replicaID names a queue's replica in one process.
type replicaID struct {
	store  *store.Store
	number uint64
}

// entry is the place of a message in a replica.
type entry struct {
	payload
	replica replicaID
	node    *node
	process int
	seq     uint64
	end     store.LSN // of its record, or of the group that has it
	expires bool
	at      time.Duration // when it was logged; only for an entry of the bin
	settled store.LSN     // the end of the record that removes it, or 0
}

// sameStage reports whether two entries are in the same queue. A step to another queue changes the payload, except for
// that out of a delayed exchange, where the due time is an expiry.
func (e *entry) sameStage(other *entry) bool {
	return e.checksum == other.checksum && e.expires == other.expires
}

// mayBeDurable reports whether the entry's log is synced up to end. That is true after the end of the process, whose
// successor syncs what it finds.
func (e *entry) mayBeDurable(end store.LSN) bool {
	return e.node.process != e.process || end <= e.replica.store.Durable()
}

// caller returns the node of the calling process.
func (w *World) caller() *node { return w.processes[w.seams.Process()] }

// Synced is called with each write that becomes durable.
func (w *World) Synced(data []byte) { w.caller().synced(data) }

func (n *node) synced(data []byte) {
	for m := range n.w.labelled(data) {
		m.synced.add(n)
	}
	for _, d := range n.w.defining {
		if bytes.Contains(data, d.text) {
			d.synced.add(n)
		}
	}
}

// Stored is called when a store has a new message.
func (w *World) Stored(p store.Pos, data []byte) {
	found := payload{checksum: crc32.ChecksumIEEE(data)}
	for m := range w.labelled(data) {
		found.message = m
	}
	w.caller().payloads[p] = found
}

// Enqueued is called when a store has logged an entry.
func (w *World) Enqueued(s *store.Store, queue uint64, logged *store.Entry, end store.LSN) {
	n := w.caller()
	p := n.payloads[logged.Pos]
	if p.message == nil || p.message.traffic.kind == "stream" {
		return
	}
	e := &entry{payload: p, replica: replicaID{s, queue}, node: n, process: n.process, seq: logged.Seq, end: end, expires: logged.Expiry != 0}
	if queue == binQueue {
		w.binned(e)
		return
	}
	p.message.entries = append(p.message.entries, e)
	n.entries[queue] = append(n.entries[queue], e)
}

// Settled is called when a store has logged the removal of entries. Package audit checks what mirrors remove.
func (w *World) Settled(queue uint64, r store.Range, end store.LSN, byMirror bool) {
	n := w.caller()
	n.entries[queue] = slices.DeleteFunc(n.entries[queue], func(e *entry) bool {
		if e.seq < r.From || e.seq > r.To {
			return false
		}
		e.settled = end
		if !byMirror || e.message.removedInStop {
			e.message.traffic.checkRemoval(e, byMirror)
		}
		return true
	})
}

// checkRemoval checks that a leader removes a confirmed message only when it is processed, or safe in its next queue.
//
// A node whose stop runs out of time closes its replication links, and then no longer waits for its disk. Its removal follows
// the addition in its own log, which is safe as long as no mirror learns of the removal. So the mirrors are checked instead.
func (t *traffic) checkRemoval(removed *entry, byMirror bool) {
	w, m := t.w, removed.message
	if m.confirmed == 0 || m.arrived || m.mayBeLost || m.hasStaleCopy || t.temporary || t.forks || w.cameAfter(losesDisk, m.sent) {
		return
	}
	var safe disks
	lastMember := len(w.nodes) == 2 && w.round.has(leaves)
	oneLog := w.plan.alone() || lastMember || (t.leastDisks() == 1 && !t.toOneNode) // a crash keeps a prefix of it
	first := slices.IndexFunc(m.entries, removed.sameStage)
	for _, e := range m.entries[first:] {
		switch {
		case e.replica == removed.replica && e.settled == 0: // it was requeued under another number
			return
		case e.sameStage(removed):
		case t.atomic && e.process == removed.process && e.end != removed.settled:
			w.violate("a commit on a single node is atomic", "a crash could leave %v in two queues", m)
		case e.mayBeDurable(e.end), e.process == removed.process && oneLog:
			safe.add(e.node)
		case !byMirror && e.process == removed.process && e.process == e.node.stopping:
			safe.add(e.node)
			m.removedInStop = true
		}
	}
	if safe.count() < t.leastDisks() && (t.mayRemove == nil || !t.mayRemove(m)) {
		w.violate("a queue keeps a message until it is safe", "%v removes %v, which %d disks have in a later queue", removed.node, m, safe.count())
	}
}

// checkCommitted is called when the transaction that accepts m is committed. Its leader must have synced the removal.
func (t *traffic) checkCommitted(m *message) {
	w := t.w
	if len(m.entries) == 0 || !w.calmSince(m.sent) && (!w.plan.alone() || t.moves) {
		return
	}
	newest := m.newestEntry()
	gone := func(e *entry) bool { return e.seq == newest.seq && e.mayBeDurable(cmp.Or(e.settled, math.MaxInt64)) }
	if !slices.ContainsFunc(m.entries, gone) {
		w.violate("a committed acknowledgement is on disk", "not that of %v", m)
	}
}

// newestEntry returns the latest entry in the last queue that m has reached. A follower of an earlier queue may log its
// own entry later still.
func (m *message) newestEntry() (newest *entry) {
	for i, e := range m.entries {
		if slices.IndexFunc(m.entries, e.sameStage) == i || e.sameStage(newest) {
			newest = e
		}
	}
	return newest
}

// leastDisks returns the number of disks that must have a confirmed message.
func (t *traffic) leastDisks() int {
	if t.w.plan.alone() || t.oneDisk || t.unmirrored || t.name == forcedStream {
		return 1
	}
	if t.w.round.has(forcesBoot) || (len(t.w.nodes) == 2 && t.w.round.has(leaves)) { // the operator may leave one member
		return 1
	}
	return 2
}

// checkSynced is called when the broker has said or implied that m is safe.
func (t *traffic) checkSynced(m *message) {
	want := t.leastDisks()
	mayHaveLeft := m.arrived && t.kind != "stream" || t.mayRemove != nil // before the mirrors got it
	switch {
	case t.temporary, m.transient, m.mayBeLost:
		return
	case mayHaveLeft && !t.w.plan.alone() && !t.w.calmSince(m.sent): // and its leader may have failed since
		return
	case mayHaveLeft, t.delaysOnTwoNodes(), t.lostNamedNode():
		want = 1
	}
	if m.synced.count() < want {
		t.w.violate("a confirmed message is on disk", "%d of %d nodes have synced %v", m.synced.count(), want, m)
	}
}

// delaysOnTwoNodes reports whether the flow has a delayed exchange while one of three nodes is being replaced.
// Like any classic queue with two replicas, that needs only one of them, and the minimum rises only with the in-sync set.
func (t *traffic) delaysOnTwoNodes() bool {
	if len(t.w.nodes) != 3 || !t.w.round.has(leaves) || !t.w.round.has(procedure) {
		return false
	}
	v := t.w.definitions()
	for q := range v.AllQueues("/") {
		if q.DelaysFor != "" && q.DelaysFor == t.exchange {
			p, _ := v.Placement(q.ID)
			return p.Min == 1
		}
	}
	return false
}

// lostNamedNode reports whether the flow's policy names two nodes, of which the operator has removed one in this round.
// The queue then has one replica, so its minimum is 1. If the node returns, the minimum rises only with the in-sync set.
func (t *traffic) lostNamedNode() bool {
	if !t.w.round.has(leaves) {
		return false
	}
	for _, n := range t.w.nodes { // the leader may be the first to know
		if n.broker == nil {
			continue
		}
		v := n.broker.Definitions()
		q, exists := v.Queue("/", t.name)
		if !exists {
			continue
		}
		p, placed := v.Placement(q.ID)
		r := t.w.replicas[q.ID]
		if placed && p.Min == 1 && (namesOneMember(v, p) || r != nil && r.namedOne) {
			return true
		}
	}
	return false
}

// definition is a change of the definitions that a client waits for.
type definition struct {
	text   []byte
	synced disks
}

// durably makes a change that contains a new text, and checks that it is on disk when it is answered. A node that stops
// hands over its vote, so one disk may be a majority.
func (w *World) durably(text string, change func() error) error {
	began, want := w.now(), 1
	d := &definition{text: []byte(text)}
	w.defining = append(w.defining, d)
	err := change()
	if w.calmSince(began) && len(w.nodes) > 2 { // of two nodes, only one votes
		want = 2
	}
	if err == nil && d.synced.count() < want {
		w.violate("a confirmed definition is on disk", "%d of %d nodes have synced %s", d.synced.count(), want, text)
	}
	w.defining = slices.DeleteFunc(w.defining, func(other *definition) bool { return other == d })
	return err
}

// contentsAgree checks that a sequence number stands for the same message, with the same attributes, in all replicas.
func contentsAgree(w *World) error {
	type held struct {
		store.Entry
		payload
	}
	v := w.definitions()
	for p := range v.Placements() {
		all := map[uint64]held{}
		for _, n := range w.members(v, p.InSync) {
			if n.broker == nil {
				continue
			}
			for _, e := range w.seams.Entries(n.broker, p.Queue) {
				stored, known := n.payloads[e.Pos]
				if !known && !e.Note() {
					continue
				}
				m, isFiller := stored.message, e.Size == 0 && !e.Note()
				e.Pos, e.Flags, e.Deliveries = 0, 0, 0            // a requeue changes the last two only in the leader
				if isFiller || m != nil && !w.early(m, m.delay) { // so do a retry, which mirrors have as a note, and the end of a wait
					e.Due = 0
				}
				other, found := all[e.Seq]
				all[e.Seq] = held{e, stored}
				if found && other != all[e.Seq] {
					return fmt.Errorf("%v has %v as %+v, and another node as %+v", n, stored.message, all[e.Seq], other)
				}
			}
		}
	}
	return nil
}

// namesAgree checks that the replicas of a stream that end at the same record have the same producer sequences and
// stored offsets. Clients see only those of the leader.
func namesAgree(w *World) error {
	v := w.definitions()
	for p := range v.Placements() {
		byEnd := map[string]string{}
		for _, n := range w.members(v, p.InSync) {
			if n.broker == nil {
				continue
			}
			end, names := w.seams.Names(n.broker, p.Queue)
			byEnd[end] = cmp.Or(byEnd[end], names)
			if byEnd[end] != names {
				return fmt.Errorf("at %s, %v has %s, and another node %s", end, n, names, byEnd[end])
			}
		}
	}
	return nil
}
