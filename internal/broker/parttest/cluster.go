package parttest

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// Cluster is a cluster of peer.Nodes without Raft, sockets or brokers, so it can run on a fake clock. Its first
// member is the leader. It has the virtual host "/".
type Cluster struct {
	Members []*Member

	mu  sync.Mutex     // serializes commands
	log []meta.Command // guarded by mu
}

// Member is one node of a Cluster. Its mutex is held while its definitions change.
type Member struct {
	sync.Mutex
	Node *peer.Node
	// Follow, if set, is called after each change, with the mutex held.
	Follow func(*meta.Result)
	// Slow makes it a node that has a lease, but that the others do not wait for.
	Slow atomic.Bool

	cluster  *Cluster
	state    *meta.State
	applied  int // guarded by Cluster.mu
	cutOff   atomic.Bool
	lacks    atomic.Pointer[peer.Feature]
	services sync.Map
}

// handler serves a connection from another node.
type handler = func(cluster.Peer, net.Conn)

// NewCluster starts members with the IDs "0", "1" and so on, which stop at the end of the test.
func NewCluster(t testing.TB, size int) *Cluster {
	c := new(Cluster)
	for i := range size {
		m, id := &Member{cluster: c, state: meta.New()}, strconv.Itoa(i)
		m.Node = peer.New(peer.Options{Name: "node" + id, Log: slog.New(slog.DiscardHandler), State: m.state, NetTickTime: time.Minute})
		m.Node.SetID(id)
		m.Node.Join(network{m})
		c.Members = append(c.Members, m)
		c.Apply(t, meta.RegisterNode{ID: id, Name: m.Node.Name(), Process: 1})
		m.Node.ReadFeatures()
		t.Cleanup(m.Stop)
	}
	c.Apply(t, meta.PutVhost{Vhost: meta.Vhost{Name: "/"}})
	return c
}

// Apply commits commands through the leader.
func (c *Cluster) Apply(t testing.TB, commands ...meta.Command) {
	t.Helper()
	for _, command := range commands {
		if err := c.Members[0].Apply(command); err != nil {
			t.Fatal(err)
		}
	}
}

// Apply commits a command, and applies it on all members that are not cut off.
func (m *Member) Apply(command meta.Command) (err error) {
	c := m.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.cutOff.Load() {
		return cluster.ErrNoLeader
	}
	c.log = append(c.log, command)
	for _, other := range c.Members {
		if !other.cutOff.Load() {
			err = other.catchUp()
		}
	}
	return err
}

// Record is Apply in the form that hosts have.
func (m *Member) Record(_ context.Context, _ time.Duration, c meta.Command) error { return m.Apply(c) }

// catchUp applies the missing commands, and returns the last one's error. REQUIRES Cluster.mu.
func (m *Member) catchUp() (err error) {
	m.Lock()
	defer m.Unlock()
	for ; m.applied < len(m.cluster.log); m.applied++ {
		var result meta.Result
		result, err = m.state.Apply(m.cluster.log[m.applied])
		if err == nil && m.Follow != nil {
			m.Follow(&result)
		}
	}
	return err
}

// CutOff takes the member's lease, and keeps commands and new connections from it.
func (m *Member) CutOff() { m.cutOff.Store(true) }

// Reconnect undoes CutOff.
func (m *Member) Reconnect() {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	_ = m.catchUp() // the proposer has got the error
	m.cutOff.Store(false)
}

// Lack makes the member one of a release without f, or a current one for nil.
func (m *Member) Lack(f *peer.Feature) {
	m.lacks.Store(f)
	for _, other := range m.cluster.Members {
		other.Node.ReadFeatures()
	}
}

// Stop ends the member's waits and connections. It may be called twice.
func (m *Member) Stop() {
	m.Node.EndWaits()
	m.Node.Disconnect()
	m.Node.AwaitHandlers()
	m.Node.Close()
}

// network implements peer.Cluster.
type network struct{ *Member }

func (network) Spread(context.Context)          {}
func (network) LeaseUntil() time.Time           { return time.Time{} }
func (network) LeaseResumed() time.Time         { return time.Time{} }
func (network) PlannedSize(context.Context) int { return 0 }
func (network) RoundTrip(string) time.Duration  { return 0 }
func (network) DropStalled(string)              {}
func (network) AppliedEverywhere() uint64       { return 0 }
func (n network) Lease() (held, current bool) {
	return !n.cutOff.Load(), !n.cutOff.Load() && !n.Slow.Load()
}
func (n network) CatchUp(ctx context.Context) error    { return n.Barrier(ctx) }
func (n network) Handle(service string, serve handler) { n.services.Store(service, serve) }

func (n network) Barrier(ctx context.Context) error {
	if n.cutOff.Load() {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (n network) Members() (list []cluster.Member) {
	for i, m := range n.cluster.Members {
		features := peer.AllFeatures()
		if f := m.lacks.Load(); f != nil {
			features = slices.DeleteFunc(features, func(name string) bool { return name == f.String() })
		}
		list = append(list, cluster.Member{ID: m.Node.ID(), Name: m.Node.Name(), Self: m == n.Member, Leader: i == 0, Present: true, Features: features})
	}
	return list
}

func (n network) Dial(_ context.Context, id, service string) (net.Conn, error) {
	i, _ := strconv.Atoi(id)
	to := n.cluster.Members[i]
	serve, offered := to.services.Load(service)
	switch {
	case to.Node.Context().Err() != nil:
		return nil, syscall.ECONNREFUSED
	case !offered || n.cutOff.Load() || to.cutOff.Load():
		return nil, cluster.ErrAway
	}
	mine, theirs := net.Pipe()
	go func() {
		defer theirs.Close()
		serve.(handler)(cluster.Peer{ID: n.Node.ID(), Process: 1}, theirs)
	}()
	return mine, nil
}
