package main

// An ordinary fence comes after the node's lease has expired. A node whose port refuses connections is
// fenced without that wait. If a firewall caused the refusal, the node is still running, and trusts its
// lease although it has been deposed.

// refusal emits the steps of a false refusal of n: the fence, and later the end of n's lease.
func (s *state) refusal(n uint8, emit func(*state, step)) {
	if t := *s; s.nodes[n].refused != 0 {
		t.nodes[n].refused = 0
		emit(&t, step{lapse, n, 0, 0})
	}
	if t := *s; s.now().leader == n && s.leased(n) && t.spend(refusals) {
		t.nodes[n].refused = 1
		t.fence(n, refusedFence, emit)
	}
}

// leased reports whether n believes that it is the leader and that its lease is valid.
func (s *state) leased(n uint8) bool {
	return s.leads(n) && (s.now().epoch == s.view(n).epoch || s.nodes[n].refused != 0)
}

// owners counts the nodes that may do work that only one node may do at a time.
func (s *state) owners() (count int) {
	for n := range uint8(nodes) {
		waits := false
		for m := range uint8(nodes) {
			waits = waits || m != n && s.nodes[m].refused != 0 && s.view(m).epoch < s.view(n).epoch
		}
		if s.leased(n) && (!waits || without.leaseAwaited) {
			count++
		}
	}
	return count
}
