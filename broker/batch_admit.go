package broker

import "slices"

// A client's persistent messages wait for their turn on the way to this node's disk and to each other node, so that
// bulk publishers do not delay the confirms of the rest (package fair). What arrives from other nodes has had its
// turn there.

// durableSize returns about how many bytes m adds to a log.
func (m *batchMessage) durableSize() int {
	return oneIf(m.durable) * (len(m.env) + len(m.header) + len(m.body))
}

// admit waits for the batch's turn at the disk. endAdmission must follow. No lock may be held.
func (t *batch) admit() {
	if t.owner == nil || len(t.touched) == 0 {
		return
	}
	for i := range t.msgs {
		t.admitted += t.msgs[i].durableSize()
	}
	if t.admitted > 0 {
		t.b.store.Admit(t.owner, t.admitted)
	}
}

// endAdmission tells the store that the local queues have the batch.
func (t *batch) endAdmission() {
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
