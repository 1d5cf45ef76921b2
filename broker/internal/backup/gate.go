package backup

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// Gate lets a backup stop the broker from moving messages between queues while it takes its
// snapshots. Otherwise a message could leave a queue before that queue's snapshot and reach another
// after that one's, and be in neither. The moves are dead-lettering, transfers and the release of
// delayed messages. No one waits for the gate: dead letters are put aside, and the others retry. Links go on
// publishing, but hold back their acknowledgements (LinkRun.MayAcknowledge).
//
// mu is taken after a queue's, and no other lock is taken under it.
//
// Q identifies a queue, and L is a dead letter. The zero value is an open gate.
type Gate[Q comparable, L any] struct {
	mu      sync.Mutex
	holds   int           // guarded by mu: backups that have closed the gate
	moving  int           // guarded by mu: moves in progress
	idle    chan struct{} // guarded by mu: closed when moving reaches 0; nil if no one waits
	opening int           // guarded by mu: calls of Open that are publishing the dead letters in aside
	// aside has the dead letters of the time in which the gate was closed. Guarded by mu.
	aside map[Q][]L
}

const (
	// GateRetry is the pause, in milliseconds, after which a move that found the gate closed is retried.
	GateRetry = 10
	// gateRounds limits how long Open keeps new dead letters behind those that were put aside.
	gateRounds = 8
)

// Enter begins a move and returns true, unless the gate is closed. The caller ends it with Leave(1).
func (g *Gate[Q, L]) Enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.holds > 0 {
		return false
	}
	g.moving++
	return true
}

// IsOpen reports whether no backup has closed the gate.
func (g *Gate[Q, L]) IsOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.holds == 0
}

// Admit begins a move for each of q's new dead letters and returns true, or else puts them aside.
// REQUIRES the lock of q.
func (g *Gate[Q, L]) Admit(q Q, letters []L) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.holds == 0 && g.opening == 0 {
		g.moving += len(letters)
		return true
	}
	if g.aside == nil {
		g.aside = map[Q][]L{}
	}
	g.aside[q] = append(g.aside[q], letters...)
	return false
}

// Leave ends n moves.
func (g *Gate[Q, L]) Leave(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.moving -= n; g.moving == 0 && g.idle != nil {
		close(g.idle)
		g.idle = nil
	}
}

// Close stops new moves and waits for those in progress. The caller calls Open, also after an error.
func (g *Gate[Q, L]) Close(ctx context.Context) error {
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

// Open undoes Close, and publishes the dead letters that were put aside, unless another backup keeps the
// gate closed. It appends them to *out and calls publish, in one or more rounds.
func (g *Gate[Q, L]) Open(out *[]L, publish func()) {
	g.mu.Lock()
	g.holds--
	g.opening++
	for round, last := 1, false; !last; round++ {
		if last = g.holds > 0 || len(g.aside) == 0 || round == gateRounds; last {
			g.opening--
		}
		if g.holds == 0 {
			for _, letters := range g.aside {
				*out = append(*out, letters...)
				g.moving += len(letters)
			}
			g.aside = nil
		}
		g.mu.Unlock()
		publish()
		g.mu.Lock()
	}
	g.mu.Unlock()
}

// LettersOf returns the dead letters of q that are put aside. The caller has closed the gate.
func (g *Gate[Q, L]) LettersOf(q Q) []L {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.aside[q]
}

// Sources returns the queues that have dead letters put aside.
func (g *Gate[Q, L]) Sources() []Q {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.aside))
}
