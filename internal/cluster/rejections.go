package cluster

import (
	"log/slog"
	"maps"
	"net"
	"sync"
	"time"
)

// rejectionLog logs rejected peers, rate-limited by address and reason.
type rejectionLog struct {
	log *slog.Logger

	mu   sync.Mutex
	seen map[string]time.Time // last log time, by message and host
	full time.Time            // seen is not pruned before this time
}

const (
	noSecret = "refused at a cluster port: no proof of this cluster's secret; further attempts from there are not logged for a while"
	foreign  = "a node with this cluster's secret belongs to another cluster and is ignored; to have it join, start it with an empty data directory"

	badCertificate = "a peer with this cluster's secret is refused because of its certificate"
	oldRelease     = "a node is refused because of its release"

	rejectionLogInterval = 10 * time.Minute // minimum time between identical messages for one address
	maxRejections        = 1000             // maximum size of seen
)

// report logs why the peer at address was rejected, unless that was logged recently.
func (s *rejectionLog) report(address net.Addr, what string, args ...any) {
	host, _, err := net.SplitHostPort(address.String())
	if err != nil {
		host = address.String()
	}
	key, now := what+host, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if last, ok := s.seen[key]; ok && now.Sub(last) < rejectionLogInterval {
		return
	}
	if len(s.seen) >= maxRejections {
		if now.Before(s.full) {
			return
		}
		s.full = now.Add(time.Minute)
		maps.DeleteFunc(s.seen, func(_ string, last time.Time) bool { return now.Sub(last) >= rejectionLogInterval })
	}
	if s.seen == nil {
		s.seen = map[string]time.Time{}
	}
	s.seen[key] = now
	s.log.Warn(what, append([]any{"address", host}, args...)...)
}
