// Package block has the memory that large messages share. A body is received into a block once. The store, the
// outputs of its consumers and the links to other nodes then each hold a reference to that block, and no copy.
//
//	| head room | body | rest |
//
// A body is immutable once a second holder has it. One holder may also claim the room around it, to make it part of
// a larger record (Block.Claim).
//
// The last Release recycles the block. A holder that never releases it, for example after an error, leaks nothing:
// the block is then left to the garbage collector, which also empties the pools.
package block
