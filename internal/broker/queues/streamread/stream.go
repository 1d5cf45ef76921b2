package streamread

import (
	"sync"
	"sync/atomic"

	"amqpd/internal/stream"
)

// Replica is the engine's side of one stream.
type Replica interface {
	// Readable returns this node's log, or nil if readers should use another node's.
	Readable() *stream.Log
	// Led returns the log if this node leads the stream, and otherwise nil. It takes no lock.
	Led() *stream.Log
	// Forget drops the count of another node's readers.
	Forget(node string)
	// LogAttrs returns the attributes that name the stream in the log, followed by more.
	LogAttrs(more ...any) []any
}

// Stream holds this node's readers of one stream and, on its leader, the groups. Its mutex comes after a queue's
// and a consumer's in the lock order.
type Stream struct {
	set     *Set
	id      uint64 // of the queue
	replica Replica

	delivered, acked, redelivered atomic.Uint64 // by this node's readers, since the last report
	reportDue                     atomic.Bool   // a call of report is scheduled

	mu      sync.Mutex
	deleted bool                     // guarded by mu
	epoch   uint32                   // guarded by mu: that of the placement that leader is from
	leader  string                   // guarded by mu: node ID, or "" while there is none
	census  uint64                   // guarded by mu: see note.Census
	readers map[*Cursor]attachment   // guarded by mu
	members map[int64]*Member        // guarded by mu: this node's, by MemberID.Time
	offsets map[string]waitingOffset // guarded by mu: stored by clients and not yet sent
	groups  *groupLeader             // guarded by mu: nil unless this node leads the stream and has begun a census
}

// attachment is what a stream knows of a reader beyond its cursor.
type attachment struct {
	member *Member // nil outside a group
	owner  any
}

// NewStream returns the state of the stream with the given queue ID.
func (s *Set) NewStream(id uint64, replica Replica) *Stream {
	r := &Stream{set: s, id: id, replica: replica}
	r.epoch, r.leader = r.Placement()
	return r
}

// Attach lists a reader, and makes m, unless nil, join its group. It returns false if the stream is deleted.
func (r *Stream) Attach(k *Cursor, m *Member, owner any) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.deleted {
		return false
	}
	if r.readers == nil {
		r.readers, r.members = map[*Cursor]attachment{}, map[int64]*Member{}
	}
	r.readers[k] = attachment{m, owner}
	r.set.use(r)
	if m != nil {
		m.join()
	}
	r.reportLocked()
	return true
}

// Detach unlists a reader. Its member stays in the group until it leaves.
func (r *Stream) Detach(k *Cursor) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.readers, k)
	r.reportLocked()
}

// ReaderCount returns the number of this node's readers.
func (r *Stream) ReaderCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.readers)
}

// Owners returns the owners of this node's readers.
func (r *Stream) Owners() (list []any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.readers {
		list = append(list, a.owner)
	}
	return list
}

// End notes that the stream is deleted. Its readers stay listed until they detach.
func (r *Stream) End() {
	r.mu.Lock()
	r.deleted, r.groups, r.offsets = true, nil, nil
	r.mu.Unlock()
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	delete(r.set.inUse, r)
}

// CurrentEpoch returns the epoch of the leader that this node knows.
func (r *Stream) CurrentEpoch() uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.epoch
}

func (r *Stream) check() {
	local := r.replica.Readable()
	r.mu.Lock()
	defer r.mu.Unlock()
	for k, a := range r.readers {
		if k.local.Load() != local || a.member != nil && a.member.paused.Load() {
			k.watcher.Wake()
		}
	}
	r.assignAll()
}

// Placement returns the stream's epoch and leader. A single node is the leader in epoch 0.
func (r *Stream) Placement() (epoch uint32, leader string) {
	view := r.set.node.View()
	p, placed := view.Placement(r.id)
	if !placed {
		return 0, r.set.node.ID()
	}
	if n, led := view.NodeNumbered(p.Leader); led {
		leader = n.ID
	}
	return p.Epoch, leader
}

// placed reports this node's members and readers to the stream's leader, if that is a new one. REQUIRES
// definitions.
func (r *Stream) placed() {
	epoch, leader := r.Placement()
	r.mu.Lock()
	defer r.mu.Unlock()
	if epoch == r.epoch && leader == r.leader {
		return
	}
	r.epoch, r.leader, r.census, r.groups = epoch, leader, 0, nil
	r.joinAll()
	if len(r.readers)+len(r.offsets) > 0 {
		r.reportLocked()
	}
}

// InSync returns the IDs of the live nodes with in-sync replicas.
func (r *Stream) InSync() (nodes []string) {
	view := r.set.node.View()
	if p, placed := view.Placement(r.id); placed {
		for number := range p.InSync.All() {
			if n, known := view.NodeNumbered(number); known && n.Alive {
				nodes = append(nodes, n.ID)
			}
		}
	}
	return nodes
}
