package importplan

import (
	"slices"
	"strings"

	"amqpd/exchange"
	"amqpd/internal/policy"
)

// Topology gives Routes the exchanges, bindings and queues of one virtual host.
type Topology interface {
	// Exchange returns the type by which an exchange routes, and its settings. It is not asked for the default exchange.
	Exchange(name string) (kind string, s policy.Settings, exists bool)
	// Bindings returns the bindings whose source is the exchange.
	Bindings(exchange string) []Binding
	HasQueue(name string) bool
	// Queue describes a queue for which HasQueue is true.
	Queue(name string) (Place, Contents)
}

// Binding is a binding without its source.
type Binding struct {
	Key, Destination string
	ToExchange       bool
	Arguments        string // as JSON. They only tell bindings apart, so a topology may leave them out if no binding is deleted
}

// Routes finds out which queues a dead letter or an unroutable message can reach. It remembers its answers, because many
// queues share one dead-letter exchange. It is not safe for concurrent use.
type Routes struct {
	topology  Topology
	exchanges map[string]*routingExchange // nil for an exchange that does not exist
	found     map[hop]*route
}

// NewRoutes returns the routes of a topology, which must not change afterwards.
func NewRoutes(t Topology) *Routes {
	return &Routes{topology: t, exchanges: map[string]*routingExchange{}, found: map[hop]*route{}}
}

// hop is the exchange to which messages are sent.
type hop struct {
	exchange string
	key      string
	hasKey   bool // otherwise each message has its own routing key, which may be any
}

func deadLetterHop(s *policy.Settings) hop {
	return hop{s.DeadLetterExchange, s.DeadLetterKey, s.HasDeadLetterKey}
}

// route is where the messages of a hop can end up.
type route struct {
	targets  []target
	anyQueue bool                    // they reach the default exchange with their own keys
	bindings map[sourcedBinding]bool // all that they can pass
	lacksKey map[*route]bool         // the answers of lacksKeyOf
}

// lacksKeyOf reports whether an earlier route has a binding for which r has none with the same source, key and arguments.
func (r *route) lacksKeyOf(earlier *route) bool {
	if lacks, known := r.lacksKey[earlier]; known {
		return lacks
	}
	type match struct{ source, key, arguments string }
	lost := map[match]bool{}
	for b := range earlier.bindings {
		lost[match{b.source, b.Key, b.Arguments}] = true
	}
	for b := range r.bindings {
		delete(lost, match{b.source, b.Key, b.Arguments})
	}
	r.lacksKey[earlier] = len(lost) > 0
	return len(lost) > 0
}

// sourcedBinding is a binding with the name of its source.
type sourcedBinding struct {
	source string
	Binding
}

// target is a queue on a route.
type target struct {
	queue   string
	certain bool // every message gets there, unless another binding takes the message
}

// reach tells how far the messages of a hop get. The queue from which they come does not count as a target, because the
// broker drops a dead letter that would circle.
func (r *Routes) reach(h hop, from string) FateKind {
	if r == nil {
		return DeadLettered
	}
	if h.exchange != "" && r.exchange(h.exchange) == nil {
		return NoExchange
	}
	found, kind := r.follow(h), NoQueue
	if found.anyQueue {
		kind = SomeKeys
	}
	for _, t := range found.targets {
		switch {
		case t.queue == from:
		case t.certain:
			return DeadLettered
		default:
			kind = SomeKeys
		}
	}
	return kind
}

// SendsDeadLettersTo reports whether a binding can lead the dead letters of p to a queue.
func (p Place) SendsDeadLettersTo(queue string) bool {
	if !p.Settings.DeadLetter || p.Routes == nil {
		return false
	}
	return slices.ContainsFunc(p.Routes.follow(deadLetterHop(p.Settings)).targets, func(t target) bool { return t.queue == queue })
}

func (r *Routes) follow(h hop) *route {
	if r.found[h] == nil {
		r.found[h] = &route{bindings: map[sourcedBinding]bool{}, lacksKey: map[*route]bool{}}
		r.visit(r.found[h], h, true, map[visit]bool{})
	}
	return r.found[h]
}

// visit is an exchange that has been reached, either by every message or by some.
type visit struct {
	exchange string
	certain  bool
}

// visit adds the queues behind an exchange to a route.
func (r *Routes) visit(found *route, h hop, certain bool, seen map[visit]bool) {
	if seen[visit{h.exchange, certain}] {
		return
	}
	seen[visit{h.exchange, certain}] = true
	if h.exchange == "" {
		found.anyQueue = found.anyQueue || !h.hasKey
		if h.hasKey && r.topology.HasQueue(h.key) {
			found.targets = append(found.targets, target{h.key, certain})
		}
		return
	}
	x := r.exchange(h.exchange)
	if x == nil {
		return
	}
	all, some := x.matches(h)
	for i, b := range slices.Concat(all, some) {
		found.bindings[sourcedBinding{h.exchange, b}] = true
		takesAll := certain && i < len(all)
		switch {
		case b.ToExchange:
			r.visit(found, hop{b.Destination, h.key, h.hasKey}, takesAll, seen)
		case r.topology.HasQueue(b.Destination):
			found.targets = append(found.targets, target{b.Destination, takesAll})
		}
	}
	if len(all) == 0 && x.settings.HasAlternate {
		r.visit(found, hop{x.settings.AlternateExchange, h.key, h.hasKey}, certain, seen)
	}
}

// routingExchange is an exchange whose bindings are indexed by their keys.
type routingExchange struct {
	kind     string
	settings policy.Settings
	bindings []Binding
	literal  map[string][]Binding              // those that match only their own key
	patterns map[string]*exchange.TopicPattern // the keys with wildcards, in a topic exchange
	wild     []Binding                         // the bindings with such keys
}

func (r *Routes) exchange(name string) *routingExchange {
	if x, known := r.exchanges[name]; known {
		return x
	}
	kind, settings, exists := r.topology.Exchange(name)
	if !exists {
		r.exchanges[name] = nil
		return nil
	}
	x := &routingExchange{
		kind: kind, settings: settings, bindings: r.topology.Bindings(name),
		literal: map[string][]Binding{}, patterns: map[string]*exchange.TopicPattern{},
	}
	for _, b := range x.bindings {
		if kind == "topic" && strings.ContainsAny(b.Key, "*#") {
			x.patterns[b.Key] = exchange.NewTopicPattern(b.Key)
			x.wild = append(x.wild, b)
		} else {
			x.literal[b.Key] = append(x.literal[b.Key], b)
		}
	}
	r.exchanges[name] = x
	return x
}

// spreading has the exchange types that give every message to at least one binding, whatever its key and headers.
var spreading = []string{"fanout", exchange.Random, exchange.ModulusHash, exchange.ConsistentHash, exchange.RecentHistory}

// matches returns the bindings that between them take all messages of a hop, and those that may take some.
func (x *routingExchange) matches(h hop) (all, some []Binding) {
	switch {
	case slices.Contains(spreading, x.kind):
		return x.bindings, nil
	case h.hasKey && (x.kind == "direct" || x.kind == "topic"):
		all = slices.Clone(x.literal[h.key])
		for _, b := range x.wild {
			if x.patterns[b.Key].Matches([]byte(h.key)) {
				all = append(all, b)
			}
		}
		return all, nil
	}
	for _, b := range x.bindings {
		if x.kind == "topic" && b.Key == "#" {
			all = append(all, b)
		} else {
			some = append(some, b)
		}
	}
	return all, some
}
