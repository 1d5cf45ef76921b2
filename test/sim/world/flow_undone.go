package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api"
)

// In the flows whose names begin with undone, an operator makes mistakes and undoes them, also twice at once and during
// faults. Each confirmed message must arrive in the end, and at most one of its deliveries may lack the redelivered flag.

// binQueue is the number under which a store has the entries of its bin.
const binQueue = 1<<63 | 1

// bins is what the world knows of the nodes' bins.
type bins struct {
	unsynced []*entry       // the entries of bins that are not known to be durable yet
	notKept  map[int]uint64 // the last count of each process
	// unsureAt is when a bin was last off, or had to count messages as not kept.
	unsureAt time.Duration
}

// binned is called when a store has logged an entry of its bin. Mirrors may drop the message before that entry is durable.
func (w *World) binned(e *entry) {
	if !e.message.traffic.usesBin {
		return
	}
	e.at = w.now()
	e.message.exposed, e.message.resent = w.now(), true
	w.bins.unsynced = append(w.bins.unsynced, e)
}

// exposeToPurge is called when a leader begins a purge, which is logged whole before its steps fill the bin.
func (t *traffic) exposeToPurge() {
	n := t.w.caller()
	q, exists := n.broker.Definitions().Queue("/", t.name)
	if !exists {
		return
	}
	for _, e := range t.w.seams.Entries(n.broker, q.ID) {
		if m := n.payloads[e.Pos].message; m != nil {
			m.exposed = t.w.now()
		}
	}
}

// observeBins notes which messages have become safe in a bin, and whether all bins keep what they are given.
func (w *World) observeBins() {
	b := &w.bins
	b.unsynced = slices.DeleteFunc(b.unsynced, func(e *entry) bool {
		isDurable := e.node.process == e.process && e.end <= e.replica.store.Durable()
		if isDurable && e.message.exposed <= e.at {
			e.message.exposed = 0
		}
		return isDurable || e.node.process != e.process
	})
	for _, n := range w.nodes {
		if n.broker != nil && (n.broker.BinTime() == 0 || w.seams.NotKept(n.broker) != b.notKept[n.process]) {
			b.unsureAt, b.notKept[n.process] = w.now(), w.seams.NotKept(n.broker)
		}
	}
}

// checkBinLog notices the messages that a node counts as not kept just before its process ends.
func (w *World) checkBinLog(line string) {
	if strings.Contains(line, "the bin has no room") {
		w.bins.unsureAt = w.now()
	}
}

// mayBeUnkept reports whether the manual allows that a removed message cannot be brought back.
func (t *traffic) mayBeUnkept(m *message) bool {
	w := t.w
	isInterrupted := m.exposed != 0 && !w.calm(m.exposed, m.exposed+aftermath)
	return isInterrupted || m.sent <= w.bins.unsureAt+aftermath || w.cameAfter(losesDisk|leaves, m.sent)
}

// undoing has a backlog that the operator purges, discards and deletes. The operator also replays what was acknowledged.
func undoing(t *traffic) {
	w := t.w
	definition := object{"durable": true, "arguments": w.queueArguments(t.kind, t.arguments)}
	w.put(queuePath(t.name), definition)
	t.startUndoing(t.name, t.publishOverHTTP)
	go func() {
		for time.Sleep(3 * time.Second); !w.ending; time.Sleep(rand.N(8 * time.Second)) {
			n := w.anyNode()
			switch rand.N(5) {
			case 3: // a held upgrade refuses the policy
				n.order("PUT", "policies/%2F/keep-"+t.name, object{"pattern": "^" + t.name + "$", "definition": object{"bin-keeps": "all"}})
			case 0:
				n.order("DELETE", queuePath(t.name)+"/contents", nil)
			case 1:
				n.order("POST", queuePath(t.name)+"/transfers", object{"action": "delete", "filter": object{}})
			case 2:
				n.order("DELETE", queuePath(t.name), nil)
			default: // an application declares its queue again, possibly on another node
				n.order("PUT", queuePath(t.name), definition)
			}
		}
	}()
}

// undoingLetters has a queue whose dead-letter exchange is misspelt. The operator brings the dead letters to another queue.
func undoingLetters(t *traffic) {
	arguments := object{"x-message-ttl": jobDelay.Milliseconds(), "x-dead-letter-exchange": "misspelt"}
	t.w.declare(t.name, t.kind, arguments)
	t.w.declare(t.name+".out", "quorum", nil)
	t.startUndoing(t.name+".out", t.publishOverHTTP)
}

