package store

import (
	"io"
	"slices"
	"testing"

	"amqpd/internal/plumbing/disk"
)

func (a *agedStore) wantTombstone(queue uint64, want bool) {
	a.t.Helper()
	a.pass(8)
	a.restart()
	if got := slices.Contains(a.s.Dropped(), queue); got != want {
		a.t.Fatalf("queue %d has a tombstone: %v, want %v", queue, got, want)
	}
}

// repairWithout stops the store, removes files of its log, and repairs the directory.
func (a *agedStore) repairWithout(names ...string) {
	a.t.Helper()
	closeStore(a.t, a.s)
	for _, name := range names {
		if err := a.o.FS.Remove(a.s.files.path(name)); err != nil {
			a.t.Fatal(err)
		}
	}
	if err := repairDir(a.o, io.Discard); err != nil {
		a.t.Fatal(err)
	}
}

// Notes keep no segment, and here make the run too large to be rewritten for one tombstone.
func TestTombstoneStaysWhileARunHasItsEntries(t *testing.T) {
	a := newAgedStore(t, crashOptions(t, disk.NewMemoryFS(), SyncAlways), 0)
	notes := make([]Entry, 2*entriesPerTombstone)
	for i := range notes {
		notes[i] = Entry{Seq: uint64(i), Group: 1}
	}
	a.s.Enqueue(parkedQueue, notes)
	a.held[parkedQueue] = notes
	a.publish(firstJobQueue, 1, 10)
	a.pass(2)
	a.drop(firstJobQueue)
	a.wantTombstone(firstJobQueue, true)
	a.wantTombstone(firstJobQueue, true)
	a.s.Settle(parkedQueue, []Range{{0, uint64(len(notes))}})
	a.held[parkedQueue] = nil
	a.wantTombstone(firstJobQueue, false)
}

func TestTombstoneStaysWhileASegmentHasItsRecords(t *testing.T) {
	const early, late = firstJobQueue, firstJobQueue + 1
	a := newAgedStore(t, crashOptions(t, disk.NewMemoryFS(), SyncAlways), 0)
	a.publish(early, 1, 10)
	a.publish(backlogQueue, 1, 3500)
	a.pass(2)
	a.publish(late, 1, 10)
	a.restart()
	a.drop(early)
	a.drop(late)
	a.wantTombstone(early, true)
	a.wantTombstone(late, false)

	a.publish(late, 2, 10) // as a replica that returns to the node
	closeStore(t, a.s)
	oldest := a.s.compactor.runs[0]
	a.repairWithout(oldest.name(), oldest.copyName())
	a.start()
	a.consume(backlogQueue, 0)
	a.wantTombstone(early, false)
}

func TestTombstoneCoversRecordsAfterTheDrop(t *testing.T) {
	x := newIndex()
	x.dropped[1] = tombstone{2, 3}
	if x.queue(1, 5) != nil || x.dropped[1] != (tombstone{2, 5}) {
		t.Errorf("queues %v, tombstones %v", x.queues, x.dropped)
	}
}
