package exchange

import (
	"fmt"
	"slices"
)

// Step says what one exchange would do with a message.
type Step struct {
	Exchange  string
	Type      Kind  // the type that the exchange routes by, see [Exchange.RoutesAs]
	Delay     int64 // milliseconds for which the exchange would hold the message first, or 0
	Random    bool  // the exchange picks only one of Matches, at random
	Matches   []Match
	Alternate string // the exchange that would get the message because nothing matches, or ""
}

// Match is a destination to which an exchange would pass a message.
type Match struct {
	Name    string
	Kind    DestinationKind
	Pattern string // for a topic exchange, the key of a binding that matches
}

// Explain says where a message would go, with one step for each exchange that the message would reach. Unlike [Router.Route],
// Explain also follows the message beyond a delay, and marks no binding as matched. The errors are those of Route.
func (r *Router) Explain(x string, m *Message) ([]Step, error) {
	cc, bcc, refused := m.senderKeys()
	if refused != nil {
		return nil, refused
	}
	res := &Result{explains: true}
	res.setKeys(m, cc, bcc)
	if x == "" {
		r.routeDefault(res)
		return []Step{{Type: Direct, Matches: res.matchedQueues()}}, nil
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	start := r.exchanges[x]
	if start == nil {
		return nil, fmt.Errorf("%w: %q", ErrNoExchange, x)
	}
	var steps []Step
	reached := []*node{start}
	wasDelayed := map[*node]bool{start: false} // has an entry for each of reached
	for i := 0; i < len(reached); i++ {
		n := reached[i]
		step := r.explainStep(n, m, res)
		if len(res.Holds) > 0 && !wasDelayed[n] { // the first delay spends the header x-delay
			step.Delay = res.Holds[0].Milliseconds
		}
		for _, next := range res.pending {
			if _, isReached := wasDelayed[next]; !isReached {
				wasDelayed[next] = wasDelayed[n] || step.Delay > 0
				reached = append(reached, next)
			}
		}
		steps = append(steps, step)
	}
	return steps, nil
}

// explainStep routes a message from one exchange, and leaves the exchanges that come next in res.pending.
func (r *Router) explainStep(n *node, m *Message, res *Result) Step {
	routesAs, _ := n.x.RoutesAs()
	step := Step{Exchange: n.x.Name, Type: routesAs.Name}
	res.reset()
	r.routeFrom(n, m, res)
	if res.hits == 0 {
		if len(res.pending) > 0 {
			step.Alternate = n.x.Alternate
		}
		return step
	}
	step.Random = step.Type == Random || step.Type == LocalRandom
	if step.Random {
		for _, b := range n.from.list() {
			res.add(b.dest)
		}
	}
	step.Matches = res.matchedQueues()
	for _, next := range res.pending {
		step.Matches = append(step.Matches, Match{Name: next.x.Name, Kind: ToExchange})
	}
	if step.Type == Topic {
		r.addPatterns(step.Matches, n, m, res.keys)
	}
	return step
}

// matchedQueues returns the queues of a result in the order of their names.
func (r *Result) matchedQueues() (matches []Match) {
	for _, name := range slices.Sorted(slices.Values(r.Queues)) {
		matches = append(matches, Match{Name: name, Kind: ToQueue})
	}
	return matches
}

// addPatterns finds the binding behind each match of a topic exchange. A matcher reports only destinations, so each binding
// of a matched destination is tried alone.
func (r *Router) addPatterns(matches []Match, n *node, m *Message, keys [][]byte) {
	unexplained := make(map[Match]*Match, len(matches))
	for i := range matches {
		unexplained[matches[i]] = &matches[i]
	}
	alone, res := newTopic(n.x, r.env), &Result{explains: true}
	for _, b := range n.from.list() {
		destination := Match{Name: b.dest.name, Kind: b.dest.kind}
		match := unexplained[destination]
		if match == nil {
			continue
		}
		res.reset()
		alone.add(b)
		alone.match(m, keys, res)
		alone.remove(b)
		if res.hits > 0 {
			match.Pattern = b.key
			delete(unexplained, destination)
		}
	}
}
