package peer

import (
	"hash/crc32"
	"math"
	"sync/atomic"

	"amqpd/internal/cluster/meta"
)

// DeclaredAt remembers the Raft index at which each queue and exchange was last defined. A declare that
// changes nothing must wait until all nodes have that entry, but not for later ones: while a node is
// frozen, any other client's change would hold it up.
type DeclaredAt struct {
	// byName is indexed by a hash of the name. A collision only causes a wait that was not needed.
	byName [1024]atomic.Uint64
	// all applies to every name. It is math.MaxUint64 from a snapshot, whose index is not known, to the
	// next entry.
	all atomic.Uint64
}

func (d *DeclaredAt) of(name string) *atomic.Uint64 {
	return &d.byName[crc32.ChecksumIEEE([]byte(name))%uint32(len(d.byName))]
}

// Note records an entry's result, before clients can see it. Calls must not overlap.
func (d *DeclaredAt) Note(index uint64, r *meta.Result) {
	if d.all.Load() == math.MaxUint64 {
		d.all.Store(index)
	}
	for _, x := range r.Added.Exchanges {
		d.of(x.Name).Store(index)
	}
	for _, q := range r.Added.Queues {
		d.of(q.Name).Store(index)
	}
	for _, b := range r.Added.Bindings {
		d.of(BindingName(b)).Store(index)
	}
	for _, q := range r.Redefined {
		d.of(q.Name).Store(index)
	}
}

// BindingName returns the name under which DeclaredAt knows a binding.
func BindingName(b *meta.Binding) string { return b.Source + "\n" + b.Destination + "\n" + b.Key }

// Spreading reports whether a reply that only says that the named queue, exchange or binding exists needs AwaitPeers.
func (n *Node) Spreading(d *DeclaredAt, name string) bool {
	return n.cluster != nil && max(d.all.Load(), d.of(name).Load()) > n.cluster.AppliedEverywhere()
}

// NoteSnapshot records that a snapshot has replaced the definitions.
func (d *DeclaredAt) NoteSnapshot() { d.all.Store(math.MaxUint64) }
