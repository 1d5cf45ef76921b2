package broker

import (
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/plumbing/block"
)

// A large body is not copied from where it was received. Whoever needs it beyond the batch takes a reference to its
// block:
//
//	socket ─► block ─┬─► store, as a chunk ─► outputs, replication links
//	                 ├─► outputs, by pass-through
//	                 └─► forwarder
//
// Messages do not carry their block. The batch finds it by the body's address, so a body that was copied or edited on
// the way simply has none.

// blockOf returns the block that holds a large body, or nil.
func (t *batch) blockOf(body []byte) *block.Block {
	if len(body) < block.Large {
		return nil
	}
	if b := t.reader.Block(); b.Contains(body) {
		return b
	}
	return wire.BlockAmong(t.blocks, body)
}

// borrow gives the batch a reference to a block, which may be nil, until its messages are dropped.
func (t *batch) borrow(b *block.Block) {
	if b != nil {
		b.Retain(1)
		t.blocks = append(t.blocks, b)
	}
}

func (t *batch) releaseBlocks() {
	for _, b := range t.blocks {
		b.Release()
	}
	t.blocks = emptied(t.blocks)
}
