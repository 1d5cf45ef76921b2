package broker

import "sync/atomic"

// sizeBounds holds the upper bounds of the buckets of MessageSizes, which are RabbitMQ's.
var sizeBounds = [...]int{100, 1e3, 1e4, 1e5, 1e6, 1e7, 5e7, 1e8}

// MessageSizes is a histogram of the bodies that clients have published to a node.
type MessageSizes struct {
	Counts [len(sizeBounds) + 1]uint64 // by bucket; the last one is unbounded
	Bytes  uint64                      // of all bodies
}

// Bound returns the largest size in bucket i, which must not be the last one.
func (*MessageSizes) Bound(i int) int { return sizeBounds[i] }

// note counts one body.
func (s *MessageSizes) note(size int) {
	i := 0
	for i < len(sizeBounds) && size > sizeBounds[i] {
		i++
	}
	s.Counts[i]++
	s.Bytes += uint64(size)
}

// sizeCounters accumulates the MessageSizes of all batches.
type sizeCounters struct {
	counts [len(sizeBounds) + 1]atomic.Uint64
	bytes  atomic.Uint64
}

// add adds the sizes of one batch, with one atomic operation for each bucket in use.
func (c *sizeCounters) add(s *MessageSizes) {
	for i, n := range &s.Counts {
		if n > 0 {
			c.counts[i].Add(n)
		}
	}
	if s.Bytes > 0 {
		c.bytes.Add(s.Bytes)
	}
}

func (c *sizeCounters) read() (s MessageSizes) {
	for i := range c.counts {
		s.Counts[i] = c.counts[i].Load()
	}
	s.Bytes = c.bytes.Load()
	return s
}
