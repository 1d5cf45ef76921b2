package stream

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
	"amqpd/store"
)

const (
	layoutMessages = 24
	layoutSize     = 7000
)

// everyLayout leaves a stopped node whose replica 1 has two sealed segments with indexes, an open one, and a tail with
// direct records and others. It returns the offsets of those, which do not depend on a segment.
func everyLayout(t *testing.T, fsys disk.FS, o Options) (inStore []uint64) {
	o.limits = &directLimits
	n := start(t, fsys, o)
	l := n.single(1)
	l.Configure(Retention{-1, -1, 10 * layoutSize})
	for range layoutMessages - 1 {
		n.fill(l, 1, layoutSize)
		synctest.Wait()
	}
	direct := lastIsDirect(l)
	time.Sleep(2 * directLimits.idle)
	n.fill(l, 1, 10)
	if !direct || lastIsDirect(l) {
		t.Fatal("the tail lacks a kind of record")
	}
	n.stop()
	for _, it := range l.tail {
		if it.place == 0 {
			inStore = append(inStore, it.next-1)
		}
	}
	return inStore
}

// stride returns the step through a list of faults: 1 in a long run, and wider under the race detector.
func stride(usual int) int {
	if os.Getenv("AMQPD_LONG") != "" {
		return 1
	}
	return race.Pick(usual, 10*usual+1)
}

// offsetsOf returns the offsets of the chunks that a reader gets, if it waits after an error as the broker's do.
func offsetsOf(t *testing.T, r *Reader) (offsets []uint64) {
	defer r.Done()
	for failures := 0; failures < 100; {
		switch record, err := r.Next(); {
		case err != nil:
			failures++
			time.Sleep(time.Second)
		case record == nil:
			return offsets
		case record.IsChunk():
			offsets = append(offsets, record.First())
		}
	}
	t.Fatalf("the reader is stuck after %v", offsets)
	return nil
}

// expectAllBut checks what a consumer, one that seeks, and another replica get of everyLayout.
func expectAllBut(t *testing.T, l *Log, lost []uint64) {
	t.Helper()
	for i, r := range []*Reader{l.Read(0), l.Read(19), l.Records(l.First())} {
		var want []uint64
		for offset := r.Offset(); offset < layoutMessages; offset++ {
			if !slices.Contains(lost, offset) {
				want = append(want, offset)
			}
		}
		if got := offsetsOf(t, r); !slices.Equal(got, want) {
			t.Fatalf("reader %d gets %v, want %v", i, got, want)
		}
	}
}

func inspectOn(fsys disk.FS, repair bool) (report string, err error) {
	var out strings.Builder
	err = store.InspectFS(fsys, "/data", &out, repair, inspect)
	return out.String(), err
}

// activities lists what reads the files of streams. Each must cost no more than the messages that were lost before.
var activities = map[string]func(t *testing.T, fsys disk.FS, o Options, lost []uint64){
	"start, read, move and scan": func(t *testing.T, fsys disk.FS, o Options, lost []uint64) {
		n := start(t, fsys, o, 1)
		defer n.stop()
		expectAllBut(t, n.single(1), lost)
		drain()
		if got := n.set.Load().Stats(); n.failure() != nil || len(n.lost) > 0 || got.Damaged != uint64(len(lost)) || got.TailBytes > 0 {
			t.Fatalf("%+v, lost %v, failure %v\n%s", got, n.lost, n.failure(), &n.lines)
		}
	},
	"check": func(t *testing.T, fsys disk.FS, _ Options, lost []uint64) {
		if report, err := inspectOn(fsys, false); (err == nil) != (lost == nil) || strings.Count(report, "lost:") != len(lost) {
			t.Fatalf("%v\n%s", err, report)
		}
	},
	"repair": func(t *testing.T, fsys disk.FS, _ Options, _ []uint64) {
		if report, err := inspectOn(fsys, true); err != nil {
			t.Fatalf("%v\n%s", err, report)
		}
	},
}

// eachPassingFault calls run on copies of a disk on which a few reads or opens of streams' files fail, from each one on.
func eachPassingFault(t *testing.T, image *disk.MemoryFS, run func(faulty disk.FS, below *disk.MemoryFS)) {
	for i, fault := range []struct {
		err   error
		times int64
	}{{syscall.EIO, 1}, {syscall.EIO, 2}, {syscall.EIO, 6}, {syscall.EMFILE, 2}, {syscall.ENOMEM, 1}, {io.ErrUnexpectedEOF, 1}} {
		step := stride(41)
		for at, reached := int64(7*i%step), true; reached; at += int64(step) {
			var count atomic.Int64
			below := image.Kill()
			t.Logf("%d times %v, from operation %d", fault.times, fault.err, at)
			run(&disk.FaultyFS{FS: below, Uncached: true, Before: func(op disk.Op) error {
				if op.Kind.Changes() || !strings.Contains(op.Name, store.StreamsDir) {
					return nil
				}
				if n := count.Add(1); n > at && n <= at+fault.times {
					return fault.err
				}
				return nil
			}}, below)
			reached = count.Load() > at
		}
	}
}

