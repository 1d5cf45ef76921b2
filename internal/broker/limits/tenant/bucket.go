package tenant

import (
	"math"
	"slices"
	"sync"
	"time"
)

const (
	grantInterval = 10 * time.Millisecond // between two grants to waiting publishers
	grantShare    = 8                     // a publisher that need not wait takes 1/grantShare of the tokens
	maxGrant      = 1024                  // and at most this many
	demandWindow  = time.Second           // over which the rate in use is averaged
	demandMargin  = 1.1                   // a node asks for this much more than it uses
)

// bucket is this node's part of one max-publish-rate. A token is one message.
type bucket struct {
	mu       sync.Mutex
	limit    int64   // messages a second in the cluster; negative once it is cleared
	share    float64 // messages a second on this node
	burst    float64 // the most tokens
	tokens   float64 // negative after a frame with more messages than were granted
	filledAt time.Time
	line     []*grant // waiting publishers, oldest first
	serving  bool     // a call of serve is scheduled

	taken   int64   // tokens since the last sample
	waited  bool    // a publisher has waited since then
	average float64 // messages a second
	demand  float64 // messages a second as of the last sample; infinite if publishers wait
}

// grant is a publisher's place in line.
type grant struct {
	ready  chan struct{}
	tokens int64 // guarded by bucket.mu
}

func newBucket(limit int64, nodes int) *bucket {
	b := &bucket{filledAt: time.Now()}
	b.divide(limit, make([]float64, nodes-1))
	b.tokens = b.burst
	return b
}

// fill adds the tokens for the time that has passed. REQUIRES mu.
func (b *bucket) fill() {
	now := time.Now()
	b.tokens = min(b.tokens+b.share*now.Sub(b.filledAt).Seconds(), b.burst)
	b.filledAt = now
}

// spend removes n tokens, or returns them if n is negative. REQUIRES mu.
func (b *bucket) spend(n int64) {
	b.tokens -= float64(n)
	b.taken += n
}

// take returns some tokens, or else a place in line, which must be passed to leave.
func (b *bucket) take() (tokens int64, place *grant, limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fill()
	if b.limit < 0 || len(b.line) == 0 && b.tokens >= 1 {
		tokens = int64(min(max(b.tokens/grantShare, 1), maxGrant))
		b.spend(tokens)
		return tokens, nil, b.limit
	}
	place = &grant{ready: make(chan struct{})}
	b.line, b.waited = append(b.line, place), true
	b.schedule()
	return 0, place, b.limit
}

// leave gives up a place in line, and returns the tokens that it has got.
func (b *bucket) leave(place *grant) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if place.tokens == 0 {
		b.line = slices.DeleteFunc(b.line, func(g *grant) bool { return g == place })
	}
	return place.tokens
}

// refund takes back unused tokens. A negative number is a debt.
func (b *bucket) refund(tokens int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spend(-tokens)
}

// schedule arranges a call of serve if that can help anyone. REQUIRES mu.
func (b *bucket) schedule() {
	if !b.serving && len(b.line) > 0 && b.limit > 0 {
		b.serving = true
		time.AfterFunc(grantInterval, b.serve)
	}
}

// serve divides the tokens equally among those in line.
func (b *bucket) serve() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fill()
	for len(b.line) > 0 && b.tokens >= 1 {
		first := b.line[0]
		first.tokens = int64(min(max(b.tokens/float64(len(b.line)), 1), math.MaxInt32))
		b.spend(first.tokens)
		close(first.ready)
		b.line = b.line[1:]
	}
	b.serving = false
	b.schedule()
}

// sample updates the demand from what happened in the elapsed time.
func (b *bucket) sample(elapsed time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	weight := min(elapsed.Seconds()/demandWindow.Seconds(), 1)
	b.average += weight * (float64(b.taken)/elapsed.Seconds() - b.average)
	b.demand = max(b.average, 0) * demandMargin
	if b.waited || b.tokens < 0 {
		b.demand = math.Inf(1)
	}
	b.taken, b.waited = 0, len(b.line) > 0
}

func (b *bucket) lastDemand() float64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.demand
}

// divide sets the limit, and this node's share of it given the demands of the other nodes. The bursts of all nodes
// add up to one second's worth.
func (b *bucket) divide(limit int64, others []float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fill()
	if limit != b.limit { // those in line ask again, because their reason to wait has changed
		for _, g := range b.line {
			close(g.ready)
		}
		b.line = nil
	}
	b.limit, b.share, b.burst = limit, 0, 0
	if limit > 0 {
		b.share = fairShare(float64(limit), b.demand, others)
		b.burst = max(float64(limit)/float64(len(others)+1), 1+b.share*grantInterval.Seconds())
	}
}

// fairShare returns the part of total for the node whose demand is own. Small demands are met, large ones get equal
// parts of the rest, and what nobody asks for is divided among all.
func fairShare(total, own float64, others []float64) float64 {
	all := append(slices.Clone(others), own)
	slices.Sort(all)
	for i, demand := range all {
		if equal := total / float64(len(all)-i); demand >= equal {
			return min(own, equal)
		}
		total -= demand
	}
	return own + total/float64(len(all))
}
