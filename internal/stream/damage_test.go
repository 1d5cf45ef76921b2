package stream

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

// threeSegments fills replica 1 with 30 messages, ten to a segment, and a producer's sequence.
func threeSegments(n *node) *Log {
	l := n.single(1)
	l.Configure(Retention{MaxBytes: -1, MaxAge: -1, SegmentBytes: 10_000})
	n.write(l, func(w *Writer) { w.SetSequence("producer", 7) })
	n.fill(l, 30, 1000)
	drain()
	return l
}

// blank zeroes n bytes, from some distance before the message with an offset.
func blank(offset uint64, before, n int) func([]byte) []byte {
	return func(b []byte) []byte {
		clear(b[bytes.Index(b, append(plain(numbered(0, 1000)).Data, numbered(offset, 1000)...))-before:][:n])
		return b
	}
}

// damages lists ways to damage one of threeSegments, with the offsets that they cost.
var damages = []struct {
	name    string
	segment int
	edit    func([]byte) []byte // nil removes the file
	missing []uint64
	lost    bool
}{
	{"a message", 1, blank(13, -10, 1), []uint64{13}, false},
	{"a size", 1, blank(13, minRecord-atSize, 4), []uint64{13}, false},
	{"several records", 0, blank(3, minRecord, 2500), []uint64{3, 4, 5}, false},
	{"the end of a segment", 1, blank(19, minRecord, 20), []uint64{19}, false},
	{"the newest segment", 2, blank(22, minRecord, 1200), []uint64{22, 23}, false},
	{"the newest head", 2, func(b []byte) []byte { b[20]++; return b }, nil, false},
	{"the first head", 0, func(b []byte) []byte { b[0]++; return b }, nil, false},
	{"a head and records", 1, func(b []byte) []byte { clear(b[:512]); return b }, []uint64{10}, false},
	{"a short segment", 1, func(b []byte) []byte { return b[:len(b)-1500] }, []uint64{18, 19}, true},
	{"a short newest segment", 2, func(b []byte) []byte { return b[:len(b)-1500] }, []uint64{28, 29}, true},
	{"a missing segment", 1, nil, []uint64{10, 11, 12, 13, 14, 15, 16, 17, 18, 19}, true},
	{"a missing newest segment", 2, nil, []uint64{20, 21, 22, 23, 24, 25, 26, 27, 28, 29}, true},
}

func damage(fsys *disk.MemoryFS, segment int, edit func([]byte) []byte) {
	if name := segmentFiles(fsys)[segment]; edit != nil {
		fsys.Edit(name, edit)
	} else {
		_ = fsys.Remove(name)
	}
}

func TestNothingBehindDamageIsLost(t *testing.T) {
	for _, d := range damages {
		t.Run(d.name, func(t *testing.T) {
			bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
				n := start(t, fsys, o)
				end := threeSegments(n).End()
				n.stop()
				damage(fsys, d.segment, d.edit)
				n = n.restart(1)
				l := n.single(1)
				if seq, _ := l.Sequence("producer"); (len(n.lost) > 0) != d.lost || l.End() != end || seq != 7 {
					t.Fatalf("lost %v, end %d instead of %d, sequence %d\n%s", n.lost, l.End(), end, seq, &n.lines)
				}
				expectOffsets(t, l, 0, 30, d.missing...)
				if logged := n.logged("level=ERROR") > 0; logged != (d.missing != nil) {
					t.Errorf("the log has\n%s", &n.lines)
				}

				other := start(t, disk.NewMemoryFS(), Options{})
				head, _ := l.Head()
				replica, err := other.set.Load().Create(1, head)
				if err != nil {
					t.Fatal(err)
				}
				copyRecords(t, l, other, replica)
				expectOffsets(t, other.single(1), 0, 30, d.missing...)

				l.Lead(1, 1)
				n.publish(l, "new")
				drain()
				all := readAll(t, n.restart(1).single(1).Read(0))
				if len(all) != 31-len(d.missing) {
					t.Errorf("after another restart, %d messages are left", len(all))
				}
			})
		})
	}
}

