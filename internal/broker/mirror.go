package broker

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/timer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mirror"
	"amqpd/mirror/transport"
	"amqpd/queue"
	"amqpd/store"
)

// serviceMirror is the service on which a follower connects to the leader of its replicas.
const serviceMirror = "mirror"

// mirrors holds this node's replicas of queues that other nodes lead, and the replication links in
// both directions. It implements transport.Leads and transport.Follows.
type mirrors struct {
	b       *Broker
	in      mirror.Copies
	numbers atomic.Uint64     // last store number issued by mirror.Copies.Number
	known   map[uint64]uint64 // guarded by Broker.definitions: store number by queue ID, where the two differ; 0 means that a new one is needed
	// incomplete has the store numbers of the streams that have lost records. Guarded by Broker.definitions.
	incomplete map[uint64]bool
	// emptied has, by store number, the next sequence number of each empty replica that the start did not load.
	// Guarded by Broker.definitions.
	emptied map[uint64]uint64
	forked  bool     // forkedKey exists; used only during the start
	loaded  []uint64 // IDs of the queues whose numbers were stored; likewise

	// timers runs the leaders' deadlines. It is separate from Broker.timers, whose functions may wait
	// for replicas.
	timers   timer.Set[*batch]
	speeds   mirror.Speeds
	hasLed   atomic.Bool                                         // this node has led a replicated queue, so its syncs are timed
	senders  [meta.MaxNodes + 1]atomic.Pointer[transport.Sender] // by the follower's node number
	requests timer.Worker[*batch]                                // proposes changes of in-sync sets and leaders, and does other background work
	backoff  [meta.MaxNodes + 1]atomic.Pointer[backoff]          // by node number; see askMessage
	repairs  timer.Worker[*batch]                                // fetches damaged messages from other nodes

	bypassed    timer.Worker[*batch]        // sets bypassed replicas aside, one at a time
	inheritance atomic.Pointer[inheritance] // its latest proposal

	mu        sync.Mutex
	followers map[uint64]*follower                  // guarded by mu: by queue ID
	leaders   map[string]*leaderNode                // guarded by mu: by node ID
	inSync    map[uint64]meta.InSyncChange          // guarded by mu: changes to propose, by queue ID
	moves     map[uint64]meta.LeadMove              // guarded by mu: handovers to propose, by queue ID
	stopped   bool                                  // guarded by mu
	receivers atomic.Pointer[[]*transport.Receiver] // written under mu
	work      sync.WaitGroup
}

// firstNumber is above all queue IDs and below all numbers from mirrors.numbers.
const firstNumber = 1 << 63

func (m *mirrors) init(b *Broker) {
	m.b = b
	m.requests.Init(batchPool{b})
	m.repairs.Init(batchPool{b})
	m.bypassed.Init(batchPool{b})
	m.timers.Init(batchPool{b})
	m.known, m.incomplete = map[uint64]uint64{}, map[uint64]bool{}
	m.emptied = map[uint64]uint64{}
	m.followers, m.leaders = map[uint64]*follower{}, map[string]*leaderNode{}
	m.inSync, m.moves = map[uint64]meta.InSyncChange{}, map[uint64]meta.LeadMove{}
	// The store never accepts a number twice, so start from the clock.
	m.numbers.Store(firstNumber | uint64(time.Now().UnixMilli())<<20)
	m.in = mirror.Copies{Number: func() uint64 { return m.numbers.Add(1) }, New: m.newCore, NewStream: m.newStream, Sweep: m.sweep}
	m.in.Release = func(rest *queue.Remains) { releaseRemains(m.b, rest) }
}

// newCore returns an empty state machine for a replica.
func (m *mirrors) newCore(id, number uint64) *queue.Queue {
	r := m.b.queueByID(id)
	if r == nil { // just deleted
		return queue.New(number, true, policy.NewSettings(policy.Classic))
	}
	return r.newCore(number)
}

// newCore returns an empty state machine for the queue, stored under the given number.
func (r *queueRef) newCore(number uint64) *queue.Queue {
	s, _ := r.settings()
	if r.stream != nil {
		s = policy.NewSettings(policy.Classic)
	}
	core := queue.New(number, r.durable, s)
	core.DeferLimits()
	core.LimitSteps()
	core.KeepLetters()
	if r.delays != nil {
		core.DelayAll()
	}
	return core
}

