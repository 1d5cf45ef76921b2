package peer

import (
	"sync"

	"amqpd/internal/plumbing/steady"
)

// warnPeriod is the shortest time, in ms, between two equal warnings about a queue's messages, and
// warnMost is the number of different ones in that time.
const (
	warnPeriod = 10_000
	warnMost   = 100
)

// warnings limits what clients can make the node log by publishing.
type warnings struct {
	mu    sync.Mutex
	since int64            // guarded by mu: start of the period in unix ms
	given map[warning]bool // guarded by mu
}

type warning struct {
	queue uint64
	why   string
}

// MayWarn reports whether a warning about a queue, or about none if that is 0, may be logged now.
func (n *Node) MayWarn(queue uint64, why string) bool {
	s, w, now := &n.warnings, warning{queue, why}, steady.Now().UnixMilli()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.given == nil || now-s.since >= warnPeriod || now < s.since-warnPeriod {
		s.since, s.given = now, map[warning]bool{}
	}
	if s.given[w] || len(s.given) == warnMost {
		return false
	}
	s.given[w] = true
	return true
}
