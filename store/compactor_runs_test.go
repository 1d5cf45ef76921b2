package store

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
)

// writeManyRuns makes a run for each of n calls of publish, carries most messages, and closes the store without a merge.
func writeManyRuns(t testing.TB, s *Store, n int, publish func()) {
	k := s.compactor
	defer closeStore(t, s)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.pinned = true
	var sparse []*segment
	for range n {
		publish()
		s.log.mu.Lock()
		s.log.roll(s.o.SegmentSize)
		s.log.mu.Unlock()
		s.Wait(s.End())
		sealed := k.sealed()
		if err := k.indexSegments(sealed); err != nil {
			t.Fatal(err)
		}
		last := sealed[len(sealed)-1]
		k.replay = last.id + 1
		if last.carriedIn.Load() == 0 {
			sparse = append(sparse, last)
		}
		if len(sparse) < censusSegments {
			continue
		}
		if err := k.carryAll(sparse, 1); err != nil {
			t.Fatal(err)
		}
		sparse = nil
	}
}

// runCountingFS fails a test that opens too many runs at once.
type runCountingFS struct {
	disk.FS
	t    testing.TB
	open atomic.Int32
}

type countedRun struct {
	disk.File
	open *atomic.Int32
}

func (c *runCountingFS) Open(name string) (disk.File, error) {
	f, err := c.FS.Open(name)
	if err != nil || !strings.HasSuffix(name, runSuffix) {
		return f, err
	}
	if c.open.Add(1) == 2*openRunsMax {
		c.t.Errorf("%d runs are open", 2*openRunsMax)
	}
	return countedRun{f, &c.open}, nil
}

func (f countedRun) Close() error {
	f.open.Add(-1)
	return f.File.Close()
}

func TestAnIdleStoreMergesManyRuns(t *testing.T) {
	skipUnderRace(t)
	for repair, runs := range map[bool]int{false: (mergesAtOnce + 2) * openRunsMax, true: 3 * openRunsMax} {
		t.Run(fmt.Sprint("repair ", repair), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := &runCountingFS{FS: disk.NewMemoryFS(), t: t}
				a := newAgedStore(t, crashOptions(t, fsys, SyncAlways), 0)
				writeManyRuns(t, a.s, runs, func() { a.publish(1+a.rnd.Uint64N(3), 1, 10) })
				if n := a.s.Stats().IndexRuns; n != runs {
					t.Fatalf("%d of %d runs were written", n, runs)
				}
				if repair {
					a.repairWithout(checkpointNames...)
				}
				a.start()
				time.Sleep(time.Second)
				if n := a.s.Stats().IndexRuns; n > runsMax {
					t.Errorf("%d runs are left", n)
				}
				verify(t, a.s)
				a.restart()
			})
		})
	}
}

func TestChooseRuns(t *testing.T) {
	for _, c := range []struct {
		entries  []int
		from, to int
	}{
		{[]int{1, 1, 1, 700}, 0, 0},
		{[]int{700, 1, 1, 1, 1, 700}, 1, 5},
		{[]int{700, 20, 1, 20, 20, 1, 20, 700}, 1, 7},
		{[]int{700, 1, 1, 1, 20, 1, 1, 1, 10, 1, 1, 1, 20, 1, 1, 1, 700}, 5, 9},
	} {
		k := &compactor{s: &Store{index: newIndex()}}
		for _, n := range c.entries {
			k.runs = append(k.runs, &run{entries: n})
		}
		if from, to := k.chooseRuns(); from != c.from || to != c.to {
			t.Errorf("%v: runs %d to %d, want %d to %d", c.entries, from, to, c.from, c.to)
		}
	}
}
