package streamread

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/tick"
)

// Host is what a Set needs of the broker.
type Host interface {
	// Find returns the stream with the given queue ID, or nil.
	Find(id uint64) *Stream
	// Appended returns the number of bytes that this node has appended to all streams.
	Appended() uint64
	// Batch returns a batch for one list of notes.
	Batch() Batch
}

// Batch changes the streams that this node leads, given their queue IDs.
type Batch interface {
	// StoreOffset appends an offset if valid, which it calls under the queue's lock, returns true. led is false if
	// this node does not lead the stream.
	StoreOffset(id uint64, name string, offset uint64, valid func() bool) (led bool)
	// AddUsage adds a node's report to the stream's counts.
	AddUsage(id uint64, node string, u *Usage)
	End()
}

// Set holds the node's state for the readers of all streams.
type Set struct {
	node      *peer.Node
	host      Host
	addresses streamAddresses
	appends   appendMeter
	mail      mail
	readers   sync.WaitGroup       // one count for each pump, until it has ended
	joined    atomic.Int64         // the latest stream.MemberID.Time
	fencedAt  atomic.Int64         // when this node last learned of a fence, in unix ms
	nodes     map[string]nodeState // by ID, as of the last change; guarded by the lock of the definitions

	mu    sync.Mutex
	inUse map[*Stream]struct{} // guarded by mu: those that have had readers or groups
}

// nodeState is what groups need to know of a node.
type nodeState struct {
	process uint64
	alive   bool
}

// New returns a set without streams.
func New(node *peer.Node, host Host) *Set {
	s := &Set{node: node, host: host, inUse: map[*Stream]struct{}{}, nodes: map[string]nodeState{}}
	s.mail.set = s
	return s
}

// Serve offers the set's services to the other nodes.
func (s *Set) Serve() {
	s.node.HandleShared(serviceChunks, s.serveChunks)
	peer.Answer(s.node, serviceNotes, notesTimeout, s.takeNotes)
	peer.Answer(s.node, serviceStreamAddress, streamAddressTimeout, s.ownAddresses)
}

// Follow applies a change of definitions. restored means that it came from a snapshot, which may hide a fence.
// REQUIRES definitions.
func (s *Set) Follow(result *meta.Result, restored bool) {
	for _, p := range result.Placed {
		if r := s.host.Find(p.Queue); r != nil {
			r.placed()
		}
	}
	if !s.node.Single() && (restored || len(result.Nodes) > 0) {
		s.FollowNodes(restored)
	}
}

// AwaitNotes waits until a node has handled what was sent to it so far, or is down.
func (s *Set) AwaitNotes(ctx context.Context, node string) error { return s.mail.await(ctx, node) }

// Drain waits for the readers of closed connections, and for their last offsets to reach the leaders.
func (s *Set) Drain() {
	s.readers.Wait()
	for _, r := range s.list() {
		r.report()
	}
	s.mail.drain()
}

// Wait waits for the goroutines that send notes. It comes after the node's context has ended.
func (s *Set) Wait() { s.mail.work.Wait() }

// use lists a stream for the periodic checks and for changes of nodes.
func (s *Set) use(r *Stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inUse[r] = struct{}{}
}

func (s *Set) list() []*Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.inUse))
}

// CheckInterval is the interval of the checks that no event triggers.
const CheckInterval = 500 * time.Millisecond

// Watch is the goroutine of a cluster member that notices when a lease returns, a fenced node's lease
// has expired, or a replica stops or starts being worth reading.
func (s *Set) Watch() {
	for due := time.After(CheckInterval); ; {
		select {
		case <-s.node.Context().Done():
			return
		case <-due:
		}
		interval := time.Second // without streams, it shares the wake-ups of other periodic work
		for _, r := range s.list() {
			r.check()
			interval = CheckInterval
		}
		due = tick.Next(interval)
	}
}