// fetchFrom returns an Options.Fetch that asks l.
func fetchFrom(l *Log) func(number, position uint64) ([]byte, bool) {
	return func(_, position uint64) ([]byte, bool) {
		r := l.Records(position)
		defer r.Done()
		record, err := r.Next()
		return slices.Clone(record), err == nil && record != nil
	}
}

// fetchWhile returns an Options.FetchRecord that asks l while it is up.
func fetchWhile(up *atomic.Bool, l *Log) func(number, position uint64) ([]byte, error) {
	return func(number, position uint64) ([]byte, error) {
		if !up.Load() {
			return nil, io.EOF
		}
		record, _ := fetchFrom(l)(number, position)
		return record, nil
	}
}

func TestDamageIsRepairedFromAnotherReplica(t *testing.T) {
	for _, d := range damages {
		t.Run(d.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader, fsys := threeSegments(start(t, disk.NewMemoryFS(), Options{})), disk.NewMemoryFS()
				n := start(t, fsys, Options{Fetch: fetchFrom(leader), checkpoint: &memoryCheckpoint{}})
				copyRecords(t, leader, n, n.single(1))
				drain()
				n.stop()
				damage(fsys, d.segment, d.edit)
				n = n.restart(1)
				if d.lost {
					expectOffsets(t, n.single(1), 0, 30)
					return
				}
				drain() // the scan finds the damage
				if s := n.set.Load().Stats(); s.Repaired < uint64(len(d.missing)) || s.Repaired != s.Damaged || s.Skipped > 0 {
					t.Errorf("%+v\n%s", s, &n.lines)
				}
				n.o.Fetch = nil
				expectOffsets(t, n.restart(1).single(1), 0, 30)
			})
		})
	}
}

// A reader does not skip a damaged record while a replica that may have it is down.
func TestReaderWaitsForAReplicaThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other, fsys := threeSegments(start(t, disk.NewMemoryFS(), Options{})), disk.NewMemoryFS()
		var up atomic.Bool
		n := start(t, fsys, Options{FetchRecord: fetchWhile(&up, other)})
		copyRecords(t, other, n, n.single(1))
		drain()
		damage(fsys, 1, blank(13, 0, 9))
		r := n.single(1).Read(13)
		defer r.Done()
		for range 2 {
			if _, err := r.Next(); !errors.Is(err, disk.ErrUnreadable) {
				t.Fatalf("while the replica is down: %v", err)
			}
		}
		up.Store(true)
		if record, err := r.Next(); err != nil || record.First() != 13 || n.set.Load().LostMessages() != 0 {
			t.Errorf("got %v, and continues at offset %d", err, r.Offset())
		}
	})
}

// The replica that has the only intact copy may leave the cluster soon after its return.
func TestScanRepairsAsSoonAsAReplicaReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other, fsys := threeSegments(start(t, disk.NewMemoryFS(), Options{})), disk.NewMemoryFS()
		var up atomic.Bool
		n := start(t, fsys, Options{checkpoint: &memoryCheckpoint{}, FetchRecord: fetchWhile(&up, other)})
		copyRecords(t, other, n, n.single(1))
		drain()
		n.stop()
		damage(fsys, 1, blank(13, 0, 9))
		n = n.restart(1)
		drain()
		if s := n.set.Load().Stats(); s.Damaged != 1 || s.Repaired != 0 {
			t.Fatalf("while the replica is down: %+v", s)
		}
		up.Store(true)
		time.Sleep(2 * replicaPoll)
		if s := n.set.Load().Stats(); s.Repaired != 1 {
			t.Errorf("after its return: %+v", s)
		}
	})
}

func TestReplicasWithTheSameDamageDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logs [2]*Log
		for i := range logs {
			fsys := disk.NewMemoryFS()
			logs[i] = threeSegments(start(t, fsys, Options{Fetch: func(number, position uint64) ([]byte, bool) {
				return fetchFrom(logs[1-i])(number, position)
			}}))
			damage(fsys, 1, blank(13, 0, 9))
		}
		expectOffsets(t, logs[0], 0, 30, 13)
	})
}