func cloned(o Options) Options {
	if saved, is := o.checkpoint.(*memoryCheckpoint); is {
		o.checkpoint = saved.clone()
	}
	return o
}

// placeOf returns the file and the bytes of the record with a message of everyLayout.
func placeOf(fsys *disk.MemoryFS, offset uint64) (file string, from, to int) {
	for _, name := range segmentFiles(fsys) {
		b, e := fsys.Content(name), plain(numbered(offset, layoutSize))
		if at := bytes.Index(b, append(e.Data, e.Body...)) - minRecord; at > 0 {
			return name, at, at + Record(b[at:]).size()
		}
	}
	return "", 0, 0
}

// The stream has a damaged record, so that the search for the next one meets the faults too.
func TestPassingReadFaultsEnumerated(t *testing.T) {
	for name, activity := range activities {
		t.Run(name, func(t *testing.T) {
			bothWays(t, func(t *testing.T, image *disk.MemoryFS, o Options) {
				everyLayout(t, image, o)
				lost := []uint64{10}
				file, from, _ := placeOf(image, lost[0])
				image.Edit(file, func(b []byte) []byte { b[from]++; return b })
				eachPassingFault(t, image, func(faulty disk.FS, below *disk.MemoryFS) {
					activity(t, faulty, cloned(o), lost)
					n := start(t, below, Options{}, 1)
					expectOffsets(t, n.single(1), 0, layoutMessages, lost...)
					n.stop()
				})
			})
		})
	}
}

func TestPassingReadFaultsEnumerated_Split(t *testing.T) {
	bothWays(t, func(t *testing.T, image *disk.MemoryFS, o Options) {
		n := start(t, image, o)
		n.fill(n.single(1), 20, layoutSize)
		drain()
		n.stop()
		eachPassingFault(t, image, func(faulty disk.FS, _ *disk.MemoryFS) {
			n := start(t, faulty, cloned(o), 1)
			defer n.stop()
			for _, limit := range []int64{-1, 3*layoutSize + 1000} {
				n.single(1).Configure(Retention{limit, -1, -1})
			}
			n.single(1).Tick(n.store, time.Now().UnixMilli())
			n.flush(n.single(1))
			drain()
			if got := offsetsOf(t, n.single(1).Read(0)); !slices.Equal(got, []uint64{17, 18, 19}) {
				t.Fatalf("the limit has left %v\n%s", got, &n.lines)
			}
		})
	})
}

// An append must read the block in which the file ends. It waits out an outage of any length, and replaces a bad block.
func TestReadFaults_BeforeAnAppend(t *testing.T) {
	for i := range 4 {
		direct, lasting := i%2 == 1, i/2 == 1
		t.Run(fmt.Sprintf("direct=%t,lasting=%t", direct, lasting), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var failing atomic.Bool
				var last int64 // the place of the last block
				below := disk.NewMemoryFS()
				n, l := directTail(t, &disk.FaultyFS{FS: below, Uncached: true, Before: func(op disk.Op) error {
					switch {
					case !failing.Load() || !strings.HasSuffix(op.Name, segmentSuffix):
					case op.Kind == disk.OpWrite && op.Off == last && op.Len == 4096:
						failing.Store(false)
					case op.Kind == disk.OpRead && (!lasting || op.Off+int64(op.Len) > last):
						return syscall.EIO
					}
					return nil
				}}, Options{})
				if !direct {
					time.Sleep(2 * directLimits.idle)
					drain()
				}
				content := below.Content(segmentFiles(below)[0])
				last = int64(len(content) / 4096 * 4096)
				var lost []uint64
				for offset := range uint64(10) {
					if lasting && !bytes.Contains(content[:last], []byte(numbered(offset, 1000))) {
						lost = append(lost, offset)
					}
				}
				failing.Store(true)
				if !lasting {
					time.AfterFunc(time.Minute, func() { failing.Store(false) })
				}
				n.fillSlowly(l, 1)
				time.Sleep(2 * time.Minute)
				drain()
				if n.failure() != nil || n.set.Load().Stats().TailBytes > 0 || n.logged(disk.ErrUnreadable.Error()) == 0 {
					t.Errorf("failure %v\n%s", n.failure(), &n.lines)
				}
				n = n.restart(1)
				defer n.stop()
				expectOffsets(t, n.single(1), 0, 11, lost...)
			})
		})
	}
}

