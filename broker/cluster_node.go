package broker

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/broker/internal/timer"
	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/internal/mux"
)

// nodeCluster is the part of *cluster.Node that a localNode uses. The methods are documented there.
type nodeCluster interface {
	Barrier(ctx context.Context) error
	Spread(ctx context.Context)
	Handle(service string, serve func(cluster.Peer, net.Conn))
	Dial(ctx context.Context, id, service string) (net.Conn, error)
	Members() []cluster.Member
	Status() cluster.Status
	Leased() bool
	LeaseUntil() time.Time
}

// errBadReply means that another node has broken a service's format.
var errBadReply = errors.New("invalid reply from another node")

// nodeOptions describes a node.
type nodeOptions struct {
	Name          string
	Log           *slog.Logger
	State         *meta.State   // the definitions
	Witness       bool          // it votes, but holds no messages
	PauseMinority bool          // it serves no one while it is cut off
	NetTickTime   time.Duration // how long a member that is down may count as silent
}

// localNode is this node among the others. Apart from setID and joinCluster, its methods are safe for concurrent use.
type localNode struct {
	options nodeOptions
	id      string
	cluster nodeCluster // nil on a single node
	ending  context.Context
	cancel  context.CancelFunc // ends ending
	started atomic.Bool

	features        atomic.Uint64 // one bit for each feature that is on
	readingFeatures sync.Mutex    // orders the calls of readFeatures

	isolation isolation
	silence   silence
	incoming  incoming
	shared    mux.Pool[sharedKey]
	warnings  warnings
}

// newLocalNode returns a single node without an ID.
func newLocalNode(o nodeOptions) *localNode {
	n := &localNode{options: o, incoming: incoming{conns: map[net.Conn]struct{}{}}}
	n.ending, n.cancel = context.WithCancel(context.Background())
	n.silence.probes.Init(timer.Unbatched)
	return n
}

// setID sets the permanent ID. That happens during the start and after the parts exist, so they must not copy it.
func (n *localNode) setID(id string) { n.id = id }

// joinCluster makes the node a member of c. Like setID, it comes after the parts exist.
func (n *localNode) joinCluster(c nodeCluster) {
	n.cluster = c
	serveRequests(n, serviceServing, servingTimeout, func(bool) bool { return n.serving() })
}

// ID returns the node's permanent ID.
func (n *localNode) ID() string { return n.id }

// Name returns the node's name, for example "amqpd@host".
func (n *localNode) Name() string { return n.options.Name }

// Log returns the node's logger.
func (n *localNode) Log() *slog.Logger { return n.options.Log }

// View returns the current definitions.
func (n *localNode) View() *meta.View { return n.options.State.View() }

// Single reports whether the node is in no cluster.
func (n *localNode) Single() bool { return n.cluster == nil }

// Witness reports whether the node only votes.
func (n *localNode) Witness() bool { return n.options.Witness }

// Context returns the context of all waits for other nodes. It ends with endWaits.
func (n *localNode) Context() context.Context { return n.ending }

// endWaits ends all waits, because the node stops. It may be called twice.
func (n *localNode) endWaits() { n.cancel() }

// sleep waits for d, or until the node stops.
func (n *localNode) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-n.ending.Done():
	}
}

// close ends the node's goroutines and its connections to other nodes. It comes after endWaits.
func (n *localNode) close() {
	n.silence.probes.Stop()
	n.shared.Close()
}