// loadNumber loads a node-local definition that gives a queue's store number.
func (m *mirrors) loadNumber(key string, value []byte) error {
	id, number, ok := mirror.ParseNumber(key, value)
	if !ok {
		return fmt.Errorf("%w: %s", meta.ErrDecode, key)
	}
	m.known[id] = number
	m.loaded = append(m.loaded, id)
	// The store does not know the number of a replica that has had no entry yet, and the clock may have been set back.
	m.numbers.Store(max(m.numbers.Load(), number))
	return nil
}

// recoverNumbers makes sure that no store number from an earlier run is used again.
func (m *mirrors) recoverNumbers() {
	inBin := m.b.bin.Replicas()
	for id, number := range m.known {
		if inBin[number] {
			m.known[id] = 0
		}
	}
	dropped := slices.AppendSeq(m.b.store.Dropped(), maps.Keys(inBin))
	for _, id := range dropped { // possibly dropped while this was a single node
		if _, has := m.known[id]; !has {
			m.known[id] = 0
		}
	}
	for _, number := range slices.Concat(m.b.store.Found(), dropped) { // the clock may have been set back
		m.numbers.Store(max(m.numbers.Load(), number))
	}
}

// wasDeleted reports whether a queue has existed and is gone. One from before a force boot may still be recovered.
func (m *mirrors) wasDeleted(id uint64) bool {
	view := m.b.state.View()
	_, exists := view.QueueByID(id)
	return !exists && id <= view.LastID() && meta.Era(id) == meta.Era(view.LastID())
}

// forgetDeleted drops the numbers of the queues that were deleted before the start, for which forget is never called.
// REQUIRES definitions.
func (m *mirrors) forgetDeleted() {
	for _, id := range m.loaded {
		if m.wasDeleted(id) {
			m.b.store.WriteDefinitions([]store.Change{mirror.ForgetNumber(id)})
		}
	}
	kept := map[uint64]uint64{} // a map does not shrink
	for id, number := range m.known {
		if id < firstNumber && !m.wasDeleted(id) {
			kept[id] = number
		}
	}
	m.known, m.loaded = kept, nil
}

// number returns a queue's store number, and assigns a new one if the old one was dropped. REQUIRES
// definitions.
func (m *mirrors) number(id uint64) uint64 {
	n, other := m.known[id]
	if !other {
		return id
	}
	if n == 0 {
		n = m.in.Number()
		m.known[id] = n
		m.b.store.WriteDefinitions([]store.Change{mirror.NumberOf(id, n)})
	}
	return n
}

// Leader implements transport.Leads.
func (m *mirrors) Leader(id uint64, f func(int64, *mirror.Leader, *mirror.Effects)) bool {
	r := m.b.queueByID(id)
	if r == nil {
		return false
	}
	q := r.here()
	return q != nil && q.withLeader(f)
}

// Unreadable implements transport.Leads.
func (m *mirrors) Unreadable(id, seq uint64, pos store.Pos, err error) (message []byte, _ error) {
	r := m.b.queueByID(id)
	if r == nil {
		return nil, err
	}
	if message, err = r.repair(seq, pos, err); err != nil {
		m.b.unreadable(err, slog.String("vhost", r.vhost.name), slog.String("queue", r.name), slog.Uint64("seq", seq))
	}
	return message, err
}

// serve replicates the queues that this node leads to one follower node.
func (m *mirrors) serve(from cluster.Peer, conn net.Conn) {
	n, ok := m.b.state.View().Node(from.ID)
	if !ok {
		return
	}
	defer m.b.node.Replace(serviceMirror, from, conn)()
	s := transport.NewSender(n.Number, from.Process, conn, m.b.store, m)
	s.SetOptions(m.linkOptions(n.Number))
	m.senders[n.Number].Store(s)
	err := s.Run()
	m.senders[n.Number].CompareAndSwap(s, nil)
	m.logEnd(n.Name, err)
}

// linked returns the nodes whose mirrors are connected to this one.
func (m *mirrors) linked() (nodes meta.NodeSet) {
	for i := range m.senders {
		if m.senders[i].Load() != nil {
			nodes |= meta.Nodes(uint8(i))
		}
	}
	return nodes
}

