package replicas

// step names a transition, and the node or sequence number that it concerns.
type step struct {
	what string
	n    uint8
}

// stepper visits the successors of one state.
type stepper struct {
	model
	from  *state
	to    state
	visit func(*state, step)
}

func (x *stepper) do(what string, n uint8, change func(t *state)) {
	x.to = *x.from
	change(&x.to)
	x.visit(&x.to, step{what, n})
}

func (m model) next(s *state, visit func(*state, step)) {
	x := &stepper{model: m, from: s, visit: visit}
	for n := range s.members.all {
		x.operate(s, n)
		if s.leader != nobody && s.leader != n && s.up.has(n) {
			x.follow(s, n)
		}
	}
	if s.leader != nobody && s.inSync&^s.up == 0 {
		x.serve(s)
	}
	if s.outdated && (s.up == s.members || m.without == askAll) {
		x.compare(s)
	}
	if (m.restores || m.forks) && !s.wasRestored {
		x.rewind(s)
	}
}

// serve has the steps of clients.
func (x *stepper) serve(s *state) {
	if s.published.size() < 2 && s.nextSeq < entries {
		x.do("publish", s.nextSeq, (*state).publish)
	}
	for seq := range s.disks[s.leader].live.all {
		x.do("acknowledge", seq, func(t *state) {
			t.owed &^= t.message[seq]
			t.settle(seq)
		})
		if x.renumbers && s.nextSeq < entries {
			x.do("requeue", seq, func(t *state) {
				t.enqueue(t.message[seq])
				t.settle(seq)
			})
		}
	}
}

func (s *state) publish() {
	message := s.published + 1
	s.published |= message
	s.owed |= message
	s.enqueue(message)
}

func (s *state) enqueue(message set) {
	s.message[s.nextSeq] = message
	for n := range s.inSync.all {
		s.disks[n].add(s.nextSeq)
	}
	s.nextSeq++
}

func (r *replica) add(seq uint8) {
	r.live |= 1 << seq
	r.end = max(r.end, seq+1)
}

func (s *state) settle(seq uint8) {
	for n := range s.inSync.all {
		s.keepOnly(n, ^set(1<<seq))
	}
}

// follow has the steps between the leader and the mirror on n, as in mirror/part.go and mirror/insync.go.
func (x *stepper) follow(s *state, n uint8) {
	live := s.disks[s.leader].live
	lacks := live &^ s.disks[n].live
	switch {
	case s.inSync.has(n):
		x.do("hand over to", n, func(t *state) { t.leader = n })
		x.do("take out of sync", n, func(t *state) { t.inSync &^= 1 << n }) // it is slow or replaced
		return
	case !s.target.has(n) && (s.inSync.size() >= s.target.size() || x.without == addFirst):
		x.do("delete the replica of", n, func(t *state) { t.deleteReplica(n) })
		return
	case !s.target.has(n) && s.disks[n].end == 0: // it has no replica
		return
	case s.target.has(n) && s.disks[n].live == live:
		x.do("take in sync", n, func(t *state) { t.inSync |= 1 << n })
	}
	for seq := range (lacks & -lacks).all {
		x.do("send an entry to", n, func(t *state) { t.disks[n].add(seq) })
	}
	if lacks == 0 || !x.renumbers || s.inSync.size() > 1 || x.without == trimCovered {
		x.do("send the settlements to", n, func(t *state) { t.keepOnly(n, live) })
	}
}

func (s *state) deleteReplica(n uint8) {
	s.keepOnly(n, 0)
	s.disks[n].end = 0
}

// operate has what an operator or a crash does to node n.
func (x *stepper) operate(s *state, n uint8) {
	if s.up.has(n) {
		x.do("stop", n, func(t *state) { t.stop(n) })
	} else if !x.forks || !s.snapshot.taken || n != stale {
		x.do("start", n, func(t *state) { t.start(n, x.without) })
	}
	if s.members&^s.leaving == allNodes {
		x.do("move the replica off", n, func(t *state) { t.target = allNodes &^ (1 << n) })
	}
	if !x.leaves {
		return
	}
	x.do("leave or revive", n, func(t *state) {
		t.leaving ^= 1 << n
		t.aim(x.without)
	})
	if !s.up.has(n) && !s.inSync.has(n) {
		x.do("remove", n, func(t *state) {
			t.members &^= 1 << n
			t.leaving &^= 1 << n
			t.disks[n] = replica{}
			t.aim(x.without)
		})
	}
}

// aim chooses Target, as in internal/cluster/meta/replicas.go.
func (s *state) aim(without rule) {
	before := s.target
	fill := func(among set) {
		for _, preferred := range [...]set{among & before, among} {
			for n := range preferred.all {
				if s.target.size() < replicas {
					s.target |= 1 << n
				}
			}
		}
	}
	s.target = 0
	fill(s.members &^ s.leaving)
	if s.target == 0 { // all nodes are leaving
		s.target = before & s.members
	}
	if without != standIn {
		fill(s.leaving)
	}
}

// stop includes the fence.
func (s *state) stop(n uint8) {
	s.up &^= 1 << n
	if s.inSync&s.up != 0 {
		s.inSync &^= 1 << n
	}
	s.elect()
}

// start is the registration of internal/cluster/meta/node.go, followed by internal/broker/mirror_fork.go.
func (s *state) start(n uint8, without rule) {
	last := s.inSync == 1<<n
	if (s.old | s.forked).has(n) && !last && without != lostLeaves {
		s.inSync &^= 1 << n
	}
	if s.old.has(n) && last && s.target&^s.inSync != 0 && without != outdatedWaits {
		s.outdated = true
	}
	if s.forked.has(n) && !last && without != setAside {
		s.aside |= s.messagesOn(n)
		s.deleteReplica(n)
	}
	s.up |= 1 << n
	s.old &^= 1 << n
	s.forked &^= 1 << n
	s.elect()
}

func (s *state) elect() {
	able := s.inSync & s.up
	if s.outdated {
		able = 0
	}
	if able.has(s.leader) {
		return
	}
	s.leader = nobody
	for n := range able.all {
		s.leader = n
	}
}

// compare is internal/broker/peers/replicarepair/outdated.go.
func (x *stepper) compare(s *state) {
	best := uint8(restored)
	for n := range s.up.all {
		if s.disks[n].end > s.disks[best].end && x.without != furthestLeads {
			best = n
		}
	}
	x.do("promote", best, func(t *state) {
		t.inSync, t.outdated = 1<<best, false
		t.elect()
	})
}

// rewind takes the snapshot, or restores it while all nodes are down, so that none is fenced.
func (x *stepper) rewind(s *state) {
	if x.forks && s.up.has(stale) {
		return
	}
	if !s.snapshot.taken {
		x.do("take a snapshot of", restored, func(t *state) {
			t.snapshot = snapshot{taken: true, disk: t.disks[restored]}
			if x.forks {
				t.snapshot.placement = t.placement
			}
		})
		return
	}
	x.do("restore", restored, func(t *state) {
		if x.forks {
			t.placement, t.forked = t.snapshot.placement, allNodes&^(1<<restored|1<<stale)
		} else {
			t.old = 1 << restored
		}
		t.disks[restored] = t.snapshot.disk
		t.snapshot, t.wasRestored = snapshot{}, true
		t.up, t.leader = 0, nobody
	})
}
