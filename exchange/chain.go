package exchange

// chain is a doubly linked list of bindings in order of creation. Every binding is in two chains: its
// source's and its destination's.
type chain struct {
	side        side
	first, last *bound
	count       int
}

// side says whether a chain belongs to a source or a destination.
type side uint8

const (
	ofSource side = iota
	ofDestination
)

// neighbours links a binding to the previous and next ones in a chain.
type neighbours struct{ prev, next *bound }

func (c *chain) push(b *bound) {
	b.links[c.side].prev = c.last
	if c.last == nil {
		c.first = b
	} else {
		c.last.links[c.side].next = b
	}
	c.last = b
	c.count++
}

func (c *chain) remove(b *bound) {
	at := &b.links[c.side]
	if at.prev == nil {
		c.first = at.next
	} else {
		at.prev.links[c.side].next = at.next
	}
	if at.next == nil {
		c.last = at.prev
	} else {
		at.next.links[c.side].prev = at.prev
	}
	*at = neighbours{}
	c.count--
}

// list copies the chain into a slice that can be read without the lock.
func (c *chain) list() []*bound {
	list := make([]*bound, 0, c.count)
	for b := c.first; b != nil; b = b.links[c.side].next {
		list = append(list, b)
	}
	return list
}

// verify reports whether the chain's links, ends and count are consistent.
func (c *chain) verify() bool {
	var last *bound
	count := 0
	for b := c.first; b != nil; b = b.links[c.side].next {
		if b.links[c.side].prev != last {
			return false
		}
		last = b
		count++
	}
	return last == c.last && count == c.count
}
