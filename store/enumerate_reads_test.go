package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// These tests enumerate read faults, as enumerate_test.go does with crashes and failed writes.

// readFixture is a data directory with a plain, a sorted and a carried backlog.
type readFixture struct {
	stopped, killed *disk.MemoryFS // killed has a tail to replay, and segments to sort
	queues          map[uint64][]Entry
}

const fixtureQueues = 12

func fixtureBody(e Entry) []byte { return body(int(e.Seq), int(e.Size)) }

func readOptions(t *testing.T, fsys disk.FS) Options {
	o := testOptions(t, "/data")
	o.FS, o.TailMemory, o.TransientMemory = fsys, 1, 1
	return o
}

func newReadFixture(t *testing.T) *readFixture {
	x := &readFixture{stopped: disk.NewMemoryFS(), queues: map[uint64][]Entry{}}
	s, seq := openHurried(t, readOptions(t, x.stopped)), uint64(0)
	put := func(queue int) {
		e := Entry{Seq: seq, Size: 1500}
		e.Pos = s.PutDurable(fixtureBody(e), nil, nil)
		s.Enqueue(uint64(queue), []Entry{e})
		x.queues[uint64(queue)] = append(x.queues[uint64(queue)], e)
		seq++
	}
	s.WriteDefinitions([]Change{{"a", []byte("1")}, {"b", []byte("2")}})
	for range 20 {
		put(1)
		s.Release(s.PutDurable(make([]byte, 15_000), nil, nil))
	}
	runCompactor(s, 5)
	stopCarrying(s) // a carry that Close interrupts leaves two copies, and the tests expect damage to one to lose the message
	for range 60 {
		put(2)
	}
	for i := range 90 {
		put(1 + i%fixtureQueues)
	}
	s.Wait(s.End())
	x.killed = x.stopped.Kill()
	closeStore(t, s)
	if st := s.Stats(); st.Carried == 0 || st.Sorted == 0 {
		t.Fatalf("a layout is missing: %+v", st)
	}
	return x
}