// undoingDrops has a queue that loses every message, to its TTL, to its length limit or to a consumer that rejects it. The operator
// brings the queue's history to another queue.
func undoingDrops(t *traffic) {
	w := t.w
	w.declare(t.name, t.kind, object{"x-message-ttl": jobDelay.Milliseconds(), "x-max-length": 3})
	w.declare(t.name+".out", "quorum", nil)
	t.startUndoing(t.name+".out", t.publishOverHTTP)
	w.client("rejecter of "+t.name, portAMQP, onChannel(func(ch *amqp.Channel) error {
		for {
			time.Sleep(rand.N(2 * time.Second))
			d, found, err := ch.Get(t.name, false)
			if found {
				err = d.Reject(false)
			}
			if err != nil {
				return err
			}
		}
	}))
}

// undoingRoutes has an exchange whose only binding comes and goes. The operator undoes each deletion of the binding, and has the
// unroutable messages routed again.
func undoingRoutes(t *traffic) {
	w, path := t.w, "bindings/%2F/e/"+t.name+"/q/"+t.name
	w.declare(t.name, t.kind, t.arguments)
	w.put("exchanges/%2F/"+t.name, object{"type": "fanout", "durable": true})
	t.exchange = t.name
	t.startUndoing(t.name, func() { w.client("publisher of "+t.name, portAMQP, confirming(t.pipeline)) })
	go func() {
		for {
			w.anyNode().order("POST", path, object{})
			time.Sleep(rand.N(8 * time.Second))
			if !w.ending {
				began, isDeleted := w.now(), w.anyNode().order("DELETE", path+"/~", nil)
				time.Sleep(rand.N(4 * time.Second))
				n := w.anyNode()
				t.undoChanges(n)
				if isBound := n.order("GET", path+"/~", nil); isDeleted && !isBound && w.calmSince(began) && w.bins.unsureAt+aftermath < began {
					w.violate("an undo brings a deleted binding back", "%s at %v", t.name, n)
				}
			}
		}
	}()
}

// undoChanges undoes the changes that have deleted a binding to the flow's queue.
func (t *traffic) undoChanges(n *node) {
	var list []api.Removal
	_ = n.request("GET", "bin", nil, &list) // then there is nothing to undo
	for _, r := range list {
		if r.Reason == api.Changed && r.Objects[0].Name == t.name {
			n.order("POST", "bin/"+r.ID+"/undo", nil)
		}
	}
}

