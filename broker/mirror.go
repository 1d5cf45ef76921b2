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

	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/mirror"
	"amqpd/mirror/link"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// serviceMirror is what a node connects to that has copies of queues to the one that leads them.
const serviceMirror = "mirror"

// mirrors are the copies that this node has of queues that others lead, and its connections
// for copies in both directions. It is what package link asks for on either end.
type mirrors struct {
	b       *Broker
	in      mirror.Copies
	numbers atomic.Uint64     // the last that mirror.Copies.Number gave out
	known   map[uint64]uint64 // under which number the log had a queue that this node did not have yet, where that is not its ID; 0: its ID is used up. Guarded by Broker.definitions

	// timers has the leaders' deadlines. The broker's own timers may run what waits for copies.
	timers  timers
	senders [meta.MaxNodes + 1]atomic.Pointer[link.Sender] // by the number of the mirror's node
	asks    worker                                         // what the cluster is asked for, and what follows from an answer
	silent  [meta.MaxNodes + 1]atomic.Pointer[silence]     // by the number of a node that has not given a message
	mends   worker                                         // other nodes are asked for damaged messages

	mu        sync.Mutex
	copies    map[uint64]*follower             // guarded by mu: by queue
	leaders   map[string]*leaderNode           // guarded by mu: by ID
	inSync    map[uint64]meta.InSyncChange     // guarded by mu: to be asked for, by queue
	moves     map[uint64]meta.LeadMove         // guarded by mu: the same
	stopped   bool                             // guarded by mu
	receivers atomic.Pointer[[]*link.Receiver] // written under mu
	work      sync.WaitGroup
}

// firstNumber is above all IDs of queues. What mirrors.numbers gives is above it.
const firstNumber = 1 << 63

func (m *mirrors) init(b *Broker) {
	m.b, m.asks.b, m.mends.b = b, b, b
	m.timers.init(b)
	m.known = map[uint64]uint64{}
	m.copies, m.leaders = map[uint64]*follower{}, map[string]*leaderNode{}
	m.inSync, m.moves = map[uint64]meta.InSyncChange{}, map[uint64]meta.LeadMove{}
	// The log never takes a number again, so they go on from one start to the next.
	m.numbers.Store(firstNumber | uint64(time.Now().UnixMilli())<<20)
	m.in = mirror.Copies{Number: func() uint64 { return m.numbers.Add(1) }, New: m.newCore}
}

// newCore makes the empty copy of a queue.
func (m *mirrors) newCore(id, number uint64) *queue.Queue {
	r := m.b.queueByID(id)
	if r == nil { // it was deleted a moment ago
		return queue.New(number, true, policy.NewSettings(policy.Classic))
	}
	return r.newCore(number)
}

// newCore makes the state machine of a queue, empty, which the log knows under a number.
func (r *queueRef) newCore(number uint64) *queue.Queue {
	s, _ := r.settings()
	core := queue.New(number, r.durable, s)
	core.DeferLimits()
	if r.vhost.b.cluster != nil { // it may get copies at any time
		core.KeepLetters()
	}
	return core
}

// knows takes a definition of the node's own that says under which number the log has a queue.
func (m *mirrors) knows(key string, value []byte) error {
	id, number, ok := mirror.ParseNumber(key, value)
	if !ok {
		return fmt.Errorf("%w: %s", meta.ErrDecode, key)
	}
	m.known[id] = number
	return nil
}

// recoverNumbers has no number come again that the log had in another life of the node.
func (m *mirrors) recoverNumbers() {
	dropped := m.b.store.Dropped()
	for _, id := range dropped { // perhaps while the node was alone
		if _, has := m.known[id]; !has {
			m.known[id] = 0
		}
	}
	for _, number := range slices.Concat(m.b.store.Found(), dropped) { // the clock may have been set back since
		m.numbers.Store(max(m.numbers.Load(), number))
	}
}

// number is under which the log knows a queue, or will from now on. REQUIRES definitions.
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

// Leader implements link.Leads.
func (m *mirrors) Leader(id uint64, f func(int64, *mirror.Leader, *mirror.Effects)) bool {
	r := m.b.queueByID(id)
	if r == nil {
		return false
	}
	q := r.here()
	return q != nil && q.withLeader(f)
}

