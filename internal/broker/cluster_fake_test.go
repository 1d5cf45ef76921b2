package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// testCluster is a cluster without Raft. Its nodes apply proposals immediately, one at a time, and
// talk to each other over TCP.
type testCluster struct {
	binTime time.Duration // of its brokers

	turn    sync.Mutex // serializes proposals; brokers apply them under it and take their own locks
	entries [][]byte   // guarded by turn: all committed entries after first
	first   []byte     // guarded by turn: the founder's definitions
	process uint64     // guarded by turn
	forced  uint64     // number of forced boots

	generation int // Options.Generation of the nodes

	mu    sync.Mutex  // brokers take it under their own locks, so it must not be held while waiting for those
	nodes []*testNode // guarded by mu
}

// testNode is one process in a testCluster. It implements Cluster.
type testNode struct {
	cluster     *testCluster
	config      cluster.Config
	process     uint64
	noMajority  atomic.Bool                   // its proposals fail
	timesOut    atomic.Bool                   // likewise, with an unknown outcome
	holds       atomic.Bool                   // its proposals wait until they are withdrawn
	behind      atomic.Bool                   // it applies entries only when it asks for them
	lost        atomic.Bool                   // it has no lease until it catches up
	slow        atomic.Bool                   // it has a lease, but the others do not wait for it
	reached     atomic.Pointer[chan struct{}] // closed when noMajority is cleared; nil if no one waits
	resumed     atomic.Pointer[time.Time]     // result of LeaseResumed; nil for the zero time
	unreachable atomic.Bool                   // its dials to other nodes get no answer
	asking      atomic.Int32                  // number of waiting calls
	looks       atomic.Int32                  // number of calls to Leased
	spreads     atomic.Int32                  // number of calls to Spread
	everywhere  atomic.Uint64                 // result of AppliedEverywhere
	applied     int                           // guarded by testCluster.turn: number of entries applied
	changing    sync.Mutex                    // held during config.Changed, which expects one caller at a time
	news        []byte                        // guarded by testCluster.mu
	mu          sync.Mutex
	services    map[string]func(cluster.Peer, net.Conn) // guarded by mu
	conns       []net.Conn                              // guarded by mu
}

// join is an Options.Join.
func (w *testCluster) join(c cluster.Config) (Cluster, error) {
	n, err := w.enter(c)
	if err != nil {
		return nil, err
	}
	_, err = n.Propose(context.Background(), c.Register(n.process))
	return n, err
}

// enter adds a process to the cluster.
func (w *testCluster) enter(c cluster.Config) (*testNode, error) {
	w.turn.Lock()
	defer w.turn.Unlock()
	w.process++
	n := &testNode{cluster: w, config: c, process: w.process, services: map[string]func(cluster.Peer, net.Conn){}}
	if w.first == nil {
		var b bytes.Buffer
		if err := c.First(&b); err != nil {
			return nil, err
		}
		w.first = b.Bytes()
	}
	if err := c.Machine.Restore(bytes.NewReader(w.first)); err != nil {
		return nil, err
	}
	n.apply()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes = slices.DeleteFunc(w.nodes, func(crashed *testNode) bool { return crashed.config.ID == c.ID })
	w.nodes = append(w.nodes, n)
	return n, nil
}

// list returns the running nodes.
func (w *testCluster) list() []*testNode {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.nodes)
}

// apply applies the entries that a node has missed. REQUIRES testCluster.turn.
func (n *testNode) apply() {
	for ; n.applied < len(n.cluster.entries); n.applied++ {
		n.config.Machine.Apply(uint64(n.applied+1), bytes.Clone(n.cluster.entries[n.applied]))
	}
}

// Barrier implements Cluster.
func (n *testNode) Barrier(ctx context.Context) error {
	if reached := n.reached.Load(); reached != nil {
		n.asking.Add(1)
		select {
		case <-*reached:
		case <-ctx.Done():
		}
		n.asking.Add(-1)
	}
	n.cluster.turn.Lock()
	defer n.cluster.turn.Unlock()
	if n.noMajority.Load() {
		return cluster.ErrNoLeader
	}
	n.apply()
	n.behind.Store(false)
	n.lost.Store(false)
	return nil
}