// undoingTargets has dead letters whose only target refuses them, and is deleted and declared again all the time. A fault makes
// dead letters wait for that target, so each of them reaches the bin after a refusal, a wait or a deletion.
func undoingTargets(t *traffic) {
	w, target := t.w, t.name+".target"
	w.declare(t.name, t.kind, object{"x-message-ttl": jobDelay.Milliseconds(), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": target})
	w.declare(t.name+".out", "quorum", nil)
	t.startUndoing(t.name+".out", t.publishOverHTTP)
	full := object{"durable": true, "arguments": w.queueArguments("classic", object{"x-max-length": 0, "x-overflow": "reject-publish"})}
	go func() {
		for !w.ending {
			w.anyNode().order("PUT", queuePath(target), full)
			time.Sleep(rand.N(8 * time.Second))
			w.anyNode().order("DELETE", queuePath(target), nil)
			time.Sleep(anyOf(0, rand.N(2*time.Second)))
		}
	}()
}

// startUndoing starts a publisher, two operators who undo the flow's removals into a queue, and that queue's consumer.
func (t *traffic) startUndoing(into string, publish func()) {
	w, found := t.w, t.name+".found"
	w.declare(found, "quorum", nil)
	t.mayRemove = t.mayBeUnkept
	unflagged := map[int]int{} // by the number of the message
	t.consume(into, nil, func(m *message, d amqp.Delivery) bool {
		if !d.Redelivered {
			unflagged[m.Number]++
		}
		if unflagged[m.Number] > 1 && w.remembers(m.sent) && !w.cameAfter(losesDisk, m.sent) {
			w.violate("an undo adds no unflagged duplicate", "%v", m)
		}
		return true
	})
	w.readFound(found, nil)
	go publish()
	for range 2 {
		go func() {
			for {
				time.Sleep(rand.N(10 * time.Second))
				t.undoAll(w.anyNode(), into, found)
			}
		}()
	}
}

// undoAll undoes the flow's removals. Those that a node has found without a name go to a queue of their own.
func (t *traffic) undoAll(n *node, into, found string) {
	var list []api.Removal
	if n.request("GET", "bin", nil, &list) != nil {
		return
	}
	for _, r := range list {
		path := "bin/" + r.ID + "/undo"
		switch {
		case r.Kind == api.RemovedStream:
		case r.Reason == api.Undefined:
			n.order("POST", path, object{"to": found})
		case r.Queue != t.name:
		case into != t.name:
			n.order("POST", path, object{"to": into})
		case r.Fates[api.Acked] > 0 && !t.w.ending && rand.N(4) == 0:
			n.order("POST", path, object{"filter": object{"fate": api.Acked, "since": "5s"}})
		default:
			n.order("POST", path, nil)
		}
	}
	isKept := slices.ContainsFunc(list, func(r api.Removal) bool { return r.Queue == t.name })
	if _, exists := t.w.definitions().Queue("/", t.name); !exists && !isKept {
		n.order("PUT", queuePath(t.name), object{"durable": true, "arguments": t.w.queueArguments(t.kind, t.arguments)})
	}
}

// undoingStream has a stream that the operator deletes, and that two others bring back. The stream is declared anew only if
// no bin has kept it.
func undoingStream(t *traffic) {
	w := t.w
	definition := object{"durable": true, "arguments": w.queueArguments(t.kind, t.arguments)}
	w.put(queuePath(t.name), definition)
	t.mayRemove = t.mayBeUnkept
	go t.publishOverHTTP()
	go func() {
		for time.Sleep(3 * time.Second); !w.ending; time.Sleep(rand.N(10 * time.Second)) {
			n := w.anyNode()
			list, err := n.removedStreams()
			_, exists := w.definitions().Queue("/", t.name)
			switch {
			case err != nil || len(list) > 0: // a second stream or removal would compete for the name
			case w.repaired < w.roundBegan || allReady(w) != nil: // and a node that is away may have one
			case exists:
				n.order("DELETE", queuePath(t.name), nil)
			default:
				n.order("PUT", queuePath(t.name), definition)
			}
		}
		t.readStream(map[int64]*message{})
	}()
	found := map[string]bool{}
	for range 2 {
		go func() {
			for {
				time.Sleep(rand.N(10 * time.Second))
				t.undoStreams(w.anyNode(), found)
			}
		}()
	}
}

// removedStreams returns the streams in the bins.
func (n *node) removedStreams() (list []api.Removal, err error) {
	err = n.request("GET", "bin", nil, &list)
	return slices.DeleteFunc(list, func(r api.Removal) bool { return r.Kind != api.RemovedStream }), err
}

// undoStreams undoes the deletion of the flow's stream. A replica that a node has found without a name becomes a stream of its own,
// which gets a reader. found has the names of those streams.
func (t *traffic) undoStreams(n *node, found map[string]bool) {
	list, _ := n.removedStreams() // the operator tries again
	for _, r := range list {
		path, name := "bin/"+r.ID+"/undo", t.name+"."+r.ID
		switch {
		case r.Queue == t.name:
			n.order("POST", path, nil)
		case r.Reason == api.Undefined:
			if !found[name] {
				found[name] = true
				t.w.readFound(name, amqp.Table{"x-stream-offset": "first"})
			}
			n.order("POST", path, object{"to": name})
		}
	}
}

// readFound starts a consumer for messages that a bin has kept without the name of their queue.
func (w *World) readFound(queue string, arguments amqp.Table) {
	w.client("consumer of "+queue, portAMQP, onChannel(func(ch *amqp.Channel) error {
		return receive(ch, queue, arguments, func(d amqp.Delivery) error {
			for m := range w.labelled(d.Body) {
				m.mayBeLost = m.mayBeLost || m.traffic.usesBin // it may be a stale copy from any flow
				m.hasStaleCopy = true
			}
			return d.Ack(false)
		})
	}))
}

// referencesAreExact checks that each store has as many references to each segment as it has entries. One too few could let the
// compactor drop a live message, and one too many keeps a segment for ever.
func referencesAreExact(w *World) error {
	for _, n := range w.nodes {
		result := make(chan error, 1)
		go func() {
			w.seams.Enter(n.process)
			result <- w.seams.References(n.broker)
		}()
		if err := <-result; err != nil {
			return fmt.Errorf("%v: %w", n, err)
		}
	}
	return nil
}
