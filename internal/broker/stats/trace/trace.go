package trace

import (
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"amqpd/internal/broker/peers/peer"
)

// The limits on the traces that are started through one node.
const (
	maxTraces  = 16
	maxPerUser = 4
)

// ErrTooMany is the error of Start.
var ErrTooMany = fmt.Errorf("a node runs at most %d traces, and %d for one user", maxTraces, maxPerUser)

// Trace collects events from all nodes. It is not safe for concurrent use.
type Trace struct {
	set     *Set
	user    string
	request request
	polled  bool
	missing []string // the nodes that did not answer the last poll
	pending []Event  // for the next call of Next
}

// Start begins a trace. When it returns, every node that answers is recording. The caller calls Next several times a
// second, and then Close.
func (s *Set) Start(user string, f Filter) (*Trace, error) {
	if !s.admit(user) {
		return nil, ErrTooMany
	}
	t := &Trace{set: s, user: user, request: request{ID: rand.Text(), Filter: f}}
	t.pending = t.poll()
	return t, nil
}

func (s *Set) admit(user string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := 0
	for _, u := range s.users {
		if u == user {
			own++
		}
	}
	if len(s.users) >= maxTraces || own >= maxPerUser {
		return false
	}
	s.users = append(s.users, user)
	return true
}

// Next returns new events, ordered by their nodes' clocks. Those that happen during the call wait for the next one,
// because their cause may be on a node that has already answered.
func (t *Trace) Next() []Event {
	events, began := t.pending, time.Now()
	t.pending = nil
	for _, e := range t.poll() {
		if e.Time.After(began) {
			t.pending = append(t.pending, e)
		} else {
			events = append(events, e)
		}
	}
	slices.SortStableFunc(events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return events
}

// poll returns all nodes' events, and notices about those that it lacks.
func (t *Trace) poll() (events []Event) {
	replies, missing := t.ask()
	notice := func(kind, node, reason string, count int) {
		events = append(events, Event{Time: time.Now(), Kind: kind, Node: node, Reason: reason, Count: count})
	}
	for node, r := range replies {
		events = append(events, r.Events...)
		if r.Skipped > 0 {
			notice("skipped", node, "there are more events than a trace can carry; narrow the filter", r.Skipped)
		}
		if t.polled && r.New || slices.Contains(t.missing, node) {
			notice("gap", node, "the node is traced again, but earlier events may be missing", 0)
		}
	}
	for _, node := range missing {
		if !slices.Contains(t.missing, node) {
			notice("gap", node, "the node is not traced: it does not answer", 0)
		}
	}
	t.polled, t.missing = true, missing
	return events
}

func (t *Trace) ask() (replies map[string]reply, missing []string) {
	own := t.set.poll(t.request)
	replies, missing = peer.AskAll[reply](t.set.node, service, pollTimeout, t.request)
	replies[t.set.node.Name()] = own
	return replies, missing
}

// Close ends the trace on all nodes.
func (t *Trace) Close() {
	t.request.End = true
	t.ask()
	s := t.set
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.users, t.user)
	s.users = slices.Delete(s.users, i, i+1)
}
