package broker

import (
	"time"

	"amqpd/cluster/meta"
	"amqpd/exchange"
	"amqpd/store"
)

// history is what this node keeps of an x-recent-history exchange for queues that bind later: what its own
// clients have published. The messages are held in memory, one reference each. See recent_history_nodes.go for what
// the other nodes keep.
type history struct {
	*exchange.History[past]
	last int64 // when the newest was published
	// bound has how many messages had passed when a binding was made, where some had: another node may
	// replay them. Empty on a node that runs alone.
	bound map[bindingName]uint64
}

// past is a message that has passed an exchange.
type past struct {
	pos store.Pos
	at  int64 // when, unix ns; not before those that passed earlier
}

// bindingName tells the bindings of one exchange apart, on all nodes alike.
type bindingName struct{ DestinationType, Destination, Key, Arguments string }

func nameOf(d *meta.Binding) bindingName {
	return bindingName{d.DestinationType, d.Destination, d.Key, d.Arguments.Canonical()}
}

// boundLate is a new binding from an exchange with a history: so many messages had passed that on this node by
// then. Newer ones went by the binding.
type boundLate struct {
	*meta.Binding
	past uint64
}

// addBinding starts a binding. It returns how many messages have passed its source on this node, and whether
// there may be some, here or elsewhere, that are to be replayed. REQUIRES definitions.
func (v *vhost) addBinding(d *meta.Binding) (past uint64, replayed bool) {
	v.historyMu.Lock()
	defer v.historyMu.Unlock()
	if _, err := v.router.Bind(toBinding(d)); err != nil {
		v.b.log.Error("binding cannot be used", "source", d.Source, "destination", d.Destination, "error", err)
	}
	clustered := v.b.cluster != nil
	if h := v.histories[d.Source]; h != nil {
		past = h.Added()
		if clustered {
			h.bound[nameOf(d)] = past
		}
	}
	return past, past > 0 || clustered && v.router.Replays(d.Source)
}

// removeBinding ends a binding. REQUIRES definitions.
func (v *vhost) removeBinding(d *meta.Binding) {
	v.router.Unbind(toBinding(d))
	v.historyMu.Lock()
	defer v.historyMu.Unlock()
	if h := v.histories[d.Source]; h != nil {
		delete(h.bound, nameOf(d))
	}
}

// remember adds a message to the histories of the named exchanges, unless bindings have changed since the
// router was in the given generation: false, and it is to be routed again. So a message goes by a new
// binding or is in the history that is replayed to it, and never both.
func (v *vhost) remember(names []string, m *batchMessage, generation uint64) bool {
	v.historyMu.Lock()
	defer v.historyMu.Unlock()
	if v.router.Generation() != generation {
		return false
	}
	for _, name := range names {
		h := v.histories[name]
		if h == nil {
			x, ok := v.router.Exchange(name)
			if !ok {
				continue
			}
			if v.histories == nil {
				v.histories = make(map[string]*history)
			}
			h = &history{bound: make(map[bindingName]uint64)}
			h.History = exchange.NewHistory(exchange.HistoryLength(x.Arguments), func(p past) { v.b.store.Release(p.pos) })
			v.histories[name] = h
		}
		// A client may publish on one node and then on another within the millisecond of a batch's clock.
		h.last = max(h.last, time.Now().UnixNano())
		h.Add(past{v.b.store.PutTransient(m.env, m.forQueue(), m.body), h.last})
	}
	return true
}

// boundTo finds the queues behind one binding, for a message of the broker's own.
func (v *vhost) boundTo(t *batch, d *meta.Binding, m *batchMessage) []*queueRef {
	if d.DestinationType == "exchange" {
		queues, err := t.routeOwn(v, d.Destination, m)
		if err != nil {
			return nil
		}
		return queues
	}
	m.takeTraits()
	return v.named(nil, []string{d.Destination})
}

// forgetHistory drops what a deleted exchange kept.
func (v *vhost) forgetHistory(name string) {
	v.historyMu.Lock()
	defer v.historyMu.Unlock()
	if h := v.histories[name]; h != nil {
		h.Clear()
		delete(v.histories, name)
	}
}

// numbered is a message of a history with its number there.
type numbered struct {
	past
	number uint64
}

// kept lists at most so many messages of an exchange's history on this node, from one number up to another,
// without that, oldest first. A reference to each is the caller's.
func (v *vhost) kept(source string, from, to uint64, most int) (all []numbered) {
	v.historyMu.Lock()
	defer v.historyMu.Unlock()
	h := v.histories[source]
	if h == nil {
		return nil
	}
	for n, p := range h.Between(from, to) {
		if len(all) == most {
			break
		}
		v.b.store.Retain(p.pos, 1)
		all = append(all, numbered{p, n})
	}
	return all
}
