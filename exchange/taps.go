package exchange

import (
	"maps"
	"slices"
	"sync"
)

// Taps holds subscriptions to topic exchanges that have no queue. They come and go with connections, so
// unlike bindings they leave cached routes valid: a [Result] only names the tapped exchanges on a message's
// path, and the caller asks Match. Exchanges are known by name and need not exist. The zero value is ready to
// use, and it is safe for concurrent use.
type Taps struct {
	mu    sync.RWMutex
	tries map[tapSource]*trie
	ids   destinations
	byID  []*Tap

	counts   map[tapSource]map[string]int // the number of taps by key
	watchers map[tapSource][]chan<- struct{}
}

type tapSource struct{ vhost, exchange string }

// TapKey is a topic pattern on an exchange.
type TapKey struct{ Vhost, Exchange, Key string }

// Tap is a subscriber.
type Tap struct {
	// Owner is what Match returns for it. Set it before the first Add.
	Owner any

	dest *destination // nil while it has no keys
	keys int
}

// Add subscribes tap to a key that it does not have yet. The caller then calls [Router.MarkTapped].
func (s *Taps) Add(tap *Tap, k TapKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if tap.keys++; tap.dest == nil {
		if tap.dest = s.ids.create(ToQueue, ""); int(tap.dest.id) == len(s.byID) {
			s.byID = append(s.byID, nil)
		}
		s.byID[tap.dest.id] = tap
	}
	source := tapSource{k.Vhost, k.Exchange}
	if s.tries[source] == nil {
		if s.tries == nil {
			s.tries, s.counts = map[tapSource]*trie{}, map[tapSource]map[string]int{}
		}
		s.tries[source], s.counts[source] = newTrie(), map[string]int{}
	}
	if s.counts[source][k.Key]++; s.counts[source][k.Key] == 1 {
		s.notify(source)
	}
	s.tries[source].add(k.Key, tap.dest)
}

// Remove undoes an Add.
func (s *Taps) Remove(tap *Tap, k TapKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	source := tapSource{k.Vhost, k.Exchange}
	if s.counts[source][k.Key]--; s.counts[source][k.Key] == 0 {
		delete(s.counts[source], k.Key)
		s.notify(source)
	}
	t := s.tries[source]
	if t.remove(k.Key, tap.dest); len(t.nodes) == 1 && t.nodes[0].leaf == nil {
		delete(s.tries, source)
		delete(s.counts, source)
	}
	if tap.keys--; tap.keys == 0 {
		s.byID[tap.dest.id] = nil
		s.ids.drop(tap.dest)
		tap.dest = nil
	}
}

// Has reports whether an exchange has a tap.
func (s *Taps) Has(vhost, exchange string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.tries[tapSource{vhost, exchange}] != nil
}

// Keys returns the distinct keys of an exchange's taps, in no order.
func (s *Taps) Keys(vhost, exchange string) []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Keys(s.counts[tapSource{vhost, exchange}]))
}

// Watch sends to changed, unless that would block, whenever the result of Keys changes, until stop is called.
func (s *Taps) Watch(vhost, exchange string, changed chan<- struct{}) (stop func()) {
	source := tapSource{vhost, exchange}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watchers == nil {
		s.watchers = map[tapSource][]chan<- struct{}{}
	}
	s.watchers[source] = append(s.watchers[source], changed)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.watchers[source] = slices.DeleteFunc(s.watchers[source], func(c chan<- struct{}) bool { return c == changed })
		if len(s.watchers[source]) == 0 {
			delete(s.watchers, source)
		}
	}
}

// notify tells the watchers of an exchange that its keys have changed. REQUIRES mu.
func (s *Taps) notify(source tapSource) {
	for _, c := range s.watchers[source] {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// TapResult is the output of Match. The zero value is ready to use, and reusing it avoids allocations.
type TapResult struct {
	// Owners has the Owner of each matching tap, once.
	Owners []any

	walk topicWalk
	seen idset
}

// Match stores in res the taps on any of the exchanges that match any of the keys.
func (s *Taps) Match(vhost string, exchanges []string, keys [][]byte, res *TapResult) {
	clear(res.Owners)
	res.Owners = res.Owners[:0]
	res.seen.reset()
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, name := range exchanges {
		t := s.tries[tapSource{vhost, name}]
		for i := 0; t != nil && i < len(keys); i++ {
			t.follow(keys[i], &res.walk)
			s.collect(t, res.walk.current, res)
			s.collect(t, res.walk.hashNodes.list, res)
		}
	}
}

// collect adds to res the taps whose patterns end at nodes. REQUIRES mu.
func (s *Taps) collect(t *trie, nodes []uint32, res *TapResult) {
	for _, at := range nodes {
		leaf := t.nodes[at].leaf
		for i := 0; leaf != nil && i < len(leaf.list); i++ {
			if id := leaf.list[i].dest.id; res.seen.add(id) {
				res.Owners = append(res.Owners, s.byID[id].Owner)
			}
		}
	}
}

// UseTaps makes the router aware of the taps in its virtual host. Call it before the first Put.
func (r *Router) UseTaps(taps *Taps, vhost string) { r.taps, r.vhost = taps, vhost }

// MarkTapped makes routes list a topic exchange in Result.Tapped from now on. Only the first call in the
// life of an exchange changes the generation.
func (r *Router) MarkTapped(name string) {
	r.mu.RLock()
	n := r.exchanges[name]
	due := n != nil && !n.tapped && n.isTopic()
	r.mu.RUnlock()
	if due {
		r.mu.Lock()
		defer r.mu.Unlock()
		n.tapped = true
		r.changed(n)
	}
}

func (n *node) isTopic() bool {
	t, known := n.x.RoutesAs()
	return known && t.Name == Topic
}

// routeTapped finishes routeFrom for a tapped exchange. As with a binding, a matching tap keeps the message
// from the alternate.
func (r *Router) routeTapped(n *node, matched bool, res *Result) {
	if res.Tapped = append(res.Tapped, n.x.Name); matched || n.x.Alternate == "" {
		return
	}
	if res.Cacheable = false; res.taps == nil {
		res.taps = new(TapResult)
	}
	if r.taps.Match(r.vhost, res.Tapped[len(res.Tapped)-1:], res.keys, res.taps); len(res.taps.Owners) == 0 {
		r.routeAlternate(n, res)
	}
	clear(res.taps.Owners)
}
