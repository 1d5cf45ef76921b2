package pki

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

// Source gives a long-lived client the current contents of its files at each connect. While they cannot be used,
// as in the middle of a renewal, it keeps the previous ones. It is safe for concurrent use.
type Source struct {
	o   Options
	log *slog.Logger

	mu      sync.Mutex
	tried   Contents  // guarded by mu: at the last load
	current *Material // guarded by mu
}

// Open loads the files for the first time.
func Open(o Options, log *slog.Logger) (*Source, error) {
	tried := ReadContents(o.Files())
	m, err := Load(o)
	if err != nil {
		return nil, err
	}
	return &Source{o: o, log: log, tried: tried, current: m}, nil
}

// Client returns the configuration for a connection to host.
func (s *Source) Client(host string) *tls.Config { return s.Current().Client(host) }

// Current returns what the next connection would use.
func (s *Source) Current() *Material {
	now := ReadContents(s.o.Files())
	s.mu.Lock()
	defer s.mu.Unlock()
	if now != s.tried {
		s.tried = now
		if err := s.reload(); err != nil {
			s.log.Error("TLS files have changed but cannot be used; keeping the old ones", "files", strings.Join(s.o.Files(), ","), "error", err)
		}
	}
	return s.current
}

// reload replaces current. The caller holds mu.
func (s *Source) reload() error {
	if err := s.tried.Check(); err != nil {
		return err
	}
	m, err := Load(s.o)
	if err == nil {
		s.current = m
	}
	return err
}

// Dialer returns a function for http.Transport.DialTLSContext. timeout limits a connect with its handshake.
func (s *Source) Dialer(timeout time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		d := tls.Dialer{NetDialer: &net.Dialer{Timeout: timeout}, Config: s.Client(cmp.Or(host, "localhost"))}
		return d.DialContext(ctx, network, address)
	}
}
