package store

import "amqpd/internal/plumbing/block"

// A large message is received into a block. The store makes that block a chunk, by writing the message's head in
// front of the body. It copies the message as usual if the block is nil or cannot be claimed.

// AdoptTransient is like PutTransient, for a message whose body is in from. The caller keeps its reference to the
// block, and must not change the body.
func (s *Store) AdoptTransient(from *block.Block, a, b, c []byte) Pos {
	mem := s.memory.adopt(from, transientHead, a, b, c)
	if mem == nil {
		return s.PutTransient(a, b, c)
	}
	return s.transient.putAlone(mem, len(a)+len(b)+len(c))
}

// AdoptDurable is the same for PutDurable.
func (s *Store) AdoptDurable(from *block.Block, a, b, c []byte) Pos {
	mem := s.memory.adopt(from, recordHeaderSize, a, b, c)
	if mem == nil {
		return s.PutDurable(a, b, c)
	}
	return s.log.putAdopted(mem, len(a)+len(b)+len(c), 0)
}

// AdoptCopy is the same for PutCopy.
func (s *Store) AdoptCopy(from *block.Block, message []byte) Pos {
	mem := s.memory.adopt(from, recordHeaderSize, message, nil, nil)
	if mem == nil {
		return s.PutCopy(message)
	}
	return s.log.putAdopted(mem, len(message), uint32(len(message)))
}

// putAdopted makes mem the next chunk. It already has the n bytes of a message behind the room for a record's header.
// copied is as for putLarge.
func (l *appendLog) putAdopted(mem *buffer, n int, copied uint32) Pos {
	if n > messageMax {
		panic("BUG: message longer than the log can hold")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rollFor(recordHeaderSize + n)
	l.openChunk(mem)
	pos, _ := l.reserveLarge(n, copied)
	l.kickIfDue()
	return pos
}

// Block returns the block that holds the result of the last Read, or nil. A reference to the block keeps those bytes
// valid after the next Read or Done.
func (r *Reader) Block() *block.Block {
	if r.c == nil {
		return nil
	}
	return r.c.mem.block
}