// Unreadable implements link.Leads.
func (m *mirrors) Unreadable(id, seq uint64, pos store.Pos, err error) (message []byte, _ error) {
	r := m.b.queueByID(id)
	if r == nil {
		return nil, err
	}
	if message, err = r.mend(seq, pos, err); err != nil {
		m.b.unreadable(err, slog.String("vhost", r.vhost.name), slog.String("queue", r.name), slog.Uint64("seq", seq))
	}
	return message, err
}

// serve brings the queues that this node leads to one that has copies of them.
func (m *mirrors) serve(peer cluster.Peer, conn net.Conn) {
	if !m.b.incoming.add(conn) {
		return
	}
	defer m.b.incoming.remove(conn)
	n, ok := m.b.state.View().Node(peer.ID)
	if !ok {
		return
	}
	defer m.b.incoming.replace(serviceMirror, peer, conn)()
	s := link.NewSender(n.Number, peer.Process, conn, m.b.store, m)
	m.senders[n.Number].Store(s)
	err := s.Run()
	m.senders[n.Number].CompareAndSwap(s, nil)
	m.lost(n.Name, err)
}

// hurry has sent at once what there is for copies on other nodes: somebody waits for that.
func (m *mirrors) hurry() {
	for i := range m.senders {
		if s := m.senders[i].Load(); s != nil {
			s.Hurry()
		}
	}
}

func (m *mirrors) lost(node string, err error) {
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		m.b.log.Warn("connection for copies of queues ended", slog.String("node", node), slog.Any("error", err))
	}
}

// placed lets mirrors join that knew a placement before this node did.
func (m *mirrors) placed(id uint64) {
	for i := range m.senders {
		if s := m.senders[i].Load(); s != nil {
			s.Placed(id)
		}
	}
}

// forget forgets a queue that is deleted, but for its copy. REQUIRES definitions.
func (m *mirrors) forget(id uint64) {
	m.clear(id)
	if _, numbered := m.known[id]; numbered && m.copyOf(id) == nil {
		m.b.store.WriteDefinitions([]store.Change{mirror.ForgetNumber(id)})
	}
	delete(m.known, id)
	for i := range m.senders {
		if s := m.senders[i].Load(); s != nil {
			s.Forget(id)
		}
	}
}

// ask has the cluster decide what a leader asks for.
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
		m.asks.add(m.propose)
	}
}

// propose asks for all that leaders want by now. Without a decision they ask again.
func (m *mirrors) propose(t *batch) {
	m.mu.Lock()
	inSync, moves := slices.Collect(maps.Values(m.inSync)), slices.Collect(maps.Values(m.moves))
	m.inSync, m.moves = map[uint64]meta.InSyncChange{}, map[uint64]meta.LeadMove{}
	m.mu.Unlock()
	var commands []meta.Command
	for some := range slices.Chunk(inSync, atOnce) {
		commands = append(commands, meta.SetInSync{Changes: some})
	}
	for some := range slices.Chunk(moves, atOnce) {
		commands = append(commands, meta.MoveLead{Moves: some})
	}
	for _, c := range commands {
		if _, err := m.b.propose(t, c, nil); err != nil {
			return // nobody decides now
		}
	}
}

// start begins to follow the leaders of what was recovered. REQUIRES Broker.definitions.
func (m *mirrors) start() {
	m.timers.start()
	m.mu.Lock()
	all := maps.Clone(m.copies)
	m.mu.Unlock()
	for id, c := range all {
		if p, placed := m.b.state.View().Placement(id); placed {
			m.follow(c, p)
		}
	}
	m.work.Go(func() { m.lookThrough(slices.Sorted(maps.Keys(all))) })
}

// stop ends all connections for copies, and what is done for them.
func (m *mirrors) stop() {
	m.mu.Lock()
	m.stopped = true
	for _, r := range m.list() {
		_ = r.Close()
	}
	m.mu.Unlock()
	m.work.Wait()
	m.mends.stop()
	m.timers.stop()
	m.asks.stop()
}
