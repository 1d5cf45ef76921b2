package broker

import (
	"slices"

	"amqpd/store"
)

// A client's persistent messages wait for their turn on the way to this node's disk and to each other node, so that
// bulk publishers do not delay the confirms of the rest (package fair). What arrives from other nodes has had its
// turn there. Then they claim room on the disk (store/room.go).

const (
	entrySize = 64       // about what the log needs for a queue's entry and for record headers, in bytes
	batchNeed = 32 << 20 // bytes in the log at which a batch is full; a fan-out to streams multiplies its size
)

// claimFor returns the bytes that storing m for q adds to the log. Each stream has its own copy, with the properties
// in two forms. Queues share one, which only the first call counts.
func (m *batchMessage) claimFor(q *queueRef) int {
	size := len(m.env) + len(m.header) + len(m.body)
	switch {
	case q.stream != nil:
		return size + len(m.env) + len(m.header) + 2*entrySize
	case m.claimed || !q.persists(m) || m.source != 0 && !m.source.Transient():
		return 0
	}
	m.claimed = true
	return size
}

// durableSize returns about how many bytes m adds to a log.
func (m *batchMessage) durableSize() int {
	return oneIf(m.durable) * (len(m.env) + len(m.header) + len(m.body))
}

// admit waits for the batch's turn at the disk, and for room there. endAdmission must follow. No lock may be held.
func (t *batch) admit() {
	if t.bodiesStored {
		t.admitEntries()
		return
	}
	if t.owner != nil {
		t.owner.in.NotePublish()
		for i := 0; i < len(t.msgs) && len(t.touched) > 0; i++ {
			t.admitted += t.msgs[i].durableSize()
		}
	}
	if t.admitted > 0 {
		t.b.store.Admit(t.owner, t.admitted)
	}
	room, fits := t.claimRoom(t.need)
	t.room = room
	if !fits {
		t.keepWill()
		t.refuse()
	}
}

// refuse nacks the messages for local queues, and takes those queues out of the batch. Another node keeps the dead
// letters among them, as if this one were down.
func (t *batch) refuse() {
	for _, l := range t.links {
		m := &t.msgs[l.msg]
		m.routed, m.refused, m.nodeDown = true, true, t.receiver != nil
	}
	t.touched, t.links, t.index = emptied(t.touched), t.links[:0], nil
}

// endAdmission tells the store that the local queues have the batch.
func (t *batch) endAdmission() {
	t.room.Release()
	t.room = store.Claim{}
	t.endTurn()
}

// endTurn ends the batch's turn at the disk.
func (t *batch) endTurn() {
	if t.admitted > 0 {
		t.b.store.Appended(t.owner, t.admitted, slices.ContainsFunc(t.msgs, func(m batchMessage) bool { return m.logged }))
		t.admitted = 0
	}
}

// takeInTurn calls take when it is the batch's turn.
func (f *forwarder) takeInTurn(t *batch, grouped bool) {
	size, counted := 0, int32(-1)
	for _, l := range t.remote {
		if l.by == f && l.msg != counted {
			size, counted = size+t.msgs[l.msg].durableSize(), l.msg
		}
	}
	if t.owner == nil || size == 0 {
		f.take(t, grouped)
		return
	}
	if admitted := f.window.Admit(t.owner, size); admitted != nil {
		<-admitted
	}
	f.window.Sent(t.owner, size, f.take(t, grouped))
}