// regions has a row for each kind of file, by suffix. It returns a byte of each part of such a file.
var regions = map[string]func(content []byte) []int{
	segmentSuffix: func(b []byte) []int {
		head := int(headSize(b))
		places := []int{0, headFixed - 5, headFixed - 1, head - 1}
		for at := head; at < len(b); at += Record(b[at:]).size() {
			r := Record(b[at:])
			places = append(places, at, at+atSize+2, at+atMagic, at+r.headerAt()+atFirst, at+r.frontSize(), at+r.size()-1)
		}
		return places
	},
	indexSuffix: func(b []byte) []int { return []int{7, 15, 23, 31, len(b) - 1} },
	filepath.Ext(checkpointName): func(b []byte) (places []int) {
		for page := 0; page < len(b); page += 4096 {
			places = append(places, page+8, page+24, page+60)
		}
		return places
	},
}

// Damage costs the records whose bytes it hits and no others, and the node, the check and the repair agree on that.
func TestLastingDamageEnumerated(t *testing.T) {
	bothWays(t, func(t *testing.T, image *disk.MemoryFS, o Options) {
		inStore := everyLayout(t, image, o)
		for _, file := range image.Names() {
			if !strings.Contains(file, store.StreamsDir) {
				continue
			}
			content := image.Content(file)
			places := regions[filepath.Ext(file)](content)
			for i := 0; i < len(places); i += stride(23) {
				fsys := image.Kill()
				fsys.Edit(file, func(b []byte) []byte { b[places[i]] ^= 4; return b })
				expectDamage(t, image, inStore, fsys, cloned(o), file, places[i], places[i]+1)
			}
			for at := 0; at < len(content); at += 4096 * stride(9) {
				expectDamage(t, image, inStore, withBadSector(image.Kill(), file, int64(at)), cloned(o), file, at, at+4096)
			}
		}
	})
}

// withBadSector returns a disk on which a block of a file cannot be read until the file is replaced.
func withBadSector(below disk.FS, file string, at int64) disk.FS {
	var replaced atomic.Bool
	return &disk.FaultyFS{FS: below, Before: func(op disk.Op) error {
		switch {
		case op.Name != file || replaced.Load():
		case op.Kind == disk.OpRename:
			replaced.Store(true)
		case op.Kind == disk.OpRead && op.Off < at+4096 && at < op.Off+int64(op.Len):
			return syscall.EIO
		}
		return nil
	}}
}

// expectDamage checks a copy of the intact disk on which some bytes of a file are damaged.
func expectDamage(t *testing.T, intact *disk.MemoryFS, inStore []uint64, fsys disk.FS, o Options, file string, from, to int) {
	t.Logf("%s, bytes %d to %d", file, from, to)
	var lost []uint64
	needed := strings.HasSuffix(file, segmentSuffix)
	for offset := range uint64(layoutMessages) {
		switch name, begin, end := placeOf(intact, offset); {
		case name != file || to <= begin || end <= from:
		case !slices.Contains(inStore, offset):
			lost = append(lost, offset)
		case begin <= from && to <= end:
			needed = false
		}
	}
	report, err := inspectOn(fsys, false)
	var reported []uint64
	for _, line := range strings.Split(report, "lost: offsets ")[1:] {
		var first, last uint64
		fmt.Sscanf(line, "%d to %d", &first, &last)
		for ; first <= last; first++ {
			reported = append(reported, first)
		}
	}
	if errors.Is(err, store.ErrCorrupt) != needed || !slices.Equal(reported, lost) {
		t.Fatalf("%v are damaged, and the check says %v\n%s", lost, err, report)
	}
	n := start(t, fsys, o, 1)
	expectAllBut(t, n.single(1), lost)
	n.stop()
	expectLost(t, n, len(lost))
	if lost != nil && n.logged("level=ERROR") == 0 {
		t.Fatalf("the loss of %v is not logged", lost)
	}
	activities["repair"](t, fsys, o, lost)
	n = start(t, fsys, Options{}, 1)
	drain()
	expectOffsets(t, n.single(1), 0, layoutMessages, lost...)
	n.stop()
}

// Only a real disk has every kind of file, because the checkpoint bypasses disk.FS.
func TestLastingDamageEnumerated_RealFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Dir: t.TempDir()}
		everyLayout(t, disk.SystemFS{}, o)
		dir, kinds := filepath.Join(o.Dir, store.StreamsDir), map[string]bool{}
		err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return err
			}
			kinds[filepath.Ext(path)] = true
			if regions[filepath.Ext(path)] == nil {
				return fmt.Errorf("%s has no row in regions", path)
			}
			return nil
		})
		if err != nil || len(kinds) != len(regions) {
			t.Fatalf("the kinds of files are %v: %v", kinds, err)
		}
		file := filepath.Join(dir, checkpointName)
		content, _ := os.ReadFile(file)
		places := regions[filepath.Ext(file)](content)
		for i := 0; i < len(places); i += stride(10) {
			damaged := slices.Clone(content)
			damaged[places[i]] ^= 4
			if err := os.WriteFile(file, damaged, 0o640); err != nil {
				t.Fatal(err)
			}
			n := start(t, disk.SystemFS{}, o, 1)
			expectOffsets(t, n.single(1), 0, layoutMessages)
			n.stop()
		}
	})
}
