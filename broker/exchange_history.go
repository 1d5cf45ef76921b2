package broker

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
	"amqpd/exchange"
	"amqpd/internal/steady"
	"amqpd/message"
	"amqpd/store"
)

// history holds the latest messages that this node's clients published to an x-recent-history
// exchange, for queues that bind later. They are transient, with one store reference each.
type history struct {
	*exchange.History[historyEntry]
	last int64 // time of the newest message
	// bound records, for each binding, how many messages had been added when it was created, because
	// another node may replay those. It is empty on a single node.
	bound map[bindingName]uint64
}

// historyEntry is a message in a history.
type historyEntry struct {
	pos store.Pos
	at  int64 // publish time in unix ns; never decreases within a history
}

// bindingName identifies a binding of one exchange, and is the same on all nodes.
type bindingName struct{ DestinationType, Destination, Key, Arguments string }

func nameOf(d *meta.Binding) bindingName {
	return bindingName{d.DestinationType, d.Destination, d.Key, d.Arguments.Canonical()}
}

// newBinding is a new binding from an exchange with a history. past is the number of messages that
// this node's history had seen at that moment. Later messages were routed through the binding.
type newBinding struct {
	*meta.Binding
	past uint64
}

// addBinding adds a binding to the router. It returns the number of messages that the source's local
// history has seen, and whether any node may have messages to replay. REQUIRES definitions.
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

// removeBinding removes a binding from the router. REQUIRES definitions.
func (v *vhost) removeBinding(d *meta.Binding) {
	v.router.Unbind(toBinding(d))
	v.historyMu.Lock()
	defer v.historyMu.Unlock()
	if h := v.histories[d.Source]; h != nil {
		delete(h.bound, nameOf(d))
	}
}

// remember adds a message to the histories of the named exchanges. If the bindings have changed since
// generation, it returns false and the message must be routed again. So a new binding gets a message
// either by routing or by replay, never both.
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
			h.History = exchange.NewHistory(exchange.HistoryLength(x.Arguments), func(p historyEntry) { v.b.store.Release(p.pos) })
			v.histories[name] = h
		}
		// The batch's clock is too coarse: a client may publish on two nodes within one millisecond.
		h.last = max(h.last, steady.Now().UnixNano())
		h.Add(historyEntry{v.b.store.PutTransient(m.env, m.forQueue(), m.body), h.last})
	}
	return true
}

// boundTo returns the queues that a replayed message reaches through one binding.
func (v *vhost) boundTo(t *batch, d *meta.Binding, m *batchMessage) []*queueRef {
	if d.DestinationType == "exchange" {
		queues, err := t.routeInternal(v, d.Destination, m)
		if err != nil {
			return nil
		}
		return queues
	}
	m.takeTraits()
	return v.named(nil, []string{d.Destination})
}

// forgetHistory drops the history of a deleted exchange.
func (v *vhost) forgetHistory(name string) {
	v.historyMu.Lock()
	defer v.historyMu.Unlock()
	if h := v.histories[name]; h != nil {
		h.Clear()
		delete(v.histories, name)
	}
}

// numbered is a history entry with its position in the history.
type numbered struct {
	historyEntry
	number uint64
}

