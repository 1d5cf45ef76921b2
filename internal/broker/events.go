package broker

import (
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/internal/cluster/meta"
)

// Event reports that a definition, connection or transfer was created, changed or deleted. Channels
// and consumers have no events, because clients create them by the thousand.
type Event struct {
	Kind   string // "queue", "exchange", "binding", "vhost", "user", "connection", "transfer", "policy", "permission", ...
	Action string // "created", "deleted", or "changed", which may also mean created
	Vhost  string // "" for objects outside virtual hosts
	Name   string // for a binding the source, for a permission the user, for a transfer the ID
	To     string // destination of a binding, otherwise ""
	User   string // user of a connection or transfer, otherwise ""
}

// watchers lists the subscribers to events.
type watchers struct {
	any  atomic.Bool // list is not empty; checked before an event is built
	mu   sync.Mutex
	list []*func(Event) // guarded by mu
}

// Watch calls f with every event, in order, until stop is called. f runs with locks held, so it must
// return quickly and must not call the broker. It is not called after stop returns.
func (b *Broker) Watch(f func(Event)) (stop func()) {
	w := &b.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	w.list = append(w.list, &f)
	w.any.Store(true)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.list = slices.DeleteFunc(w.list, func(g *func(Event)) bool { return g == &f })
		w.any.Store(len(w.list) > 0)
	}
}

// notify passes events to all watchers.
func (w *watchers) notify(events ...Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range events {
		for _, f := range w.list {
			(*f)(e)
		}
	}
}

// notifyChange sends the events for a change of definitions. REQUIRES definitions.
func (b *Broker) notifyChange(r *meta.Result) {
	if !b.watchers.any.Load() {
		return
	}
	b.watchers.notify(objectEvents("deleted", &r.Removed)...)
	b.watchers.notify(objectEvents("created", &r.Added)...)
	for _, s := range r.Settings {
		action := "changed"
		if s.Cleared {
			action = "deleted"
		}
		b.watchers.notify(Event{Kind: s.Kind, Action: action, Vhost: s.Vhost, Name: s.Name})
	}
}

// objectEvents returns an event with the given action for each object.
func objectEvents(action string, o *meta.Objects) []Event {
	var list []Event
	for _, name := range o.Vhosts {
		list = append(list, Event{Kind: "vhost", Action: action, Vhost: name, Name: name})
	}
	for _, name := range o.Users {
		list = append(list, Event{Kind: "user", Action: action, Name: name})
	}
	for _, x := range o.Exchanges {
		list = append(list, Event{Kind: "exchange", Action: action, Vhost: x.Vhost, Name: x.Name})
	}
	for _, q := range o.Queues {
		list = append(list, Event{Kind: "queue", Action: action, Vhost: q.Vhost, Name: q.Name})
	}
	for _, k := range o.Bindings {
		list = append(list, Event{Kind: "binding", Action: action, Vhost: k.Vhost, Name: k.Source, To: k.Destination})
	}
	return list
}

// notifyConnection sends the event for an opened or closed connection.
func (b *Broker) notifyConnection(s *session, action string) {
	if b.watchers.any.Load() {
		b.watchers.notify(Event{Kind: "connection", Action: action, Vhost: s.vhost, Name: s.id.Name, User: s.user})
	}
}
