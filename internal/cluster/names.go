package cluster

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// dnsTimeout limits one DNS lookup, after which the name is looked up again. It leaves the resolver
// time to try another server, which it does after a few seconds.
const dnsTimeout = 30 * time.Second

// names resolves and caches the hosts of Config.Join. A slow or unresponsive DNS server does not block
// callers: they get the last known answer, and a late answer is used from then on.
type names struct {
	ctx    context.Context // cancelled when the node is closed
	lookup func(ctx context.Context, host string) ([]string, error)
	asking sync.WaitGroup

	mu    sync.Mutex
	hosts map[string]*hostName // guarded by mu
}

// hostName is the cached lookup result for a host.
type hostName struct {
	addresses []string
	err       error         // error of the latest lookup
	asked     chan struct{} // closed when the pending lookup finishes; nil if none is pending
}

// errUnanswered means that the first lookup of a host has not finished.
var errUnanswered = errors.New("no name server has answered yet")

// find returns the addresses of a host. On error it returns the last known addresses, if any.
func (s *names) find(ctx context.Context, host string) (addresses []string, err error) {
	if net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	answered := s.ask(host)
	timeout := time.NewTimer(answerTimeout)
	defer timeout.Stop()
	select {
	case <-answered:
	case <-timeout.C:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hosts[host]
	return h.addresses, h.err
}

// ask starts a lookup unless one is pending. The returned channel is closed when the lookup finishes.
func (s *names) ask(host string) (answered <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hosts[host]
	if h == nil {
		h = &hostName{err: errUnanswered}
		s.hosts[host] = h
	}
	if h.asked == nil {
		asked := make(chan struct{})
		h.asked = asked
		s.asking.Go(func() {
			ctx, cancel := context.WithTimeout(s.ctx, dnsTimeout)
			defer cancel()
			found, err := s.lookup(ctx, host)
			s.mu.Lock()
			defer s.mu.Unlock()
			if h.err = err; isAnswer(err) {
				h.addresses = found
			}
			h.asked = nil
			close(asked)
		})
	}
	return h.asked
}

// isAnswer reports whether a lookup result is definitive. "No such host" is definitive.
func isAnswer(err error) bool {
	var failure *net.DNSError
	return err == nil || errors.As(err, &failure) && failure.IsNotFound
}
