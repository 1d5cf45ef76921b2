package wire

import (
	"slices"

	"amqpd/internal/plumbing/block"
)

// BlockAmong returns the block that holds body, or nil.
func BlockAmong(blocks []*block.Block, body []byte) *block.Block {
	for _, b := range blocks {
		if b.Contains(body) {
			return b
		}
	}
	return nil
}

// bodyMemory is the amqp.Memory of a connection's codec. It supplies blocks for large bodies, and lists them until they
// are put back.
type bodyMemory []*block.Block

func (m *bodyMemory) Get(n int) []byte {
	if n < block.Large {
		return Buffers.Get(n)
	}
	return m.list(block.ForBody(n))
}

func (m *bodyMemory) Spare(n int) []byte {
	if n < block.Large {
		return Buffers.Spare(n)
	}
	return m.list(block.SpareForBody(n))
}

func (m *bodyMemory) list(b *block.Block, body []byte) []byte {
	if b != nil {
		*m = append(*m, b)
	}
	return body
}

func (m *bodyMemory) Put(body []byte) {
	b := BlockAmong(*m, body)
	if b == nil {
		Buffers.Put(body)
		return
	}
	*m = slices.DeleteFunc(*m, func(listed *block.Block) bool { return listed == b })
	b.Release()
}

// PeerInput is a Input for input from another node, where a whole message is one frame. It reads a frame that
// exceeds ReadLarge into a block of its own.
type PeerInput struct {
	Input
	block *block.Block // holds buf during such a frame; otherwise nil
	usual []byte       // buf at other times
}

// NewPeerInput returns a buffer that begins with size bytes.
func NewPeerInput(size int) PeerInput { return PeerInput{Input: NewInput(size)} }

// Block returns the block that holds the input, or nil.
func (r *PeerInput) Block() *block.Block { return r.block }

// Consume is Input.Consume.
func (r *PeerInput) Consume(used, need int) {
	old, rest := r.block, r.buf[used:r.end]
	switch {
	case old == nil && need <= ReadLarge:
		r.Input.Consume(used, need)
		return
	case old == nil:
		r.usual = r.buf
	case used == 0 && need <= len(r.buf) && len(rest) < len(r.buf):
		return
	}
	if need = max(need, len(rest)); need > ReadLarge {
		r.block = block.Get(need + ReadSmall) // the start of the following frame shows where that belongs
		r.buf = r.block.Bytes()[:need+ReadSmall]
	} else if r.block, r.buf = nil, r.usual; len(r.buf) <= need {
		r.buf = make([]byte, need+ReadSmall)
	}
	r.end = copy(r.buf, rest)
	old.Release()
}