// A message that contains records of another stream must not be taken for them.
func TestResyncIgnoresRecordsInsideMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := draft{kind: kindChunk, position: 3, first: 2, time: 5, entries: 1, messages: 1, data: []byte{0, 0, 0, 0}}
		fsys := disk.NewMemoryFS()
		n := start(t, fsys, Options{})
		l := n.single(1)
		n.fill(l, 1, 10)
		n.publish(l, "marker"+string(inner.appendFront(nil))+string(inner.data))
		n.fill(l, 2, 10)
		drain()
		damage(fsys, 0, func(b []byte) []byte { b[bytes.Index(b, []byte("marker"))-10]++; return b })
		expectOffsets(t, l, 0, 4, 1)
	})
}

// Recovery reads the first record of a tail, and knows the others from their entries.
func TestDamageInTheTail(t *testing.T) {
	for offset, lost := range map[uint64]int{0: 1, 2: 0} {
		bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
			n := start(t, fsys, o)
			n.fill(n.single(1), 5, 1000)
			n.stop()
			for _, name := range fsys.Names() {
				if bytes.Contains(fsys.Content(name), []byte(numbered(offset, 1000))) {
					fsys.Edit(name, blank(offset, 0, 9))
				}
			}
			for _, lost := range []int{lost, 0} {
				if n = n.restart(1); len(n.lost) != lost {
					t.Errorf("lost %v, want %d\n%s", n.lost, lost, &n.lines)
				}
				expectOffsets(t, n.single(1), 0, 5, offset)
				drain()
			}
		})
	}
}

func TestAMissingFirstSegmentIsNotTakenForRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := disk.NewMemoryFS()
		n := start(t, fsys, Options{checkpoint: &memoryCheckpoint{}})
		threeSegments(n)
		n.stop()
		damage(fsys, 0, nil)
		for _, lost := range []int{1, 0} {
			if n = n.restart(1); len(n.lost) != lost {
				t.Errorf("lost %v, want %d", n.lost, lost)
			}
			expectOffsets(t, n.single(1), 10, 30)
		}
	})
}

// If the checkpoint cannot be written, retention goes on, and the next start reports no loss.
func TestRetentionWithAFailingCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, saved := disk.NewMemoryFS(), &memoryCheckpoint{}
		n := start(t, fsys, Options{checkpoint: saved})
		l := threeSegments(n)
		saved.mu.Lock()
		saved.fail = errors.New("full")
		saved.mu.Unlock()
		l.Configure(Retention{MaxBytes: 0, MaxAge: -1, SegmentBytes: -1})
		drain()
		if n = n.restart(1); len(n.lost) > 0 || len(segmentFiles(fsys)) != 1 {
			t.Errorf("lost %v, files %v", n.lost, segmentFiles(fsys))
		}
		expectOffsets(t, n.single(1), 20, 30)
	})
}

func TestADamagedCheckpointIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, disk.SystemFS{}, Options{Dir: t.TempDir()})
		want := threeSegments(n).Stats()
		n.stop()
		if err := os.WriteFile(filepath.Join(n.dir, store.StreamsDir, checkpointName), bytes.Repeat([]byte("junk"), 9000), 0o640); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if n = n.restart(1); n.single(1).Stats() != want || len(n.lost) > 0 {
				t.Errorf("%+v, want %+v; lost %v", n.single(1).Stats(), want, n.lost)
			}
		}
		if len(n.set.Load().summaries()) != 1 {
			t.Error("the checkpoint was not written again")
		}
	})
}