// flush makes all senders write immediately, because a caller is waiting for the replicas.
func (m *mirrors) flush() {
	for i := range m.senders {
		if s := m.senders[i].Load(); s != nil {
			s.Hurry()
		}
	}
}

// drainTimeout limits how long a stopping node waits for the replicas of its queues. A slower one still gets what was sent.
const drainTimeout = 300 * time.Millisecond

// drain waits until the replicas have the last acknowledgements and requeues, which the next leader would otherwise
// undo. It does not wait for those that are disconnected.
func (m *mirrors) drain() {
	if !m.hasLed.Load() {
		return
	}
	queues, _ := m.b.stats.changes.Since(0, nil)
	for deadline := time.Now().Add(drainTimeout); time.Now().Before(deadline) && m.b.node.Context().Err() == nil; {
		queues = slices.DeleteFunc(queues, func(q *localQueue) bool {
			q.mu.Lock()
			defer q.mu.Unlock()
			return q.leader == nil || !q.leader.SettlementsPending()
		})
		if len(queues) == 0 {
			return
		}
		m.flush()
		time.Sleep(forwardPoll)
	}
}

func (m *mirrors) logEnd(node string, err error) {
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		m.b.log.Warn("replication link closed", slog.String("node", node), slog.Any("error", err))
	}
}

// placed admits followers that learned of a placement before this node did.
func (m *mirrors) placed(id uint64) {
	for i := range m.senders {
		if s := m.senders[i].Load(); s != nil {
			s.Placed(id)
		}
	}
}

// forget drops the records of a deleted queue. Its replica is left for drop. REQUIRES definitions.
func (m *mirrors) forget(id uint64) {
	m.clear(id)
	if _, numbered := m.known[id]; numbered && m.followerOf(id) == nil {
		m.b.store.WriteDefinitions([]store.Change{mirror.ForgetNumber(id)})
	}
	delete(m.known, id)
	for i := range m.senders {
		if s := m.senders[i].Load(); s != nil {
			s.Forget(id)
		}
	}
}

// ask schedules the proposal of the in-sync changes and handovers that a leader requests.
func (m *mirrors) ask(fx *mirror.Effects) {
	m.mu.Lock()
	first := len(m.inSync)+len(m.moves) == 0
	for _, c := range fx.InSync {
		m.inSync[c.Queue] = c
	}
	for _, c := range fx.Moves {
		m.moves[c.Queue] = c
	}
	m.mu.Unlock()
	if first {
		m.requests.Add(m.propose)
	}
}

// propose commits all requested changes. If that fails, the leaders request them again.
func (m *mirrors) propose(t *batch) {
	m.mu.Lock()
	inSync, moves := slices.Collect(maps.Values(m.inSync)), slices.Collect(maps.Values(m.moves))
	m.inSync, m.moves = map[uint64]meta.InSyncChange{}, map[uint64]meta.LeadMove{}
	m.mu.Unlock()
	var commands []meta.Command
	for some := range slices.Chunk(inSync, peer.CommandsPerProposal) {
		commands = append(commands, meta.SetInSync{Changes: some})
	}
	for some := range slices.Chunk(moves, peer.CommandsPerProposal) {
		commands = append(commands, meta.MoveLead{Moves: some})
	}
	for _, c := range commands {
		// Waiting for a paused node would delay the next change, which may be the one that drops its replica.
		if _, err := m.b.definitions.agreement.propose(proposal{who: t.who, command: c, internal: true}); err != nil {
			return // the cluster cannot commit now
		}
	}
}

// start connects the recovered replicas to their leaders and begins to scan them for damage. REQUIRES
// Broker.definitions.
func (m *mirrors) start() {
	m.forgetDeleted()
	m.timers.Start()
	m.mu.Lock()
	all := maps.Clone(m.followers)
	m.mu.Unlock()
	for id, c := range all {
		if p, placed := m.b.state.View().Placement(id); placed {
			m.follow(c, p)
		}
	}
	m.work.Go(func() { m.scanReplicas(slices.Sorted(maps.Keys(all))) })
}

// stop closes the links to leaders and ends the background work.
func (m *mirrors) stop() {
	m.mu.Lock()
	m.stopped = true
	for _, r := range m.list() {
		_ = r.Close()
	}
	m.mu.Unlock()
	m.work.Wait()
	m.repairs.Stop()
	m.bypassed.Stop()
	m.timers.Stop()
	m.requests.Stop()
}