// historyRange returns up to most entries of a local history with numbers in [from, to), oldest first.
// The caller releases their references.
func (v *vhost) historyRange(source string, from, to uint64, most int) (all []numbered) {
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

// A queue that binds to an x-recent-history exchange gets its latest messages (amqp-behaviour §3.5),
// from whichever node they were published on. Each node keeps only its own clients' messages, so the
// node that creates the binding fetches the others:
//
//	Broker.finish ─► replayAll ─► replay ─► fetchHistories ═══► localHistory
//	                              └► the latest of all nodes, in publish order
//
// By then the binding is in effect on every node, and each node knows which messages came before it.
// So a message that is published in the meantime arrives once.

// serviceHistory returns a node's history of an exchange.
const serviceHistory = "history"

const (
	// historyTimeout limits the request for one part of a history, to a node that stays up.
	historyTimeout = 10 * time.Second
	// historyRetryTimeout takes its place after a failure, so that such a node does not slow every bind.
	historyRetryTimeout = time.Second
)

// historyRequest asks a node for its history of an exchange.
type historyRequest struct {
	Vhost, Exchange string
	Bindings        []bindingName // new bindings; asks for the messages that came before any of them
	From, To        uint64        // or asks for the numbers in [From, To)
}

// historyPart is the reply to a historyRequest.
type historyPart struct {
	Past     []uint64 // for each binding, the number of messages that came before it
	Messages []pastMessage
	Next     uint64 // From for the next request, or 0 after the last part
}

// pastMessage is a history entry as it is sent between nodes.
type pastMessage struct {
	Number uint64
	At     int64 // see historyEntry.at
	Octets []byte
}

// localHistory returns as much of the requested history as fits into one reply.
func (b *Broker) localHistory(w historyRequest) (part historyPart) {
	v := b.vhost(w.Vhost)
	if v == nil {
		return part
	}
	part.Past = v.pastBindings(w.Exchange, w.Bindings)
	to := w.To
	for _, past := range part.Past {
		to = max(to, past)
	}
	messages := v.historyRange(w.Exchange, w.From, to, batchMessages)
	defer b.store.ReleaseAll(positions(messages))
	reader := b.store.NewReader()
	defer reader.Done()
	size := 0
	for i := range messages {
		if size >= batchBytes {
			break
		}
		m := &messages[i]
		part.Next = m.number + 1
		if payload, ok := v.readHistory(reader, w.Exchange, m.pos); ok {
			size += len(payload)
			part.Messages = append(part.Messages, pastMessage{m.number, m.at, payload})
		}
	}
	if part.Next >= to {
		part.Next = 0
	}
	return part
}

// pastBindings returns, for each binding, the number of local messages that came before it.
func (v *vhost) pastBindings(source string, bindings []bindingName) []uint64 {
	list := make([]uint64, len(bindings))
	v.historyMu.Lock()
	defer v.historyMu.Unlock()
	if h := v.histories[source]; h != nil {
		for i, name := range bindings {
			list[i] = h.bound[name]
		}
	}
	return list
}

// readHistory returns a copy of a message in a history, or logs why it cannot be read.
func (v *vhost) readHistory(r *store.Reader, source string, pos store.Pos) (payload []byte, ok bool) {
	payload, err := r.ReadRetrying(pos)
	if err != nil {
		v.b.unreadable(err, slog.String("vhost", v.name), slog.String("history", source), slog.Any("position", pos))
		return nil, false
	}
	return slices.Clone(payload), true
}

func positions(messages []numbered) []store.Pos {
	list := make([]store.Pos, len(messages))
	for i := range messages {
		list[i] = messages[i].pos
	}
	return list
}

// nodeHistory is one node's history of an exchange. Its messages are in the local store, with one
// reference each.
type nodeHistory struct {
	past     []uint64 // see historyPart.Past
	messages []numbered
}

// fetchHistories gets an exchange's history from all other live nodes. It skips a node that does not
// reply.
func (b *Broker) fetchHistories(w historyRequest) (all []nodeHistory) {
	if b.cluster == nil {
		return nil
	}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for n := range b.state.View().Nodes() {
		if n.ID == b.node.ID() || !n.Alive || n.Witness {
			continue
		}
		asking.Go(func() {
			r, err := b.fetchHistory(n, w)
			if err != nil {
				b.store.ReleaseAll(positions(r.messages))
				if b.peers.noHistoryFrom[n.Number].Swap(n.Process) != n.Process && b.node.Context().Err() == nil {
					b.log.Warn("could not fetch an exchange's history from a node: new bindings get only the other nodes' messages",
						slog.String("vhost", w.Vhost), slog.String("exchange", w.Exchange), slog.String("node", n.Name), slog.Any("error", err))
				}
				return
			}
			b.peers.noHistoryFrom[n.Number].Store(0)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, r)
		})
	}
	asking.Wait()
	return all
}

