package broker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/protocol"
)

// A connection claims its client ID on its own node and on all others that answer. Each node closes its
// connections with older claims to that ID, and answers when they have ended. Raft takes no part, so
// clients can connect without a majority.

// claimTimeout limits the wait for the previous holders of a client ID.
const claimTimeout = 3 * time.Second

// clientID identifies a client in the cluster.
type clientID struct{ vhost, id string }

// claimStamp orders claims. Its time is in unix ns, and later than that of every claim that the node has
// seen, so that a clock that is behind does not make a new connection lose.
type claimStamp struct {
	time uint64
	node string
}

func (s claimStamp) before(o claimStamp) bool {
	return s.time < o.time || s.time == o.time && s.node < o.node
}

// idClaim is a local connection's claim to a client ID.
type idClaim struct {
	c       *conn
	id      clientID
	stamp   claimStamp
	ended   chan struct{} // closed by release
	granted atomic.Bool   // Claim has returned
	// awaitedUntil is when the connection that takes over stops waiting for this one; nil until there is one.
	awaitedUntil atomic.Pointer[time.Time]
}

// clientIDs holds the claims of a node's connections.
type clientIDs struct {
	mu     sync.Mutex
	claims map[clientID][]*idClaim // guarded by mu: oldest first; all but the last are ending
	clock  uint64                  // guarded by mu: the latest claimStamp.time
}

func (n *namedClient) Claim() error {
	c := n.c
	if c.state != running || n.claim != nil {
		return c.clientError(errors.New("the codec claims a client ID twice, or before the connection is open"))
	}
	if !c.b.hasSessions() {
		return amqp.NotImplemented(0, "client IDs need all nodes of the cluster to be upgraded")
	}
	n.claim = &idClaim{c: c, id: clientID{c.vhost.name, c.login.allowed.ClientID}, ended: make(chan struct{})}
	k := n.claim
	waits := evict(c.b.clientIDs.add(k), claimTimeout)
	err := c.holdFor(append(waits, c.b.peers.clients.claim(k)...))
	if k.granted.Store(true); err != nil {
		return err
	}
	if k.awaitedUntil.Load() != nil {
		return protocol.ErrTakenOver
	}
	return nil
}

func (n *namedClient) Superseded() bool {
	if n.claim == nil {
		return false
	}
	until := n.claim.awaitedUntil.Load()
	return until != nil && !time.Now().Before(*until)
}

// add stamps and lists a new claim, and returns the older ones to its ID.
func (s *clientIDs) add(k *idClaim) (older []*idClaim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock = max(s.clock+1, uint64(time.Now().UnixNano()))
	k.stamp = claimStamp{s.clock, k.c.b.node.ID()}
	if s.claims == nil {
		s.claims = map[clientID][]*idClaim{}
	}
	older = slices.Clone(s.claims[k.id])
	s.claims[k.id] = append(s.claims[k.id], k)
	return older
}

// before returns the claims to an ID that are older than another node's.
func (s *clientIDs) before(id clientID, stamp claimStamp) (older []*idClaim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock = max(s.clock, stamp.time)
	for _, k := range s.claims[id] {
		if k.stamp.before(stamp) {
			older = append(older, k)
		}
	}
	return older
}

// all returns all claims.
func (s *clientIDs) all() (list []*idClaim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, claims := range s.claims {
		list = append(list, claims...)
	}
	return list
}

// giveUp releases the claim of a connection that has ended, once the other nodes have what it has published
// and settled. relays are those that it had.
func (k *idClaim) giveUp(relays map[string]*relay) {
	b, forwarded := k.c.b, k.c.remote.lastForwarded
	peers := &b.peers.clients
	waits := peers.syncServed()
	for node, r := range relays {
		if r.consumed && peers.answers(node) {
			waits = append(waits, r.gone)
		}
	}
	if len(waits)+len(forwarded) == 0 {
		b.clientIDs.release(k)
		return
	}
	b.life.readers.Go(func() {
		defer b.clientIDs.release(k)
		ctx, cancel := context.WithTimeout(b.node.Context(), claimTimeout)
		defer cancel()
		awaitClosed(ctx, waits)
		for node, number := range forwarded {
			for ctx.Err() == nil && peers.answers(node) && !b.peers.forwarders.to(node).isAcked(number) {
				b.node.Sleep(forwardPoll)
			}
		}
	})
}

// release unlists the claim of a connection that has ended.
func (s *clientIDs) release(k *idClaim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if rest := slices.DeleteFunc(s.claims[k.id], func(o *idClaim) bool { return o == k }); len(rest) > 0 {
		s.claims[k.id] = rest
	} else {
		delete(s.claims, k.id)
	}
	close(k.ended)
}

// evict closes the connections of claims for a newer one, which waits for them as long as wait. It returns
// the channels that are closed when they have ended.
func evict(claims []*idClaim, wait time.Duration) (ended []<-chan struct{}) {
	for _, k := range claims {
		ended = append(ended, k.ended)
		if !k.awaitedUntil.CompareAndSwap(nil, new(time.Now().Add(wait))) {
			continue
		}
		k.c.retire()
		k.c.post(func() {
			k.c.Log().Info("closing the connection: another one has taken over its client ID", slog.String("client_id", amqp.Cut(k.id.id, amqp.MaxShortString)))
			k.c.codec.Close(protocol.ErrTakenOver)
		})
	}
	return ended
}

// holdFor is hold for several channels, and returns after claimTimeout at the latest.
func (c *conn) holdFor(all []<-chan struct{}) error {
	if len(all) == 0 {
		return nil
	}
	return c.holdDuring(func(ctx context.Context) { awaitClosed(ctx, all) })
}

// awaitClosed waits until all channels are closed, ctx ends, or claimTimeout has passed.
func awaitClosed(ctx context.Context, all []<-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	for _, done := range all {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}
