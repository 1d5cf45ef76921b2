package exchange

import "amqpd/internal/protocol/selector"

// Result is the output of Route. The zero value is ready to use, and reusing a Result avoids
// allocations. It is not safe for concurrent use.
type Result struct {
	// Queues lists the target queues without duplicates. The next Route overwrites the slice, but the
	// strings may be kept.
	Queues []string
	// Cacheable means that Queues depends only on the exchange name and the routing key, until the
	// router's Generation changes.
	Cacheable bool
	// History lists, without duplicates, the exchanges whose [History] should record the message. The
	// next Route overwrites it.
	History []string
	// Holds lists the delayed exchanges that hold the message back. The next Route overwrites it.
	Holds []Hold
	// Tapped lists the exchanges on the message's path that may have [Taps]. The next Route overwrites it.
	Tapped []string

	// explains is set by Explain, whose message is not really published.
	explains bool
	// hits counts matched destinations, including duplicates: an exchange has routed the message even
	// if all its destinations had been reached before.
	hits int
	// pending lists the exchanges still to be visited.
	pending []*node
	// seen holds the IDs of all queues and exchanges reached.
	seen idset
	// keys holds the routing key followed by the CC and BCC keys.
	keys [][]byte
	// readings is the content of Basis.
	readings []reading

	// Scratch space for matchers.
	topic    *topicWalk
	headers  *headerWalk
	taps     *TapResult
	selected []*selector.Member[*bound]
}

// Hold asks the caller to keep a message for a while and then route it from
// the exchange, with its x-delay header negated (amqp-behaviour §3.5).
type Hold struct {
	// Exchange names the exchange from which to route the message later.
	Exchange string
	// Milliseconds is the delay, at least 1.
	Milliseconds int64
}

// reset clears the previous route.
func (r *Result) reset() {
	r.Queues, r.Cacheable = r.Queues[:0], true
	r.History, r.Holds, r.Tapped = r.History[:0], r.Holds[:0], r.Tapped[:0]
	r.hits, r.pending, r.readings = 0, r.pending[:0], r.readings[:0]
	r.seen.reset()
}

// setKeys collects the routing key of m and its CC and BCC keys.
func (r *Result) setKeys(m *Message, cc, bcc Keys) {
	r.keys = append(r.keys[:0], m.Key)
	for key := range cc.All() {
		r.keys = append(r.keys, key)
	}
	for key := range bcc.All() {
		r.keys = append(r.keys, key)
	}
	if len(r.keys) > 1 {
		r.Cacheable = false
	}
}

// dropKeys clears the keys, which point into the message's memory.
func (r *Result) dropKeys() {
	clear(r.keys)
	r.keys = r.keys[:0]
}

// add records one matched destination.
func (r *Result) add(d *destination) {
	r.hits++
	if !r.seen.add(d.id) {
		return
	}
	if d.kind == ToQueue {
		r.Queues = append(r.Queues, d.name)
	} else {
		r.pending = append(r.pending, d.node)
	}
}

// visit adds an exchange to pending unless it has been reached before.
func (r *Result) visit(n *node) {
	if r.seen.add(n.self.id) {
		r.pending = append(r.pending, n)
	}
}

// addAll records a set of matched destinations. If Queues is still empty, it skips the duplicate check
// for queues, which makes a large fanout cheap.
func (r *Result) addAll(set *targets) {
	if !set.matched.Load() && !r.explains { // only the first message writes, so that the processors share the set's cache line
		set.matched.Store(true)
	}
	if len(r.Queues) > 0 {
		for i := range set.list {
			r.add(set.list[i].dest)
		}
		return
	}
	for i := range set.list {
		d := set.list[i].dest
		if d.kind == ToExchange {
			r.add(d)
			continue
		}
		r.hits++
		r.seen.push(d.id)
		r.Queues = append(r.Queues, d.name)
	}
}
