package broker

import (
	"encoding/binary"
	"slices"
)

// unconfirmed is a mandatory message that is on its way to its only queue, and whose publisher hears no
// confirm of it. It is returned if the queue's node stays away.
type unconfirmed struct {
	number uint64
	ch     *channel
}

// giveBack returns the unconfirmed messages that the node has not answered, and the connections that
// are to be flushed. REQUIRES mu.
func (f *forwarder) giveBack() (to []*conn) {
	left := f.unconfirmed
	f.unconfirmed = nil
	for _, c := range f.chunks {
		for b := c.octets; len(b) > 0 && len(left) > 0; b = b[4+binary.BigEndian.Uint32(b):] {
			one := b[4 : 4+binary.BigEndian.Uint32(b)]
			number := binary.BigEndian.Uint64(one)
			for len(left) > 0 && left[0].number < number { // it went to another node
				left = left[1:]
			}
			if len(left) == 0 || left[0].number != number {
				continue
			}
			var m batchMessage
			m.take(one[forwardHead+8*int(binary.BigEndian.Uint16(one[9:])):])
			ch := left[0].ch
			o := &ch.c.out
			o.mu.Lock()
			if !o.closed && !ch.ended {
				ch.writeReturn(&m)
				if !slices.Contains(to, ch.c) {
					to = append(to, ch.c)
				}
			}
			o.mu.Unlock()
		}
	}
	return to
}

// forget leaves those to others that go to another node, which are in ascending order. REQUIRES mu.
func (f *forwarder) forget(left []leftover) {
	f.unconfirmed = slices.DeleteFunc(f.unconfirmed, func(u unconfirmed) bool {
		for len(left) > 0 && left[0].number < u.number {
			left = left[1:]
		}
		return len(left) > 0 && left[0].number == u.number
	})
}
