package clientid

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/plumbing/steady"
)

// Timeout limits the wait for the previous holders of a client ID.
const Timeout = 3 * time.Second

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

// Claim is a local connection's claim to a client ID.
type Claim struct {
	close   func() // closes the connection
	id      clientID
	stamp   claimStamp
	ended   chan struct{} // closed by Release
	granted atomic.Bool   // its connection no longer waits
	// awaitedUntil is when the connection that takes over stops waiting for this one; nil until there is one.
	awaitedUntil atomic.Pointer[time.Time]
}

// clientIDs holds the claims of a node's connections.
type clientIDs struct {
	mu      sync.Mutex
	claims  map[clientID][]*Claim // guarded by mu: oldest first; all but the last are ending
	clock   uint64                // guarded by mu: the latest claimStamp.time
	waiting map[clientID]bool     // guarded by mu: see Registry.KeepPlace
}

// Claim claims a client ID for a connection, and returns the channels that are closed when its previous holders have
// ended. takenOver is called at most once, to close the connection for a newer one, and must not block.
func (s *Registry) Claim(vhost, id string, takenOver func()) (k *Claim, waits []<-chan struct{}) {
	k = &Claim{close: takenOver, id: clientID{vhost, id}, stamp: claimStamp{node: s.node.ID()}, ended: make(chan struct{})}
	waits = evict(s.ids.add(k), Timeout)
	return k, append(waits, s.announce(k)...)
}

// Grant notes that the connection has stopped waiting. It returns false if a newer claim has come meanwhile.
func (k *Claim) Grant() bool {
	k.granted.Store(true)
	return k.awaitedUntil.Load() == nil
}

// Superseded reports whether a newer connection has the ID, and no longer waits for this one.
func (k *Claim) Superseded() bool {
	until := k.awaitedUntil.Load()
	return until != nil && !time.Now().Before(*until)
}

// add stamps and lists a new claim, and returns the older ones to its ID.
func (s *clientIDs) add(k *Claim) (older []*Claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock = max(s.clock+1, uint64(steady.Now().UnixNano()))
	k.stamp.time = s.clock
	if s.claims == nil {
		s.claims = map[clientID][]*Claim{}
	}
	older = slices.Clone(s.claims[k.id])
	s.claims[k.id] = append(s.claims[k.id], k)
	return older
}

// before returns the claims to an ID that are older than another node's.
func (s *clientIDs) before(id clientID, stamp claimStamp) (older []*Claim) {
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
func (s *clientIDs) all() (list []*Claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, claims := range s.claims {
		list = append(list, claims...)
	}
	return list
}

// Release unlists the claim of a connection that has ended.
func (s *Registry) Release(k *Claim) {
	s.ids.mu.Lock()
	defer s.ids.mu.Unlock()
	if rest := slices.DeleteFunc(s.ids.claims[k.id], func(o *Claim) bool { return o == k }); len(rest) > 0 {
		s.ids.claims[k.id] = rest
	} else {
		delete(s.ids.claims, k.id)
	}
	close(k.ended)
}

// evict closes the connections of claims for a newer one, which waits for them as long as wait. It returns
// the channels that are closed when they have ended.
func evict(claims []*Claim, wait time.Duration) (ended []<-chan struct{}) {
	for _, k := range claims {
		ended = append(ended, k.ended)
		if k.awaitedUntil.CompareAndSwap(nil, new(time.Now().Add(wait))) {
			k.close()
		}
	}
	return ended
}

// Await waits until all channels are closed, ctx ends, or Timeout has passed.
func Await(ctx context.Context, all []<-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	for _, done := range all {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}
