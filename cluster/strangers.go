package cluster

import (
	"log/slog"
	"maps"
	"net"
	"sync"
	"time"
)

// strangers remembers who was met that has no business here, so that the log names each address
// once in a while.
type strangers struct {
	log *slog.Logger

	mu   sync.Mutex
	seen map[string]time.Time // by what was logged
	full time.Time            // nothing is forgotten before
}

const (
	noSecret = "refused at a cluster port: no proof of this cluster's secret; further attempts from there are not logged for a while"
	foreign  = "a node with this cluster's secret belongs to another cluster and is ignored; to have it join, start it with an empty data directory"

	badCertificate = "a peer with this cluster's secret is refused because of its certificate"
	unencrypted    = "a node of an earlier release is refused because it connects without encryption; start it with cluster-encrypt"

	strangerPause = 10 * time.Minute // between two equal lines for one address
	maxStrangers  = 1000             // that are remembered
)

// met notes that somebody came, or was found, and says what is the matter.
func (s *strangers) met(address net.Addr, what string, args ...any) {
	host, _, err := net.SplitHostPort(address.String())
	if err != nil {
		host = address.String()
	}
	key, now := what+host, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if last, ok := s.seen[key]; ok && now.Sub(last) < strangerPause {
		return
	}
	if len(s.seen) >= maxStrangers {
		if now.Before(s.full) {
			return
		}
		s.full = now.Add(time.Minute)
		maps.DeleteFunc(s.seen, func(_ string, last time.Time) bool { return now.Sub(last) >= strangerPause })
	}
	if s.seen == nil {
		s.seen = map[string]time.Time{}
	}
	s.seen[key] = now
	s.log.Warn(what, append([]any{"address", host}, args...)...)
}