func (n *testNode) Registered(context.Context) error { return nil }
func (n *testNode) Serve(context.Context) error      { return nil }
func (n *testNode) Spread(context.Context)           { n.spreads.Add(1) }
func (n *testNode) AppliedEverywhere() uint64        { return n.everywhere.Load() }
func (n *testNode) PlannedSize(context.Context) int  { return 0 }
func (n *testNode) RoundTrip(string) time.Duration   { return 0 }
func (n *testNode) DropStalled(string)               {}
func (n *testNode) Outage() *cluster.Outage          { return nil }
func (n *testNode) LeaseUntil() time.Time            { return time.Time{} }
func (n *testNode) Resign(context.Context) error     { return nil }
func (n *testNode) Drain(context.Context) error      { return nil }

func (n *testNode) LeaseResumed() time.Time {
	if at := n.resumed.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

func (n *testNode) Leased() bool {
	_, current := n.Lease()
	return current
}

// Status implements Cluster: the oldest process leads.
func (n *testNode) Status() cluster.Status {
	if nodes := n.cluster.list(); len(nodes) > 0 {
		return cluster.Status{Leader: nodes[0].config.ID, Forced: n.cluster.forced}
	}
	return cluster.Status{}
}

// Visit implements Cluster. It always fails.
func (n *testNode) Visit(context.Context, string) (net.Conn, error) { return nil, cluster.ErrAway }

// Forget implements Cluster. A test node is a member for as long as it runs.
func (n *testNode) Forget(context.Context, string) error { return nil }

func (n *testNode) Tell(news []byte) error {
	w := n.cluster
	w.mu.Lock()
	n.news = news
	w.mu.Unlock()
	for _, other := range w.list() {
		other.changing.Lock()
		other.config.Changed()
		other.changing.Unlock()
	}
	return nil
}

func (n *testNode) Members() (list []cluster.Member) {
	w := n.cluster
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, other := range w.nodes {
		list = append(list, cluster.Member{ID: other.config.ID, Name: other.config.Name, Self: other == n, Leader: i == 0, Present: true, News: other.news, Features: other.config.Features})
	}
	return list
}

func (n *testNode) Propose(ctx context.Context, entry []byte) (any, error) {
	if n.timesOut.Load() {
		return nil, cluster.ErrUnknown
	}
	if n.holds.Load() {
		n.asking.Add(1)
		<-ctx.Done()
		if errors.Is(ctx.Err(), context.Canceled) {
			n.asking.Add(-1)
		}
		return nil, cluster.ErrNoLeader
	}
	w := n.cluster
	w.turn.Lock()
	defer w.turn.Unlock()
	nodes := w.list()
	if n.noMajority.Load() || !slices.Contains(nodes, n) {
		return nil, cluster.ErrNoLeader
	}
	w.entries = append(w.entries, entry)
	for _, other := range nodes {
		if !other.behind.Load() || other == n {
			other.apply()
		}
	}
	return nil, nil
}

func (n *testNode) Handle(service string, serve func(cluster.Peer, net.Conn)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.services[service] = serve
}

func (n *testNode) Dial(_ context.Context, id, service string) (net.Conn, error) {
	w := n.cluster
	if n.unreachable.Load() {
		return nil, cluster.ErrAway
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, other := range w.nodes {
		if other.config.ID != id {
			continue
		}
		other.mu.Lock()
		defer other.mu.Unlock()
		serve := other.services[service]
		if serve == nil {
			return nil, cluster.ErrAway
		}
		mine, theirs, err := tcp()
		if err != nil {
			return nil, err
		}
		other.conns = append(other.conns, theirs)
		go func() {
			defer theirs.Close()
			serve(cluster.Peer{ID: n.config.ID, Process: n.process}, theirs)
		}()
		return mine, nil
	}
	return nil, cluster.ErrAway
}

// Close implements Cluster. It fences the process immediately.
func (n *testNode) Close() error {
	w := n.cluster
	w.turn.Lock()
	w.mu.Lock()
	w.nodes = slices.DeleteFunc(w.nodes, func(other *testNode) bool { return other == n })
	w.mu.Unlock()
	w.turn.Unlock()
	n.cut()
	if rest := w.list(); len(rest) > 0 {
		_, err := rest[0].Propose(context.Background(), rest[0].config.Fence(n.config.ID, n.process))
		return err
	}
	return nil
}

// leave stops a node from applying entries until it catches up.
func (w *testCluster) leave(b *Broker) {
	w.turn.Lock()
	defer w.turn.Unlock()
	b.cluster.(*testNode).behind.Store(true)
}

// cutOff isolates a node in both directions until it reaches the others again.
func (w *testCluster) cutOff(b *Broker) {
	w.turn.Lock()
	defer w.turn.Unlock()
	n := b.cluster.(*testNode)
	n.behind.Store(true)
	n.noMajority.Store(true)
	n.lost.Store(true)
}

// reach sets whether a node's proposals can be committed.
func (w *testCluster) reach(b *Broker, majority bool) {
	w.turn.Lock()
	defer w.turn.Unlock()
	n := b.cluster.(*testNode)
	n.noMajority.Store(!majority)
	if reached := n.reached.Load(); majority && reached != nil {
		n.apply()
		n.behind.Store(false)
		n.lost.Store(false)
		n.reached.Store(nil)
		close(*reached)
	}
}

// silence isolates a node so that its calls to the cluster block.
func (w *testCluster) silence(b *Broker) {
	reached := make(chan struct{})
	b.cluster.(*testNode).reached.Store(&reached)
	w.cutOff(b)
}

// catchUp restores a snapshot of another node on b.
func (w *testCluster) catchUp(t testing.TB, b, from *Broker) {
	t.Helper()
	w.turn.Lock()
	defer w.turn.Unlock()
	var snapshot bytes.Buffer
	if err := from.cluster.(*testNode).config.Machine.Snapshot()(&snapshot); err != nil {
		t.Fatal(err)
	}
	n := b.cluster.(*testNode)
	if err := n.config.Machine.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
	n.applied = len(w.entries)
	n.behind.Store(false)
	n.lost.Store(false)
}

// cut closes the connections that the node serves.
func (n *testNode) cut() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.conns {
		_ = c.Close()
	}
	n.conns = nil
}

// tcp returns both ends of a loopback connection.
func tcp() (mine, theirs net.Conn, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer l.Close()
	if mine, err = net.Dial("tcp", l.Addr().String()); err == nil {
		theirs, err = l.Accept()
	}
	return mine, theirs, err
}

// settle starts a cluster of n brokers.
func (w *testCluster) settle(t testing.TB, n int) []*Broker {
	t.Helper()
	list := make([]*Broker, n)
	for i := range list {
		list[i] = w.open(t, fmt.Sprint("amqpd@", i+1), t.TempDir())
	}
	for _, b := range list { // these tests have few clients, and are to cover shared connections
		for _, other := range list {
			for range peer.MaxOwnRelays {
				b.peers.ownRelays.Take(other.node.ID())
			}
		}
	}
	return list
}

func (w *testCluster) open(t testing.TB, name, dir string) *Broker {
	t.Helper()
	b, err := Open(Options{NodeName: name, DataDir: dir, PasswordHashing: meta.HashSHA256, HandshakeTimeout: testTimeout, LoopbackUsers: []string{}, Join: w.join, Generation: w.generation, BinTime: w.binTime})
	if err != nil {
		t.Fatalf("open %s: %v", name, err)
	}
	t.Cleanup(func() {
		if !b.isStopping() {
			stop(t, b)
		}
	})
	return b
}
