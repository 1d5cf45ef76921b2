package lww

// spareTombstones is how many tombstones a node keeps only because an absent member may have written their keys itself.
// It applies once to deletions of a value, and once to deletions that found none. Only tests change it.
var spareTombstones = 4096

// Absence identifies a period in which a node has exchanged no record with some members. The zero value is none.
type Absence struct {
	Members uint64 // hash of all members and of the absent ones
	Since   Mark   // the node's process, and the number of the sweep that began the period
}

// agreement is how far a present peer has confirmed this node's Absence.
type agreement uint8

const (
	notAgreed  agreement = iota
	roundBegun           // the peer misses the same members, and has begun a round since
	agreed               // that round has ended, so this node has every key that the peer may have given to them
)

// unseenKeys tells the keys that absent members may have from those that were created without them.
type unseenKeys struct {
	after  uint64              // the absent members may have the keys of the entries up to this sequence number
	kept   map[uint64]struct{} // by entry.hash: later entries whose tombstones wait for the absent members too
	blind  int                 // how many of kept are deletions that found no value
	stable stability           // among the present members
}

// noteExchange records that a record goes to a node, or that something has come from it. REQUIRES mu.
func (t *Table) noteExchange(id string) {
	if p := t.peers[id]; p == nil || p.absent {
		t.endAbsence()
	} else {
		p.silent = false
	}
}

// endAbsence counts all members as present. REQUIRES mu.
func (t *Table) endAbsence() {
	t.absence = Absence{}
	t.endAgreement()
	for _, p := range t.peers {
		p.silent, p.absent = false, false
	}
}

// endAgreement assumes that the absent members have every key of the table. REQUIRES mu.
func (t *Table) endAgreement() {
	t.unseen = nil
	for _, p := range t.peers {
		p.agreement = notAgreed
	}
}

// noteAbsence takes the Absence of a handled request. REQUIRES mu.
func (t *Table) noteAbsence(p *peer, r *Request) {
	if r.Absence != p.absence {
		p.absence = r.Absence
		t.endAgreement()
	}
	switch {
	case r.Absence.Members != t.absence.Members:
	case p.agreement == notAgreed && len(r.Sums) > 0:
		p.agreement = roundBegun
	case p.agreement == roundBegun && r.Covered.Next > 0:
		p.agreement = agreed
	}
}

// findAbsent counts the members as absent that have been silent since the last sweep. REQUIRES mu.
func (t *Table) findAbsent() {
	t.sweeps++
	if t.buried <= t.stable.upTo {
		t.endAbsence()
		return
	}
	var absent uint64
	for id, p := range t.peers {
		p.absent, p.silent = p.silent, true
		if p.absent {
			absent += hashOf(id)
		}
	}
	t.pulls++ // even an idle peer answers this
	t.wakeLinks()
	if members := mix(absent) + t.members; absent != 0 && members != t.absence.Members {
		t.absence = Absence{members, Mark{t.o.Process, t.sweeps}}
		t.endAgreement()
	}
}

// ageUnseen is age among the present members. It returns 0 unless those agree on who is absent. REQUIRES mu.
func (t *Table) ageUnseen() (old uint64) {
	if t.absence == (Absence{}) {
		return 0
	}
	echoed := t.seq
	for _, p := range t.peers {
		if p.absent {
			continue
		}
		if p.agreement != agreed {
			return 0
		}
		echoed = min(echoed, p.echoed)
	}
	if t.unseen == nil {
		t.unseen = &unseenKeys{after: t.seq, kept: map[uint64]struct{}{}}
	}
	return t.unseen.stable.advance(echoed)
}

// sweepUnseen drops the old tombstones of keys that no absent member has got, if there are many.
func (t *Table) sweepUnseen() {
	t.mu.Lock()
	t.findAbsent()
	old := t.ageUnseen()
	u := t.unseen
	if u == nil || min(old, t.buried) <= max(u.after, u.stable.swept) {
		t.mu.Unlock()
		return
	}
	u.stable.swept = old
	all := t.snapshot()
	t.mu.Unlock()
	eachUnseen := func(f func(scope string, e *entry)) {
		for scope, e := range all {
			if e.size > 0 || e.seq <= u.after || e.seq > old {
				continue
			}
			t.ifCurrent(scope, e, func() {
				if _, kept := u.kept[e.hash]; !kept && t.unseen == u {
					f(scope, e)
				}
			})
		}
	}
	count := 0
	eachUnseen(func(string, *entry) { count++ })
	if count > spareTombstones {
		eachUnseen(t.dropOld)
	}
}

// noteReplaced remembers a key that absent members may have, because its new entry does not show that. u may be nil.
func (u *unseenKeys) noteReplaced(old *entry) {
	if u != nil && old.seq <= u.after {
		u.kept[old.hash] = struct{}{}
	}
}

// noteBlindDeletion keeps the tombstone of a key without an entry. The client may have written the value on an absent
// member. u may be nil.
func (u *unseenKeys) noteBlindDeletion(k Key) {
	if u != nil && u.blind < spareTombstones {
		u.blind++
		u.kept[hashOf(k.Scope, k.Name)] = struct{}{}
	}
}
