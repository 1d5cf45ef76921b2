package store

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// TestBacklogMovesOnAFullDisk does what dead-lettering does: it appends each message of a backlog again when Claim
// allows it, and then settles both. Whatever space is left over, that must end the lack of space.
func TestBacklogMovesOnAFullDisk(t *testing.T) {
	seeds := race.Pick(uint64(40), 5)
	if long() {
		seeds = 4000
	}
	run := func(name string, seed uint64) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { moveBacklog(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
	for seed := range seeds {
		run(fmt.Sprint(seed), seed)
	}
	run("a claim needs the rest of an idle segment", 245)
	run("a checkpoint needs the space of the reserve", 490)
	run("claims exceed a disk that is not full yet", 522)
}

func moveBacklog(t *testing.T, rnd *rand.Rand) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	defer closeStore(t, s)
	s.RecoveryDone()
	drive.Limit(12*testSegmentSize + rnd.Int64N(testSegmentSize))
	defer drive.Limit(0)

	size := testSegmentSize >> (2 + rnd.IntN(5))
	size += rnd.IntN(size * 3 / 2)
	put := func(queue, seq uint64) Entry {
		e := Entry{Seq: seq, Pos: s.PutDurable(body(0, size), nil, nil), Size: uint32(size)}
		s.Enqueue(queue, []Entry{e})
		s.Kick()
		synctest.Wait()
		return e
	}
	settle := func(queue uint64, e Entry) {
		s.Settle(queue, []Range{{e.Seq, e.Seq}})
		s.Release(e.Pos)
	}

	var backlog []Entry
	staying := rnd.IntN(4) // of ten messages belong to another queue, so that segments have to be carried
	// Publishers that have passed Throttle go on for a moment.
	for seq, late := uint64(0), rnd.IntN(testSegmentSize)/size; !s.Full() || late > 0; seq++ {
		if s.Full() {
			late--
		}
		if int(seq*3%10) < staying {
			put(3, seq)
		} else {
			backlog = append(backlog, put(1, seq))
		}
	}
	// Several queues move at once, and each takes a while to read its message.
	movers := 1 + rnd.IntN(8)
	for progress := time.Now(); len(backlog) > 0; {
		var claims []Claim
		for range min(movers, len(backlog)) {
			if claim, fits := s.Claim(size); fits {
				claims = append(claims, claim)
			}
		}
		if len(claims) == 0 {
			if time.Since(progress) > time.Minute {
				free, _ := drive.Free("")
				t.Fatalf("no room for message %d of %d bytes: %d bytes are free, the log is at %d in segment %d, its error is %v, and the files are %v",
					backlog[0].Seq, size, free, s.log.offset(), s.log.seg.id, s.committer.hasNoSpace(), drive.Names())
			}
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if rnd.IntN(testSegmentSize) < size {
			time.Sleep(checkpointPause)
		}
		var moved []Entry
		for i, claim := range claims {
			moved = append(moved, put(2, backlog[i].Seq))
			claim.Release()
		}
		for i, e := range moved {
			settle(2, e)
			settle(1, backlog[i])
		}
		backlog, progress = backlog[len(moved):], time.Now()
	}
	time.Sleep(time.Minute)
	if s.Full() {
		t.Errorf("the disk is still full, with %v", drive.Names())
	}
	if n := s.claimed.Load(); n != 0 {
		t.Errorf("%d bytes are still claimed", n)
	}
}

// TestSparseSegmentGetsFreedSpace lets the compactor preallocate the next segment with all the space that was freed,
// while the current one is a sparse file.
func TestSparseSegmentGetsFreedSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drive := disk.NewMemoryFS()
		s := open(t, crashOptions(t, drive, SyncAlways))
		defer closeStore(t, s)
		defer drive.Limit(0)
		s.RecoveryDone()
		put := func(size int) {
			s.PutDurable(body(0, size), nil, nil)
			time.Sleep(2 * retryPause)
		}
		put(1000)
		drive.Limit(drive.Used() + testSegmentSize/4)
		for s.End() < testSegmentSize {
			put(1000)
		}
		drive.Limit(drive.Used() + testSegmentSize + 1000)
		time.Sleep(2 * retryPause)

		if _, fits := s.Claim(testSegmentSize / 2); !fits {
			t.Errorf("there is no room beside %v", drive.Names())
		}
		put(testSegmentSize / 2)
		if s.Durable() < s.End() {
			t.Errorf("the log cannot be written beside %v", drive.Names())
		}
	})
}

// TestFailedCheckpointIsRetried checks that segments are reclaimed even if no further one is ever sealed.
func TestFailedCheckpointIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fail atomic.Bool
		s := open(t, crashOptions(t, &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
			if op.Kind == disk.OpRename && filepath.Base(op.Name) == checkpointNames[0] && fail.Load() {
				return syscall.ENOSPC
			}
			return nil
		}}, SyncAlways))
		defer closeStore(t, s)
		s.RecoveryDone()
		fail.Store(true)
		for s.End() < 2*testSegmentSize {
			s.Release(s.PutDurable(body(0, 1000), nil, nil))
		}
		time.Sleep(time.Minute)
		fail.Store(false)
		time.Sleep(time.Minute)
		if got := s.stats.reclaimed.Load(); got != 2*testSegmentSize {
			t.Errorf("%d bytes were reclaimed, want two segments", got)
		}
	})
}