func TestCheckAndRepair(t *testing.T) {
	for _, d := range damages {
		t.Run(d.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := start(t, disk.SystemFS{}, Options{Dir: t.TempDir()})
				n.fill(threeSegments(n), 1, 1000)
				n.stop()
				var out strings.Builder
				if err := Check(n.dir, &out); err != nil {
					t.Fatal(err, out.String())
				}
				files, _ := filepath.Glob(filepath.Join(n.dir, "streams/1/*.seg"))
				b, _ := os.ReadFile(files[d.segment])
				if _ = os.Remove(files[d.segment]); d.edit != nil {
					_ = os.WriteFile(files[d.segment], d.edit(b), 0o640)
				}
				if err := Check(n.dir, &out); !errors.Is(err, store.ErrCorrupt) || !strings.Contains(out.String(), "streams/1") {
					t.Fatalf("Check: %v\n%s", err, &out)
				}
				if err := errors.Join(Repair(n.dir, &out), Check(n.dir, &out)); err != nil {
					t.Fatalf("Repair: %v\n%s", err, &out)
				}
				if saved, _ := filepath.Glob(filepath.Join(n.dir, store.DamagedDir, "*/*.seg")); len(saved) != 1 {
					t.Errorf("Repair has saved %v\n%s", saved, &out)
				}
				if n = n.restart(1); len(n.lost) > 0 {
					t.Errorf("the repaired replica is incomplete\n%s", &n.lines)
				}
				expectOffsets(t, n.single(1), 0, 31, d.missing...)
			})
		})
	}
}

func TestAStandInIsReplacedWithAnotherReplicasRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := disk.NewMemoryFS()
		damaged, intact := threeSegments(start(t, fsys, Options{})), start(t, disk.NewMemoryFS(), Options{})
		copyRecords(t, damaged, intact, intact.single(1))
		damage(fsys, 0, blank(3, minRecord, 2500))
		n := start(t, disk.NewMemoryFS(), Options{Fetch: fetchFrom(intact.single(1))})
		copyRecords(t, damaged, n, n.single(1))
		drain()
		expectOffsets(t, n.single(1), 0, 30)
	})
}

// Each of these leftovers has kept a stream of another broker from starting.
func TestStrayFilesAreHarmless(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		n := start(t, fsys, o)
		end, files := threeSegments(n).End(), &n.set.Load().files
		n.stop()
		for _, name := range []string{
			files.path(1, 1, indexSuffix), files.path(1, 999, indexSuffix), files.path(1, end, segmentSuffix),
			files.folder(1) + "/README", files.folder(1) + "/7.seg", files.dir + "/007/x",
		} {
			if _, err := fsys.Create(name); err != nil {
				t.Fatal(err)
			}
		}
		n = n.restart(1)
		n.fill(n.single(1), 1, 10)
		drain()
		if expectOffsets(t, n.single(1), 0, 31); n.logged("level=ERROR") > 0 {
			t.Errorf("the log has\n%s", &n.lines)
		}
	})
}

func TestAStartRemovesSegmentsThatHadExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, o := disk.NewMemoryFS(), Options{checkpoint: &memoryCheckpoint{}}
		n := start(t, fsys, o)
		threeSegments(n).Configure(Retention{MaxBytes: 0, MaxAge: -1, SegmentBytes: -1})
		drain()
		fsys = fsys.Crash(func(int) int { return 0 })
		before := len(segmentFiles(fsys))
		if start(t, fsys, o, 1); before != 3 || len(segmentFiles(fsys)) != 1 {
			t.Errorf("the power cut has left %d files, and the start %v", before, segmentFiles(fsys))
		}
	})
}

func TestAReaderDoesNotSkipWhatWasRepairedAheadOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := disk.NewMemoryFS()
		r := threeSegments(start(t, fsys, Options{})).Read(0)
		intact := slices.Clone(fsys.Content(segmentFiles(fsys)[0]))
		damage(fsys, 0, blank(1, 0, 9))
		if _, err := r.Next(); err != nil {
			t.Fatal(err)
		}
		damage(fsys, 0, func([]byte) []byte { return intact })
		if rest := readAll(t, r); len(rest) != 29 {
			t.Errorf("%d messages follow the first", len(rest))
		}
	})
}
