package main

import "math/bits"

// With -receipts, each node remembers the messages that its replica has accepted. A leader answers a
// resend of one of them without enqueuing it. It may also enqueue it (see serve), because any receipt may
// be forgotten.

// note gives d the receipts for a set of messages.
func (d *node) note(messages uint8) {
	if bounds.receipts {
		d.receipts |= messages
	}
}

// recognise confirms a resent message for which l has a receipt, once l's entries of that message are on
// every member.
func (s *state) recognise(l uint8, emit func(*state, step)) {
	d := &s.nodes[l]
	if bits.OnesCount8(s.view(l).inSync) < int(bounds.min) {
		return
	}
	ready := d.receipts &^ s.confirmed &^ s.settled
	if !without.resendWaits {
		ready &^= s.contents(d.live &^ below(d.sure))
	}
	for v := uint8(1); v <= s.published; v++ {
		if has(ready, v) {
			t := *s
			t.confirmed |= 1 << v
			emit(&t, step{recognise, l, v, 0})
		}
	}
}

// sendReceipts gives mirror f the receipt that goes with the leader's entry.
func (s *state) sendReceipts(l, f uint8, entry uint16) {
	switch d, m := &s.nodes[l], &s.nodes[f]; {
	case without.receiptsLast:
		m.note(d.receipts)
	case m.rebuilding == 0:
		m.note(d.receipts & s.contents(entry))
	}
}

// replaceReceipts gives mirror f exactly the leader's receipts, when it has exactly the leader's entries.
func (s *state) replaceReceipts(l, f uint8) {
	if !without.receiptsReplaced {
		s.nodes[f].receipts = 0
	}
	s.nodes[f].note(s.nodes[l].receipts)
}