// fetchHistory gets the history from one node. On an error it also returns the messages received so
// far, for the caller to release.
func (b *Broker) fetchHistory(n *meta.Node, w historyRequest) (r nodeHistory, err error) {
	timeout := historyTimeout
	if b.peers.noHistoryFrom[n.Number].Load() == n.Process {
		timeout = historyRetryTimeout
	}
	for ; ; timeout = historyTimeout {
		part, err := peer.AskWhileUp[historyPart](b.node, n.ID, serviceHistory, timeout, w)
		if err != nil {
			return r, err
		}
		if r.past == nil {
			if r.past = part.Past; len(r.past) != len(w.Bindings) {
				return nodeHistory{}, nil // the node no longer has the virtual host
			}
			w.Bindings, w.To = nil, slices.Max(r.past)
		}
		for _, m := range part.Messages {
			if message.Valid(m.Octets) {
				r.messages = append(r.messages, numbered{historyEntry{b.store.PutTransient(m.Octets, nil, nil), m.At}, m.Number})
			}
		}
		if !b.store.Full() { // on a full disk nothing can spill, so waiting would not end
			b.store.Throttle()
		}
		if part.Next <= w.From {
			return r, nil
		}
		w.From = part.Next
	}
}

// replayAll replays histories to new bindings. It fetches each exchange's history once.
func (b *Broker) replayAll(t *batch, bound []newBinding) {
	bySource := func(x, y newBinding) int {
		return cmp.Or(strings.Compare(x.Vhost, y.Vhost), strings.Compare(x.Source, y.Source))
	}
	slices.SortStableFunc(bound, bySource)
	for len(bound) > 0 {
		n := 1
		for n < len(bound) && bySource(bound[n], bound[0]) == 0 {
			n++
		}
		if v := b.vhost(bound[0].Vhost); v != nil {
			v.replay(t, bound[:n])
		}
		bound = bound[n:]
	}
}

// replay publishes an exchange's history to each of its new bindings, oldest first. No lock may be
// held.
func (v *vhost) replay(t *batch, bound []newBinding) {
	x, there := v.router.Exchange(bound[0].Source)
	if !there {
		return
	}
	wanted := historyRequest{Vhost: v.name, Exchange: x.Name}
	var here nodeHistory
	for _, d := range bound {
		here.past = append(here.past, d.past)
		wanted.Bindings = append(wanted.Bindings, nameOf(d.Binding))
	}
	here.messages = v.historyRange(x.Name, 0, slices.Max(here.past), math.MaxInt)
	type candidate struct {
		numbered
		past []uint64 // nodeHistory.past of the node that it came from
	}
	var all []candidate
	var held []store.Pos
	for _, r := range append(v.b.fetchHistories(wanted), here) {
		held = append(held, positions(r.messages)...)
		for _, m := range r.messages {
			all = append(all, candidate{m, r.past})
		}
	}
	defer v.b.store.ReleaseAll(held)
	slices.SortStableFunc(all, func(x, y candidate) int { return cmp.Compare(x.at, y.at) })
	most := exchange.HistoryLength(x.Arguments)
	for i, d := range bound {
		var latest []store.Pos
		for k := len(all) - 1; k >= 0 && len(latest) < most; k-- {
			if all[k].number < all[k].past[i] {
				latest = append(latest, all[k].pos)
			}
		}
		for _, pos := range slices.Backward(latest) {
			v.replayOne(t, d.Binding, pos)
		}
	}
}

// replayOne publishes one message of a history through a binding.
func (v *vhost) replayOne(t *batch, d *meta.Binding, pos store.Pos) {
	payload, ok := v.readHistory(t.reader, d.Source, pos)
	if !ok {
		return
	}
	env, header, body := message.Split(payload)
	m := batchMessage{env: env, header: header, body: body, ttl: -1, verbatim: true}
	queues := v.boundTo(t, d, &m)
	t.add(&m, queues)
	if t.full() {
		t.flush()
	}
}
