package recenthistory

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"amqpd/exchange"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/steady"
	"amqpd/store"
)

// Host is what the histories need of the broker.
type Host interface {
	Clustered() bool
	// Unreadable logs and counts a failed read.
	Unreadable(err error, where ...slog.Attr) (lost bool)
}

// Failures holds, by node number, the process whose failure to return a history was already logged.
type Failures [meta.MaxNodes + 1]atomic.Uint64

// Set is this node's histories in one virtual host. It is safe for concurrent use.
type Set struct {
	Vhost    string
	Router   *exchange.Router
	Store    *store.Store
	Node     *peer.Node
	Host     Host
	Failures *Failures // shared by the node's sets

	bytes atomic.Int64 // the sum of entry.size

	mu        sync.Mutex
	histories map[string]*history // guarded by mu; by exchange
}

// history holds the latest messages that this node's clients published to an x-recent-history
// exchange, for queues that bind later. They are transient, with one store reference each.
type history struct {
	*exchange.History[entry]
	last int64 // time of the newest message
	// bound records, for each binding, how many messages had been added when it was created, because
	// another node may replay those. It is empty on a single node.
	bound map[bindingName]uint64
}

// entry is a message in a history.
type entry struct {
	pos  store.Pos
	at   int64 // publish time in unix ns; never decreases within a history
	size int64 // in bytes; 0 for another node's
}

// bindingName identifies a binding of one exchange, and is the same on all nodes.
type bindingName struct{ DestinationType, Destination, Key, Arguments string }

func nameOf(d *meta.Binding) bindingName {
	return bindingName{d.DestinationType, d.Destination, d.Key, d.Arguments.Canonical()}
}

// NewBinding is a new binding from an exchange with a history. Past is the number of messages that
// this node's history had seen at that moment. Later messages were routed through the binding.
type NewBinding struct {
	*meta.Binding
	Past uint64
}

// Bind adds a binding to the router. It returns the number of messages that the source's local
// history has seen, and whether any node may have messages to replay.
func (s *Set) Bind(d *meta.Binding, route exchange.Binding) (past uint64, replayed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.Router.Bind(route); err != nil {
		s.Node.Log().Error("binding cannot be used", "source", d.Source, "destination", d.Destination, "error", err)
	}
	clustered := s.Host.Clustered()
	if h := s.histories[d.Source]; h != nil {
		past = h.Added()
		if clustered {
			h.bound[nameOf(d)] = past
		}
	}
	return past, past > 0 || clustered && s.Router.Replays(d.Source)
}

// Unbind removes a binding from the router.
func (s *Set) Unbind(d *meta.Binding, route exchange.Binding) {
	s.Router.Unbind(route)
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.histories[d.Source]; h != nil {
		delete(h.bound, nameOf(d))
	}
}

// Remember adds a message to the histories of the named exchanges. If the bindings have changed since
// generation, it returns false and the message must be routed again. So a new binding gets a message
// either by routing or by replay, never both.
func (s *Set) Remember(names []string, env, header, body []byte, generation uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Router.Generation() != generation {
		return false
	}
	for _, name := range names {
		h := s.histories[name]
		if h == nil {
			x, ok := s.Router.Exchange(name)
			if !ok {
				continue
			}
			if s.histories == nil {
				s.histories = make(map[string]*history)
			}
			h = &history{bound: make(map[bindingName]uint64)}
			h.History = exchange.NewHistory(exchange.HistoryLength(x.Arguments), s.release)
			s.histories[name] = h
		}
		// The batch's clock is too coarse: a client may publish on two nodes within one millisecond.
		h.last = max(h.last, steady.Now().UnixNano())
		size := int64(len(env) + len(header) + len(body))
		s.bytes.Add(size)
		h.Add(entry{s.Store.PutTransient(env, header, body), h.last, size})
	}
	return true
}

func (s *Set) release(e entry) {
	s.bytes.Add(-e.size)
	s.Store.Release(e.pos)
}

// Bytes returns the size of all messages.
func (s *Set) Bytes() int64 { return s.bytes.Load() }

// Forget drops the history of a deleted exchange.
func (s *Set) Forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.histories[name]; h != nil {
		h.Clear()
		delete(s.histories, name)
	}
}

// numbered is a history entry with its position in the history.
type numbered struct {
	entry
	number uint64
}

// between returns up to most entries of a local history with numbers in [from, to), oldest first.
// The caller releases their references.
func (s *Set) between(source string, from, to uint64, most int) (all []numbered) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.histories[source]
	if h == nil {
		return nil
	}
	for n, p := range h.Between(from, to) {
		if len(all) == most {
			break
		}
		s.Store.Retain(p.pos, 1)
		all = append(all, numbered{p, n})
	}
	return all
}

// Bindings returns the number of an exchange's bindings that are recorded for other nodes.
func (s *Set) Bindings(source string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.histories[source]; h != nil {
		return len(h.bound)
	}
	return 0
}
