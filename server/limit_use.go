package server

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/api/limituse"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/plumbing/tick"
)

const (
	expiryPoll     = 5 * time.Second
	expiryReminder = 24 * time.Hour // between two equal warnings
)

// hostLimits holds the limits and dates that the broker does not know. The zero value is ready.
type hostLimits struct {
	mu        sync.Mutex
	expiries  []limituse.Use                 // guarded by mu
	listeners map[*atomic.Int64]limituse.Use // guarded by mu; by their counts of connections
}

// list is for broker.Broker.ReportLimits.
func (h *hostLimits) list() (uses []limituse.Use) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for open, u := range h.listeners {
		u.Used = min(open.Load(), u.Max) // a connection counts while it is refused
		uses = append(uses, u)
	}
	slices.SortFunc(uses, func(a, b limituse.Use) int { return cmp.Compare(a.Name, b.Name) })
	return append(uses, h.expiries...)
}

// addListener lists a listener's limit until removeListener, and returns the counter of its connections.
func (h *hostLimits) addListener(key limituse.Key, most int) *atomic.Int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listeners == nil {
		h.listeners = map[*atomic.Int64]limituse.Use{}
	}
	open := new(atomic.Int64)
	h.listeners[open] = limituse.Use{Key: key, Unit: "connections", Max: int64(most)}
	return open
}

func (h *hostLimits) removeListener(open *atomic.Int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.listeners, open)
}

func (h *hostLimits) setExpiries(uses []limituse.Use) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.expiries = uses
}

// watchExpiries keeps the dates of the listeners, the cluster and the node's TLS clients current until ctx is done.
// Nothing waits for it to end, because a reading may hang on a dead file system.
func (p *process) watchExpiries(ctx context.Context, node string, clients []*pki.Source) {
	var warned expiryWarnings
	for {
		var all []pki.Expiry
		for _, loaded := range p.loadedTLS() {
			all = append(all, loaded.Expiries()...)
		}
		for _, source := range clients {
			all = append(all, source.Current().Expiries()...)
		}
		uses := expiryUses(node, all)
		p.limits.setExpiries(uses)
		warned = warned.renew(p.log, uses, time.Now())
		select {
		case <-ctx.Done():
			return
		case <-tick.Next(expiryPoll):
		}
	}
}

// expiryUses returns the first date of each file. Listeners often share their files.
func expiryUses(node string, all []pki.Expiry) (uses []limituse.Use) {
	slices.SortStableFunc(all, func(a, b pki.Expiry) int { return a.Until.Compare(b.Until) })
	for _, e := range all {
		key := limituse.Key{Limit: e.Option, Scope: limituse.File, Name: e.File, Node: node}
		uses = append(uses, limituse.Use{Key: key, Unit: e.What, ValidFrom: e.From.UnixMilli(), ExpiresAt: e.Until.UnixMilli()})
	}
	return limituse.Merge(uses)
}

// expiryWarnings holds when each warning was last logged.
type expiryWarnings map[expiryWarning]time.Time

type expiryWarning struct {
	limituse.Key
	text string
}

// renew logs the warnings that are due, and returns those that still apply.
func (w expiryWarnings) renew(log *slog.Logger, uses []limituse.Use, now time.Time) expiryWarnings {
	next := expiryWarnings{}
	for _, u := range uses {
		if !u.ExpiresSoon(now.UnixMilli()) {
			continue
		}
		warning := expiryWarning{u.Key, "a " + u.Unit + " expires soon"}
		if u.ExpiresAt <= now.UnixMilli() {
			warning.text = "a " + u.Unit + " has expired"
		}
		next[warning] = w[warning]
		if now.Sub(w[warning]) >= expiryReminder {
			log.Warn(warning.text, "setting", u.Limit, "file", u.Name, "expires", time.UnixMilli(u.ExpiresAt).UTC())
			next[warning] = now
		}
	}
	return next
}
