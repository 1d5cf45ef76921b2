package store

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// crashOptions returns the options for a store on fsys.
func crashOptions(t testing.TB, fsys disk.FS, sync SyncMode) Options {
	o := testOptions(t, "data")
	o.FS, o.Sync = fsys, sync
	return o
}

// chooser returns a function that decides which unsynced data survives a crash: none, all, or a random
// part.
func chooser(kind int, rnd *rand.Rand) func(int) int {
	switch kind {
	case 0:
		return func(int) int { return 0 }
	case 1:
		return func(n int) int { return n - 1 }
	}
	return rnd.IntN
}

// TestCrashAnywhere cuts the power before file system operations, keeping none, all or part of the
// unsynced data. Recovery must yield a prefix of the operations that includes every durable one. The
// test then closes and reopens the store.
func TestCrashAnywhere(t *testing.T) {
	for seed := range race.Pick(uint64(4), 1) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			crashAnywhere(t, seed)
		})
	}
}

func crashAnywhere(t *testing.T, seed uint64) {
	drive := disk.NewMemoryFS()
	rnd := rand.New(rand.NewPCG(seed, 2))
	every := 3 + int(seed)*2
	var ledgers atomic.Pointer[ledger] // nil at first; the compactor starts before the ledger exists
	ops := 0
	fsys := &disk.FaultyFS{FS: drive, Before: func(op disk.Op) error {
		l := ledgers.Load()
		if l == nil || !op.Kind.Changes() {
			return nil
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if ops++; ops%every != 0 || t.Failed() {
			return nil
		}
		durable := l.s.Durable()
		for kind := range 3 {
			image := drive.Crash(chooser(kind, rnd))
			checkImage(t, l, image, durable)
		}
		if t.Failed() {
			t.Errorf("crash before %+v", op)
		}
		return nil
	}}
	s := open(t, crashOptions(t, fsys, SyncAlways))
	hurry(s)
	recoveredState(t, s, 0, nil)
	l := newLedger(t, s, seed)
	ledgers.Store(l)
	for i := 0; i < 400 && !t.Failed(); i++ {
		l.step()
		switch {
		case i%50 == 49:
			s.Wait(s.End())
		case i%5 == 4:
			s.Kick()
		}
	}
	verify(t, s)
	closeStore(t, s)
	l.mu.Lock()
	defer l.mu.Unlock()
	checkImage(t, l, drive, s.End())
	t.Logf("%d operations on the file system", ops)
}

// hurry makes the compactor write checkpoints and carry messages as often as it can.
func hurry(s *Store) {
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	s.compactor.pause, s.compactor.carryEvery, s.compactor.carryWait = 0, 0, 0
}

// stopCarrying waits for the compactor's current round, and keeps later rounds from carrying messages.
func stopCarrying(s *Store) {
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	s.compactor.carryEvery, s.compactor.carryWait, s.compactor.lastCarry = time.Hour, time.Hour, time.Now()
}

// openHurried opens a store without claiming any recovered data, and calls hurry.
func openHurried(t testing.TB, o Options) *Store {
	t.Helper()
	s := open(t, o)
	s.RecoveryDone()
	hurry(s)
	return s
}

// TestCrashAgainAndAgain repeatedly kills the process or cuts the power, in each sync mode. Each time,
// the store continues from the recovered state.
func TestCrashAgainAndAgain(t *testing.T) {
	for mode := SyncAlways; mode <= SyncOS; mode++ {
		for seed := range race.Pick(uint64(8), 2) {
			t.Run(fmt.Sprint(mode, seed), func(t *testing.T) {
				t.Parallel()
				crashAgain(t, mode, seed)
			})
		}
	}
}

func crashAgain(t *testing.T, mode SyncMode, seed uint64) {
	rnd := rand.New(rand.NewPCG(seed, 3))
	drive := disk.NewMemoryFS()
	l := newLedger(t, nil, seed)
	durable := LSN(0)
	for range 12 {
		// The crashed store keeps running on its own disk until the gate stops it.
		gate := &gate{}
		s, err := Open(crashOptions(t, &disk.FaultyFS{FS: drive, Before: gate.pass}, mode))
		if err != nil {
			t.Fatal(err)
		}
		hurry(s)
		l.resume(s, durable)
		if n := s.Stats().Damaged; n > 0 && mode == SyncAlways {
			t.Errorf("%d places damaged", n)
		}
		verify(t, s)
		for range rnd.IntN(120) {
			l.step()
			if rnd.IntN(6) == 0 {
				s.Kick()
			}
			if rnd.IntN(30) == 0 {
				s.Wait(s.End())
			}
		}
		gate.shut()
		durable = s.Durable()
		if rnd.IntN(2) == 0 {
			drive = drive.Crash(chooser(rnd.IntN(3), rnd))
			if mode != SyncAlways {
				durable = LSN(s.committer.synced.Load())
			}
		} else {
			drive = drive.Kill()
		}
		if t.Failed() {
			return
		}
	}
}

// gate blocks disk modifications once it is shut.
type gate struct {
	mu   sync.RWMutex
	down bool
}

func (g *gate) pass(op disk.Op) error {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.down {
		select {} // simulate a dead process
	}
	return nil
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.down = true
}

// checkImage opens and checks a crash image twice.
func checkImage(t *testing.T, l *ledger, image *disk.MemoryFS, durable LSN) {
	t.Helper()
	var first string
	for i := range 2 {
		s, err := Open(crashOptions(t, image, SyncAlways))
		if err != nil {
			t.Errorf("open %d: %v", i, err)
			return
		}
		state := recoveredState(t, s, l.last, nil)
		if i == 0 {
			first = state.String()
			l.mustBePrefix(t, state, durable)
		} else if state.String() != first {
			t.Errorf("after a clean stop:\n%s\nbefore:\n%s", state, first)
		}
		if n := s.Stats().Damaged; n > 0 {
			t.Errorf("open %d: %d places damaged", i, n)
		}
		verify(t, s)
		closeStore(t, s)
	}
}
