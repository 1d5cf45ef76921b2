package store

// Puts collects messages that are appended to the log together. The zero value is empty.
type Puts struct{ list []pendingPut }

type pendingPut struct {
	a, b, c []byte
	pos     *Pos
	payload []byte // its place in the log
}

func (p *pendingPut) size() int { return len(p.a) + len(p.b) + len(p.c) }

// Add adds the message made of a, b and c, which it borrows until PutAll sets *pos.
func (ps *Puts) Add(pos *Pos, a, b, c []byte) {
	if len(a)+len(b)+len(c) > messageMax {
		panic("BUG: message longer than the log can hold")
	}
	ps.list = append(ps.list, pendingPut{}) // filled in place, because copying a fresh struct stalls the processor
	p := &ps.list[len(ps.list)-1]
	p.a, p.b, p.c, p.pos = a, b, c, pos
}

// PutAll is PutDurable for each message in ps, which it empties. It takes the log's lock once, and copies the messages
// after releasing it, as putLarge does.
func (s *Store) PutAll(ps *Puts) {
	if len(ps.list) == 0 {
		return
	}
	l := &s.log
	l.mu.Lock()
	held := 0 // references to l.seg, which are added together
	for i := range ps.list {
		p := &ps.list[i]
		if recordHeaderSize+p.size() > len(l.free) { // the segment may end here
			l.seg.retain(held)
			held = 0
		}
		var off uint32
		off, p.payload = l.reserve(kindMessage, p.size())
		*p.pos = makePos(l.seg.id, off)
		held++
	}
	l.seg.retain(held)
	l.showEnd()
	running := l.copies
	running.running.Add(1)
	l.mu.Unlock()
	for i := range ps.list {
		p := &ps.list[i]
		n := copy(p.payload, p.a)
		n += copy(p.payload[n:], p.b)
		copy(p.payload[n:], p.c)
	}
	running.done()
	clear(ps.list)
	ps.list = ps.list[:0]
}
