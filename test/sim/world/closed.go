package world

import "time"

// closeAndReopen closes the cluster to clients, for longer than queues and sessions may be unused, and may restart a node
// meanwhile. The flows check that the absence of their clients costs no message.
func closeAndReopen(i incident) {
	w := i.w
	w.insist("PUT", "closed", object{"reason": "a rehearsal"})
	w.closedAt = w.now()
	w.report.Events["closed clusters"]++
	if i.random.IntN(2) == 0 {
		down((*node).stop)(i)
	}
	time.Sleep(sessionExpiry + 2*time.Second)
	w.closedAt = 0
	w.insist("DELETE", "closed", nil)
}

// checkOpen is called for each confirm. The confirm of an earlier message may still have been on the network when the
// operator got the answer.
func (w *World) checkOpen(m *message) {
	if w.closedAt != 0 && m.sent > w.closedAt {
		w.violate("a closed cluster confirms nothing", "%v", m)
	}
}
