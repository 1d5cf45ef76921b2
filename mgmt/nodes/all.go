package nodes

import (
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/steady"
)

// Want selects optional data for [All.Look] to fetch.
type Want uint8

// The optional data.
const (
	Clients    Want = 1 << iota // connections, channels and consumers
	heads                       // the timestamp of each queue's first message
	Publishers                  // the queues that each connection publishes to
	Streams                     // the publishers and subscriptions of the stream protocol
)

// wants lists every Want.
var wants = [...]Want{Clients, heads, Publishers, Streams}

const (
	// lookTimeout is how long Look waits for fresh answers.
	lookTimeout = 300 * time.Millisecond
	// interest is how long optional data keeps being fetched after it was last wanted.
	interest = time.Minute
)

// service is the cluster service that carries questions and answers. Its name is on the wire.
const service = "figures"

// All is a view of all nodes of a cluster, or of a single node. It is safe for concurrent use.
type All struct {
	own     *broker.Broker
	webhook atomic.Value // this node's Webhook
	meter   atomic.Value // this node's Meter, once it takes samples

	wanted [len(wants)]atomic.Int64 // when each Want was last requested, in Unix ms
	round  atomic.Uint64            // counts calls of VisitQueues; queue states from peers are stamped with it

	mu     sync.Mutex
	peers  map[string]*peer // by node ID, including nodes that are down; guarded by mu
	closed bool             // guarded by mu
	asking sync.WaitGroup
}

// New returns the view from own. In a cluster it also starts answering the other nodes.
func New(own *broker.Broker) *All {
	a := &All{own: own, peers: map[string]*peer{}}
	a.round.Store(1)
	if c := own.Cluster(); c != nil {
		c.Handle(service, a.respond)
	}
	return a
}

// Stop closes the connections to peers and waits for pending questions. Call it once.
func (a *All) Stop() {
	a.mu.Lock()
	a.closed = true
	for _, o := range a.peers {
		o.hangUp()
	}
	a.mu.Unlock()
	a.asking.Wait()
}

// Look refreshes the data of the other nodes, waiting at most lookTimeout. The other methods return
// data as of the last Look.
func (a *All) Look(want Want) {
	now := steady.Now()
	for i, w := range wants {
		if want&w != 0 {
			a.wanted[i].Store(now.UnixMilli())
		}
	}
	live := a.livePeers()
	for _, o := range live {
		o.ask(want) // ask all first, so that they answer while a slow one is waited for
	}
	var late <-chan time.Time
nodes:
	for _, o := range live {
		for over := o.ask(want); over != nil; over = o.ask(want) {
			if late == nil {
				late = time.After(lookTimeout)
			}
			select {
			case <-over:
			case <-late:
				o.markLate()
				late = closedAlready
				continue nodes
			}
		}
	}
}

// closedAlready stands in for a timer that has fired.
var closedAlready = func() <-chan time.Time { c := make(chan time.Time); close(c); return c }()

// Stale makes the next Look ask again, so that it sees a change that was just made.
func (a *All) Stale() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, o := range a.peers {
		o.outdate()
	}
}

// interests returns what has been wanted recently.
func (a *All) interests() (want Want) {
	now := steady.Now().UnixMilli()
	for i, w := range wants {
		if now-a.wanted[i].Load() < interest.Milliseconds() {
			want |= w
		}
	}
	return want
}

// livePeers returns the other nodes that are up, and drops the snapshots of those that are down.
func (a *All) livePeers() (list []*peer) {
	outage := a.Outage()
	for n := range a.own.Definitions().Nodes() {
		if n.ID == a.own.ID() {
			continue
		}
		up := isUp(n, outage)
		switch o := a.peer(n.ID, up); {
		case o == nil:
		case up:
			list = append(list, o)
		default:
			o.leave()
		}
	}
	return list
}

// peer returns the state kept for a node. If there is none, it adds one if create is set and returns
// nil otherwise.
func (a *All) peer(id string, create bool) *peer {
	a.mu.Lock()
	defer a.mu.Unlock()
	o := a.peers[id]
	if o == nil && create && !a.closed {
		o = &peer{all: a, node: id}
		a.peers[id] = o
	}
	return o
}

// each calls f with the snapshot of every peer that is up, holding that peer's lock.
func (a *All) each(f func(p *snapshot)) {
	for _, o := range a.livePeers() {
		o.mu.RLock()
		if o.snapshot != nil {
			f(o.snapshot)
		}
		o.mu.RUnlock()
	}
}

// homeOf returns the peer that leads a queue, or nil if this node does.
func (a *All) homeOf(d *meta.Queue) *peer {
	if n, _, _ := a.own.Definitions().HomeOf(d.ID); n != nil && n.ID != a.own.ID() {
		return a.peer(n.ID, false)
	}
	return nil
}
