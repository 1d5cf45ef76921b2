package broker

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"amqpd/cluster/meta"
	"amqpd/exchange"
	"amqpd/message"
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

// A queue gets the latest messages of an x-recent-history exchange when it is bound (amqp-behaviour §3.5),
// whichever nodes they were published on. Each node keeps those of its own clients. The one that the binding
// is made on asks the others for theirs:
//
//	Broker.finish ─► replayAll ─► replay ─► recall ═══► historyHere
//	                              └► in the order of their publication, the latest of all
//
// The binding is in force on every node by then, and each knows which messages had passed before. So a message
// that is published meanwhile comes once.

// serviceHistory is what nodes ask each other for the histories of exchanges.
const serviceHistory = "history"

const (
	// historyPatience is how long another node may take for each part of a history.
	historyPatience = time.Second
	// recallPatience is how long it may take for all of them.
	recallPatience = 10 * time.Second
)

// wantedHistory asks a node for what it keeps of an exchange.
type wantedHistory struct {
	Vhost, Exchange string
	Bindings        []bindingName // new ones: what had passed before one of them is wanted
	From, To        uint64        // or the messages with these numbers, without the last
}

// historyPart is what a node answers.
type historyPart struct {
	Past     []uint64 // for each binding, how many messages had passed
	Messages []pastMessage
	Next     uint64 // the number to go on from; 0: that was all
}

// pastMessage is a message of a history on its way to another node.
type pastMessage struct {
	Number uint64
	At     int64 // see past
	Octets []byte
}

// historyHere gives another node as much of a history as fits into one answer.
func (b *Broker) historyHere(w wantedHistory) (part historyPart) {
	v := b.vhost(w.Vhost)
	if v == nil {
		return part
	}
	part.Past = v.pastBindings(w.Exchange, w.Bindings)
	to := w.To
	for _, past := range part.Past {
		to = max(to, past)
	}
	messages := v.kept(w.Exchange, w.From, to, batchMessages)
	defer b.store.ReleaseAll(positions(messages))
	reader := b.store.NewReader()
	defer reader.Done()
	octets := 0
	for i := range messages {
		if octets >= batchOctets {
			break
		}
		m := &messages[i]
		part.Next = m.number + 1
		if payload, ok := v.readPast(reader, w.Exchange, m.pos); ok {
			octets += len(payload)
			part.Messages = append(part.Messages, pastMessage{m.number, m.at, payload})
		}
	}
	if part.Next >= to {
		part.Next = 0
	}
	return part
}

// pastBindings tells how many messages had passed an exchange on this node when each binding was made.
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

// readPast reads a message of a history, and logs if that cannot be.
func (v *vhost) readPast(r *store.Reader, source string, pos store.Pos) (payload []byte, ok bool) {
	payload, err := r.Read(pos)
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

// recalled is the history of an exchange on one node. The messages are in this node's store, with a reference
// each.
type recalled struct {
	past     []uint64 // see historyPart
	messages []numbered
}

// recall asks all other nodes that live for their history of an exchange. One that does not answer is left out.
func (b *Broker) recall(w wantedHistory) (all []recalled) {
	if b.cluster == nil {
		return nil
	}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for n := range b.state.View().Nodes() {
		if n.ID == b.id || !n.Alive || n.Witness {
			continue
		}
		asking.Go(func() {
			r, err := b.recallFrom(n, w)
			if err != nil {
				b.store.ReleaseAll(positions(r.messages))
				if b.forgetful[n.Number].Swap(n.Process) != n.Process && b.ending.Err() == nil {
					b.log.Warn("a node does not give its history of an exchange: new bindings get the messages of the others",
						slog.String("vhost", w.Vhost), slog.String("exchange", w.Exchange), slog.String("node", n.Name), slog.Any("error", err))
				}
				return
			}
			b.forgetful[n.Number].Store(0)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, r)
		})
	}
	asking.Wait()
	return all
}

// recallFrom asks one node. With an error the messages are those that came before.
func (b *Broker) recallFrom(n *meta.Node, w wantedHistory) (r recalled, err error) {
	for end := time.Now().Add(recallPatience); ; {
		part, err := ask[historyPart](b, n.ID, serviceHistory, min(historyPatience, time.Until(end)), w)
		if err != nil {
			return r, err
		}
		if r.past == nil {
			if r.past = part.Past; len(r.past) != len(w.Bindings) {
				return recalled{}, nil // it does not have the virtual host any more
			}
			w.Bindings, w.To = nil, slices.Max(r.past)
		}
		for _, m := range part.Messages {
			if message.Valid(m.Octets) {
				r.messages = append(r.messages, numbered{past{b.store.PutTransient(m.Octets, nil, nil), m.At}, m.Number})
			}
		}
		if !b.store.Full() { // else nothing of it can leave the memory
			b.store.Throttle()
		}
		if part.Next <= w.From {
			return r, nil
		}
		w.From = part.Next
	}
}

// replayAll publishes to what is newly bound what had passed before. Each exchange is asked about once.
func (b *Broker) replayAll(t *batch, bound []boundLate) {
	bySource := func(x, y boundLate) int {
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

// replay publishes the history of an exchange to each of its new bindings, oldest first. No lock may be held.
func (v *vhost) replay(t *batch, bound []boundLate) {
	x, there := v.router.Exchange(bound[0].Source)
	if !there {
		return
	}
	wanted := wantedHistory{Vhost: v.name, Exchange: x.Name}
	var here recalled
	for _, d := range bound {
		here.past = append(here.past, d.past)
		wanted.Bindings = append(wanted.Bindings, nameOf(d.Binding))
	}
	here.messages = v.kept(x.Name, 0, slices.Max(here.past), math.MaxInt)
	type candidate struct {
		numbered
		past []uint64 // of its node
	}
	var all []candidate
	var held []store.Pos
	for _, r := range append(v.b.recall(wanted), here) {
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

// replayOne publishes a message of a history to what a binding leads to.
func (v *vhost) replayOne(t *batch, d *meta.Binding, pos store.Pos) {
	payload, ok := v.readPast(t.reader, d.Source, pos)
	if !ok {
		return
	}
	env, header, body := message.Split(payload)
	m := batchMessage{env: env, header: header, body: body, ttl: -1}
	queues := v.boundTo(t, d, &m)
	t.add(&m, queues)
	if t.full() {
		t.flush()
	}
}
