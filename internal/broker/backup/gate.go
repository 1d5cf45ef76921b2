package backup

import (
	"context"
	"sync"
)

// Gate lets a backup stop the broker from moving messages between queues while it takes its
// snapshots. Otherwise a message could leave a queue before that queue's snapshot and reach another
// after that one's, and be in neither. The moves are dead-lettering, transfers and the release of
// delayed messages. A move that finds the gate closed is retried. Links go on
// publishing, but hold back their acknowledgements (LinkRun.MayAcknowledge).
//
// mu is taken after a queue's, and no other lock is taken under it.
//
// The zero value is an open gate.
type Gate struct {
	mu     sync.Mutex
	holds  int           // guarded by mu: backups that have closed the gate
	moving int           // guarded by mu: moves in progress
	passed uint64        // guarded by mu: counts the callers that have found the gate open
	idle   chan struct{} // guarded by mu: closed when moving reaches 0; nil if no one waits
}

// GateRetry is the pause, in milliseconds, after which a move that found the gate closed is retried.
const GateRetry = 10

// Enter begins a move and returns true, unless the gate is closed. The caller ends it with Leave.
func (g *Gate) Enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.holds > 0 {
		return false
	}
	g.moving++
	g.passed++
	return true
}

// IsOpen reports whether no backup has closed the gate.
func (g *Gate) IsOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.holds == 0 {
		g.passed++ // a link takes this answer as the permission to acknowledge
	}
	return g.holds == 0
}

// Passed returns a number that grows whenever a message may have moved.
func (g *Gate) Passed() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.passed
}

// Busy reports whether a move is in progress.
func (g *Gate) Busy() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.moving > 0
}

// Leave ends a move.
func (g *Gate) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.moving--
	if g.moving == 0 && g.idle != nil {
		close(g.idle)
		g.idle = nil
	}
}

// Close stops new moves and waits for those in progress. The caller calls Open, also after an error.
func (g *Gate) Close(ctx context.Context) error {
	g.mu.Lock()
	g.holds++
	if g.moving == 0 {
		g.mu.Unlock()
		return nil
	}
	if g.idle == nil {
		g.idle = make(chan struct{})
	}
	idle := g.idle
	g.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Open undoes Close.
func (g *Gate) Open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.holds--
}
