package undelivered

import (
	"slices"
	"sync"
	"time"

	"amqpd/exchange"
)

const (
	keptRoutes = 1024
	// formerRouteAge is the time after which a missing route counts as the normal state.
	formerRouteAge = 24 * time.Hour
)

// FormerRoutes holds the bindings that a virtual host has lost most recently. They tell a key that has lost its route
// from one that never had any, at no cost for each message. The zero value is empty. It is safe for concurrent use.
type FormerRoutes struct {
	mu   sync.Mutex
	list []formerRoute // oldest first; elements never change
}

type formerRoute struct {
	exchange.Binding
	removed int64 // unix ms
}

// Note records a binding that was removed.
func (f *FormerRoutes) Note(now int64, b exchange.Binding) {
	b.Arguments = nil // the headers of unroutable messages are not kept, so all of them must match
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.list) == keptRoutes {
		f.list = f.list[1:]
	}
	f.list = append(f.list, formerRoute{b, now})
}

// Explain sets FormerQueue in the rows that a removed binding would have routed. current is the virtual host's router.
func (f *FormerRoutes) Explain(now int64, current *exchange.Router, rows []Unroutable) {
	f.mu.Lock()
	list := f.list
	f.mu.Unlock()
	first := slices.IndexFunc(list, func(r formerRoute) bool { return now-r.removed < formerRouteAge.Milliseconds() })
	if first < 0 || len(rows) == 0 {
		return
	}
	former := exchange.NewRouter()
	for _, r := range list[first:] {
		copyExchange(current, former, r.Source)
		r.To = exchange.ToQueue       // the route ends here, even if it led to an exchange
		_, _ = former.Bind(r.Binding) // fails if the source is gone too
	}
	var result exchange.Result
	for i := range rows {
		u := &rows[i]
		if u.Exchange == "" {
			continue
		}
		copyExchange(current, former, u.Exchange) // its alternate exchange may have lost the binding
		err := former.Route(u.Exchange, &exchange.Message{Key: u.Key}, &result)
		if err == nil && len(result.Queues) > 0 {
			u.FormerQueue = result.Queues[0]
		}
	}
}

// copyExchange copies an exchange, with the exchanges and bindings that lead to it.
func copyExchange(from, to *exchange.Router, name string) {
	x, exists := from.Exchange(name)
	if _, copied := to.Exchange(name); copied || !exists {
		return
	}
	to.Put(x)
	for _, b := range slices.Collect(from.BindingsTo(exchange.ToExchange, name)) {
		copyExchange(from, to, b.Source)
		b.Arguments = nil
		_, _ = to.Bind(b) // fails if the source was just deleted
	}
}
