package broker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
)

// readHost is what a readSet needs of the broker.
type readHost interface {
	// Find returns the stream with the given queue ID, or nil.
	Find(id uint64) *readStream
	// Appended returns the number of bytes that this node has appended to all streams.
	Appended() uint64
	// Batch returns a batch for one list of notes.
	Batch() notesBatch
}

// notesBatch changes the streams that this node leads, given their queue IDs.
type notesBatch interface {
	// StoreOffset appends an offset if valid, which it calls under the queue's lock, returns true. led is false if
	// this node does not lead the stream.
	StoreOffset(id uint64, name string, offset uint64, valid func() bool) (led bool)
	// AddUsage adds a node's report to the stream's counts.
	AddUsage(id uint64, node string, u *streamUsage)
	End()
}

// readSet holds the node's state for the readers of all streams.
type readSet struct {
	node      *peer.Node
	host      readHost
	addresses streamAddresses
	appends   appendMeter
	mail      mail
	readers   sync.WaitGroup       // one count for each pump, until it has ended
	joined    atomic.Int64         // the latest stream.MemberID.Time
	fencedAt  atomic.Int64         // when this node last learned of a fence, in unix ms
	nodes     map[string]nodeState // by ID, as of the last change; guarded by the lock of the definitions

	mu    sync.Mutex
	inUse map[*readStream]struct{} // guarded by mu: those that have had readers or groups
}

// nodeState is what groups need to know of a node.
type nodeState struct {
	process uint64
	alive   bool
}

// newReadSet returns a set without streams.
func newReadSet(node *peer.Node, host readHost) *readSet {
	s := &readSet{node: node, host: host, inUse: map[*readStream]struct{}{}, nodes: map[string]nodeState{}}
	s.mail.set = s
	return s
}

// serve offers the set's services to the other nodes.
func (s *readSet) serve() {
	s.node.HandleShared(serviceChunks, s.serveChunks)
	peer.Answer(s.node, serviceNotes, notesTimeout, s.takeNotes)
	peer.Answer(s.node, serviceStreamAddress, streamAddressTimeout, s.ownAddresses)
}

// follow applies a change of definitions. restored means that it came from a snapshot, which may hide a fence.
// REQUIRES definitions.
func (s *readSet) follow(result *meta.Result, restored bool) {
	for _, p := range result.Placed {
		if r := s.host.Find(p.Queue); r != nil {
			r.placed()
		}
	}
	if !s.node.Single() && (restored || len(result.Nodes) > 0) {
		s.followNodes(restored)
	}
}

// awaitNotes waits until a node has handled what was sent to it so far, or is down.
func (s *readSet) awaitNotes(ctx context.Context, node string) error { return s.mail.await(ctx, node) }

// drain waits for the readers of closed connections, and for their last offsets to reach the leaders.
func (s *readSet) drain() {
	s.readers.Wait()
	for _, r := range s.list() {
		r.report()
	}
	s.mail.drain()
}

// wait waits for the goroutines that send notes. It comes after the node's context has ended.
func (s *readSet) wait() { s.mail.work.Wait() }

// use lists a stream for the periodic checks and for changes of nodes.
func (s *readSet) use(r *readStream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inUse[r] = struct{}{}
}

func (s *readSet) list() []*readStream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.inUse))
}

// streamCheck is the interval of the checks that no event triggers.
const streamCheck = 500 * time.Millisecond

// watch is the goroutine of a cluster member that notices when a lease returns, a fenced node's lease
// has expired, or a replica stops or starts being worth reading.
func (s *readSet) watch() {
	tick := time.NewTicker(streamCheck)
	defer tick.Stop()
	for {
		select {
		case <-s.node.Context().Done():
			return
		case <-tick.C:
		}
		for _, r := range s.list() {
			r.check()
		}
	}
}
