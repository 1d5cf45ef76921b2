// Package outage keeps clients from waiting, one after another, for a node that is a member but does not answer.
package outage

import (
	"errors"
	"sync"
	"time"
)

const (
	// quickFailure is the longest failed request that is cheap enough for each client to repeat.
	quickFailure = 200 * time.Millisecond
	// probePause is the time between two probes of a node.
	probePause = 100 * time.Millisecond
)

// ErrSkipped is the result of a request that was not made.
var ErrSkipped = errors.New("the node has not answered an earlier request")

// Tracker knows the nodes that have failed to answer. The zero value is ready for concurrent use.
type Tracker struct {
	probes sync.WaitGroup

	mu     sync.Mutex
	out    map[string]bool // guarded by mu: the nodes that are being probed
	closed bool            // guarded by mu
}

// Do makes a request to a node, unless that has an outage. One begins when a request fails slowly. It ends when over,
// which is then called repeatedly in the background, reports that the node answers or no longer matters.
func (t *Tracker) Do(node string, request func() error, over func() bool) error {
	if t.isOut(node) {
		return ErrSkipped
	}
	began := time.Now()
	err := request()
	if err == nil || time.Since(began) <= quickFailure {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.out == nil {
		t.out = map[string]bool{}
	}
	if !t.out[node] && !t.closed {
		t.out[node] = true
		t.probes.Go(func() { t.probe(node, over) })
	}
	return err
}

func (t *Tracker) isOut(node string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.out[node] && !t.closed
}

func (t *Tracker) probe(node string, over func() bool) {
	for t.isOut(node) && !over() {
		time.Sleep(probePause)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.out, node)
}

// Close ends the probes, and waits for them.
func (t *Tracker) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.probes.Wait()
}
