package queue

import "math/bits"

// matches holds the entries of one level that pass a view's filter. It is not told when they are taken or
// removed, and finds that out from the ring.
type matches struct {
	level uint8
	sets  map[uint64]matchSet // by chunk number
	order heap                // of chunk numbers; it lists every chunk that has a ready match
	swept int                 // len(sets) after the last sweep
}

type matchSet struct {
	slots  uint64
	listed bool // in order
}

func (m *matches) has(seq uint64) bool { return m.sets[seq>>slotBits].slots>>(seq&slotMask)&1 != 0 }

func (m *matches) add(seq uint64) {
	s := m.sets[seq>>slotBits]
	s.slots |= 1 << (seq & slotMask)
	m.sets[seq>>slotBits] = s
}

func (m *matches) remove(seq uint64) {
	s := m.sets[seq>>slotBits]
	s.slots &^= 1 << (seq & slotMask)
	m.sets[seq>>slotBits] = s
}

// enlist reports whether chunk num has a match in set, and puts it in order if so.
func (m *matches) enlist(num, set uint64) bool {
	s := m.sets[num]
	if s.slots&set != 0 && !s.listed {
		m.sets[num] = matchSet{s.slots, true}
		m.order.push(num)
	}
	return s.slots&set != 0
}

// ready returns the ready matches of chunk num. A browser also sees those behind the head of their group.
func (m *matches) ready(r *ring, num uint64, browses bool) uint64 {
	i := r.seek(num)
	if i == len(r.dir) || r.dir[i].num != num {
		return 0
	}
	set := r.dir[i].ready
	if browses {
		set |= r.detailsAt(num).marks[markBlocked]
	}
	return set & m.sets[num].slots
}

// first returns the oldest ready match, or 0.
func (m *matches) first(r *ring, browses bool) uint64 {
	for ; len(m.order) > 0; m.order.pop() {
		num := m.order[0]
		if set := m.ready(r, num, browses); set != 0 {
			return num<<slotBits | lowest(set)
		}
		m.sets[num] = matchSet{slots: m.sets[num].slots}
	}
	return 0
}

// countedChunks limits the work of count, which a client can ask for with every message.
const countedChunks = 1024

// count returns a lower bound on the number of ready matches.
func (m *matches) count(r *ring, browses bool) (n int) {
	for _, num := range m.order[:min(len(m.order), countedChunks)] {
		n += bits.OnesCount64(m.ready(r, num, browses))
	}
	return n
}

// sweep forgets the entries that have left the queue, once the sets have doubled.
func (m *matches) sweep(q *Queue) {
	if len(m.sets) <= 2*m.swept+slimCap {
		return
	}
	kept := map[uint64]matchSet{}
	for num, s := range m.sets {
		if s.slots &= q.LiveAt(num); s.slots != 0 {
			kept[num] = s
		}
	}
	var order heap
	for _, num := range m.order {
		if kept[num].listed {
			order.push(num)
		}
	}
	m.sets, m.order, m.swept = kept, order, len(kept)
}