// untilReadable repeats an operation that reports a failed read. It must never report damage.
func untilReadable(t *testing.T, what string, f func() error) {
	t.Helper()
	for attempts := 1; ; attempts++ {
		err := f()
		if err == nil {
			return
		}
		if Lost(err) || attempts > 20 {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

// deliver reads messages as a queue does. What its window has is final.
func deliver(t *testing.T, s *Store, entries []Entry) (lost []uint64) {
	w, r, done := s.NewWindow(), s.NewReader(), make(chan struct{})
	defer w.Close()
	defer r.Done()
	for i, e := range entries {
		for !w.Has(e.Pos) && !s.Resident(e.Pos) {
			w.Fill(Messages(entries[i:], (*Entry).Message), true, func() { done <- struct{}{} })
			<-done
			w.Advance()
		}
		if got, err := w.Read(r, e.Pos); err != nil {
			lost = append(lost, e.Seq)
		} else if !bytes.Equal(got, fixtureBody(e)) {
			t.Errorf("message %d has another body", e.Seq)
		}
	}
	return lost
}

// start opens the directory and returns the messages of queues 1 to last that it does not recover.
func (x *readFixture) start(t *testing.T, o Options, last uint64) (s *Store, lost []uint64) {
	untilReadable(t, "open", func() (err error) {
		s, err = Open(o)
		return err
	})
	t.Cleanup(func() {
		_ = s.Close()
		s = nil // the parent test keeps this function, and would keep the disk of each case with it
	})
	pairs := ""
	if err := s.Definitions(func(k string, v []byte) error { pairs += k + string(v); return nil }); err != nil || pairs != "a1b2" {
		t.Errorf("definitions %q: %v", pairs, err)
	}
	for queue := uint64(1); queue <= last; queue++ {
		entries, _ := s.Recovered(queue)
		for _, e := range x.queues[queue] {
			if !slices.Contains(entries, e) {
				lost = append(lost, e.Seq)
			}
		}
	}
	return s, lost
}

// use takes a directory through everything that reads it, and leaves queue 1 and 2.
func (x *readFixture) use(t *testing.T, o Options) {
	untilReadable(t, "check", func() error { return checkDir(o, io.Discard) })
	untilReadable(t, "repair", func() error { return repairDir(o, io.Discard) })
	s, lost := x.start(t, o, fixtureQueues)
	if len(lost) > 0 {
		t.Fatalf("the start has lost %d messages", len(lost))
	}
	s.RecoveryDone()
	hurry(s)
	lost = slices.Concat(deliver(t, s, x.queues[1]), deliver(t, s, spillSome(t, s)))
	r := s.NewReader() // as browsing, selectors and backups read
	r.Expect(Messages(x.queues[2], (*Entry).Message))
	for _, e := range slices.Concat(x.queues[2], x.queues[3]) {
		untilReadable(t, "read", func() error { _, err := r.Read(e.Pos); return err })
	}
	r.Done()
	runCompactor(s, 2)
	for queue := uint64(3); queue <= fixtureQueues; queue++ {
		s.DropQueue(queue)
		for _, e := range x.queues[queue] {
			s.Release(e.Pos)
		}
	}
	s.WriteDefinitions([]Change{{"b", []byte("2")}})
	runCompactor(s, 4)
	closeStore(t, s)
	if len(lost) > 0 || s.damageCount() > 0 {
		t.Errorf("%d messages are lost; damage: %v", len(lost), s.Damage())
	}
}

// spillSome returns transient messages, of which the first are in the spill file.
func spillSome(t *testing.T, s *Store) (entries []Entry) {
	for i := range uint64(100) {
		e := Entry{Seq: i, Size: 8000}
		e.Pos = s.PutTransient(fixtureBody(e), nil, nil)
		entries = append(entries, e)
		s.Pace()
	}
	if s.Spilled() == 0 {
		t.Fatal("nothing was spilled")
	}
	return entries
}

// wantLost starts a store, and checks that it delivers all messages of queues 1 to last but the given ones.
func (x *readFixture) wantLost(t *testing.T, o Options, last uint64, want []uint64) {
	t.Helper()
	s, lost := x.start(t, o, last)
	for queue := uint64(1); queue <= last; queue++ {
		entries, _ := s.Recovered(queue)
		lost = append(lost, deliver(t, s, entries)...)
	}
	slices.Sort(lost)
	if !slices.Equal(lost, want) {
		t.Errorf("lost %v, want %v; damage: %v", lost, want, s.Damage())
	}
	closeStore(t, s)
}

// sampled reports whether case n is one of those that run: all in a long run, and otherwise one in every.
func sampled(n, every int) bool { return long() || n%race.Pick(every, 10*every+1) == 0 }

// A passing error at any read or open loses nothing, and is not taken for damage.
func TestEnumeratedReads_PassingErrors(t *testing.T) {
	x, cases := newReadFixture(t), 0
	for state, from := range map[string]*disk.MemoryFS{"stopped": x.stopped, "killed": x.killed} {
		run := func(t *testing.T, first, count int64, failure error) int64 {
			var reads atomic.Int64
			image := from.Kill()
			x.use(t, readOptions(t, &disk.FaultyFS{FS: image, Uncached: true, Before: func(op disk.Op) error {
				if op.Kind.Changes() {
					return nil
				}
				if n := reads.Add(1) - 1; n >= first && n < first+count {
					return failure
				}
				return nil
			}}))
			x.wantLost(t, readOptions(t, image), 2, nil)
			if aside, _ := image.List("/data/" + DamagedDir); len(aside) > 0 {
				t.Errorf("set aside: %v", aside)
			}
			return reads.Load()
		}
		for first := range run(t, 0, 0, nil) {
			for _, fault := range []struct {
				err   error
				count int64
			}{{syscall.EIO, 1}, {syscall.EIO, 2}, {syscall.EIO, 6}, {syscall.EMFILE, 2}, {syscall.ENOMEM, 1}, {io.ErrUnexpectedEOF, 1}} {
				cases++
				if sampled(cases, 61) {
					t.Run(fmt.Sprintf("%s/%d/%d×%v", state, first, fault.count, fault.err), func(t *testing.T) {
						t.Parallel()
						run(t, first, fault.count, fault.err)
					})
				}
			}
		}
	}
}

// fileKinds has a row for each kind of file in a data directory, which says whether its damage is enumerated.
var fileKinds = map[string]bool{
	"log/*.log": true, "log/*.idx": true, "log/*.idx.copy": true, "log/checkpoint": true, "log/checkpoint.copy": true,
	"definitions.db": true, "definitions.copy": true,
	"FORMAT":      false,                       // the node refuses to start; see TestOpenRefuses
	"log/reserve": false, "log/spare-*": false, // never read
}

func enumerated(t *testing.T, name string) bool {
	for pattern, is := range fileKinds {
		if matches, _ := filepath.Match("/data/"+pattern, name); matches {
			return is
		}
	}
	t.Fatalf("%s has no row in fileKinds", name)
	return false
}

const badBlockSize = 4096

// lastingDamage lists what can happen to a file at an offset. Each returns the contents that are left.
var lastingDamage = map[string]func(p []byte, at int) []byte{
	"bit":   func(p []byte, at int) []byte { p[at] ^= 4; return p },
	"zeros": func(p []byte, at int) []byte { clear(p[at:min(at+disk.SectorSize, len(p))]); return p },
	"cut":   func(p []byte, at int) []byte { return p[:at] },
	"bad block": func(p []byte, at int) []byte {
		at -= at % badBlockSize
		clear(p[at:min(at+badBlockSize, len(p))])
		return p
	},
}

// withBadBlock makes the block at an offset of a file unreadable until it is written whole, or the file is replaced.
func withBadBlock(m *disk.MemoryFS, name string, at int) disk.FS {
	var healed atomic.Bool
	from := int64(at - at%badBlockSize)
	to := min(from+badBlockSize, int64(len(m.Content(name))))
	return &disk.FaultyFS{FS: m, Uncached: true, Before: func(op disk.Op) error {
		switch end := op.Off + int64(op.Len); {
		case op.Name != name || healed.Load():
		case op.Kind == disk.OpRename, op.Kind == disk.OpWrite && op.Off <= from && end >= to:
			healed.Store(true)
		case op.Len > 0 && op.Off < to && end > from:
			return syscall.EIO
		}
		return nil
	}}
}

// hit returns the messages whose own records differ between two states of a file.
func (x *readFixture) hit(name string, before, after []byte) (seqs []uint64) {
	for _, entries := range x.queues {
		for _, e := range entries {
			at := bytes.Index(before, fixtureBody(e))
			from, to := at-recordHeaderSize, at+int(e.Size)
			if filepath.Base(name) != segmentName(e.Pos.segment()) {
				from -= carriedHead
			}
			if at >= 0 && (to > len(after) || !bytes.Equal(before[from:to], after[from:to])) {
				seqs = append(seqs, e.Seq)
			}
		}
	}
	slices.Sort(seqs)
	return seqs
}

// Lasting damage anywhere loses exactly the messages whose own bytes it hit, with or without a repair.
func TestEnumeratedReads_LastingDamage(t *testing.T) {
	x, cases := newReadFixture(t), 0
	for _, name := range x.stopped.Names() {
		before := x.stopped.Content(name)
		if !enumerated(t, name) || strings.HasSuffix(name, segmentSuffix) && !x.inUse(name) {
			continue
		}
		for at := 0; at < len(before); at += min(len(before)/8, 1021) {
			for _, kind := range slices.Sorted(maps.Keys(lastingDamage)) {
				cases++
				if at == 0 || sampled(cases, 29) {
					t.Run(fmt.Sprintf("%s/%d/%s", filepath.Base(name), at, kind), func(t *testing.T) {
						t.Parallel()
						x.damage(t, name, kind, at)
					})
				}
			}
		}
	}
}

// A file may lose fewer bytes at its end than a record's header has.
func TestEnumeratedReads_ShortCut(t *testing.T) {
	x := newReadFixture(t)
	for _, name := range x.stopped.Names() {
		if strings.HasSuffix(name, segmentSuffix) && x.inUse(name) {
			t.Run(filepath.Base(name), func(t *testing.T) { x.damage(t, name, "cut", len(x.stopped.Content(name))-6) })
		}
	}
}

// inUse reports whether a segment's file has been written under its name.
func (x *readFixture) inUse(name string) bool {
	p := x.stopped.Content(name)
	h, ok := parseSegmentHeader(p[max(bytes.Index(p, []byte(segmentMagic)), 0):])
	return ok && segmentName(h.segment) == filepath.Base(name)
}

func (x *readFixture) damage(t *testing.T, name, kind string, at int) {
	before := x.stopped.Content(name)
	after := lastingDamage[kind](bytes.Clone(before), at)
	want := x.hit(name, before, after)
	damaged := func() Options {
		image := x.stopped.Kill()
		if kind == "bad block" {
			return readOptions(t, withBadBlock(image, name, at))
		}
		image.Edit(name, func([]byte) []byte { return bytes.Clone(after) })
		return readOptions(t, image)
	}
	x.wantLost(t, damaged(), fixtureQueues, want)

	var told strings.Builder
	o, counted := damaged(), 0
	err := checkDir(o, &told)
	for _, rest := range strings.Split(told.String(), " has lost ")[1:] {
		n := 0
		_, _ = fmt.Sscan(rest, &n)
		counted += n
	}
	if counted != len(want) || (err != nil || counted > 0) && !errors.Is(err, ErrCorrupt) {
		t.Errorf("check: %v, want %d messages lost:\n%s", err, len(want), &told)
	}
	if err := repairDir(o, &told); err != nil {
		t.Fatalf("repair: %v\n%s", err, &told)
	}
	x.wantLost(t, o, fixtureQueues, want)
}

// A file that is missing at one start, and is then put back, costs nothing.
func TestEnumeratedReads_MissingFiles(t *testing.T) {
	x := newReadFixture(t)
	for _, name := range x.stopped.Names() {
		segment := strings.HasSuffix(name, segmentSuffix)
		if !enumerated(t, name) || segment && !x.inUse(name) {
			continue
		}
		t.Run(filepath.Base(name), func(t *testing.T) {
			o := readOptions(t, x.stopped.Kill())
			_ = o.FS.Rename(name, "/elsewhere") // it exists
			x.wantLost(t, o, fixtureQueues, x.hit(name, x.stopped.Content(name), nil))
			s := reopenAll(t, o)
			hurry(s)
			runCompactor(s, 4)
			closeStore(t, s)
			if segment {
				_ = o.FS.Rename("/elsewhere", name)
			}
			x.wantLost(t, o, fixtureQueues, nil)
		})
	}
}

// A change of the definitions is appended to a block that has gone bad since the start.
func TestEnumeratedReads_BadBlockBeforeAnAppend(t *testing.T) {
	const name = "/data/" + definitionsName
	x := newReadFixture(t)
	var started atomic.Bool
	bad := withBadBlock(x.stopped, name, len(x.stopped.Content(name))-1).(*disk.FaultyFS)
	s := reopenAll(t, readOptions(t, &disk.FaultyFS{FS: x.stopped, Uncached: true, Before: func(op disk.Op) error {
		if !started.Load() {
			return nil
		}
		return bad.Before(op)
	}}))
	started.Store(true)
	s.WriteDefinitions([]Change{{"b", []byte("2")}})
	closeStore(t, s)
	x.wantLost(t, readOptions(t, bad), fixtureQueues, nil)
}
