package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// damagedDisk is a store's disk after some work, with or without a clean stop, together with its
// expected contents.
type damagedDisk struct {
	*disk.MemoryFS
	queues uint64
	want   ledgerState
	bodies map[entryKey]string // body of every entry ever enqueued

	without guard // guards disabled when the disk is opened
}

func newDamagedDisk(t *testing.T, seed uint64, clean bool) *damagedDisk {
	drive := disk.NewMemoryFS()
	s := openHurried(t, crashOptions(t, drive, SyncAlways))
	l := newLedger(t, s, seed)
	bodies := map[entryKey]string{}
	for range 250 {
		l.step()
		for queue, entries := range l.state.queues {
			for seq, e := range entries {
				bodies[entryKey{queue, seq}] = e.body
			}
		}
		if l.rnd.IntN(10) == 0 {
			s.Wait(s.End())
		}
	}
	s.Wait(s.End())
	s.PutDurable(make([]byte, disk.SectorSize), nil, nil) // forces a mark, in a later sector, that says that everything earlier is synced
	s.Wait(s.End())
	if clean {
		closeStore(t, s)
	}
	return &damagedDisk{MemoryFS: drive, queues: l.last, want: l.state, bodies: bodies}
}

// image returns a copy of the disk to damage.
func (d *damagedDisk) image() *disk.MemoryFS { return d.Crash(chooser(1, nil)) }

// logFiles returns the sorted names of the files that hold data.
func logFiles(m *disk.MemoryFS) []string {
	var names []string
	for _, name := range m.Names() {
		if strings.Contains(name, "/log/") && len(m.Content(name)) > 0 {
			names = append(names, name)
		}
	}
	return names
}

// TestDamageAnywhere flips bits, zeroes sectors, and truncates and removes files. The store must open
// unless nothing is left to recover from, must never return the wrong message, and must report every
// loss.
func TestDamageAnywhere(t *testing.T) {
	for _, clean := range []bool{true, false} {
		for seed := range uint64(2) {
			d := newDamagedDisk(t, seed, clean)
			rnd := rand.New(rand.NewPCG(seed, 4))
			for n := range race.Pick(100, 5) {
				image := d.image()
				names := logFiles(image)
				name := names[rnd.IntN(len(names))]
				what := harm(image, name, rnd)
				t.Run(fmt.Sprintf("%v/%d/%d", clean, seed, n), func(t *testing.T) {
					t.Parallel()
					d.check(t, image, fmt.Sprintf("%s of %s", what, name))
				})
			}
		}
	}
}

func newestSegment(m *disk.MemoryFS) string {
	newest := ""
	for _, name := range m.Names() {
		id, isLog := parseSegmentName(filepath.Base(name))
		if h, written := parseSegmentHeader(m.Content(name)); isLog && written && h.segment == id {
			newest = max(newest, name)
		}
	}
	return newest
}

// harm damages one file and returns a description of the damage.
func harm(m *disk.MemoryFS, name string, rnd *rand.Rand) string {
	at := rnd.IntN(len(m.Content(name)))
	kind := rnd.IntN(10)
	if kind < 2 && name == newestSegment(m) {
		kind = 9 // a missing part would look as if it had never been written
	}
	switch kind {
	case 0:
		_ = m.Remove(name) // the file exists
		return "removal"
	case 1:
		m.Edit(name, func(data []byte) []byte { return data[:at] })
		return fmt.Sprintf("cut at %d", at)
	case 2, 3:
		at = at / disk.SectorSize * disk.SectorSize
		m.Edit(name, func(data []byte) []byte {
			clear(data[at:min(at+disk.SectorSize, len(data))])
			return data
		})
		return fmt.Sprintf("sector zeroed at %d", at)
	}
	flip(m, name, at, 1<<rnd.IntN(8))
	return fmt.Sprintf("bit flipped at %d", at)
}

// flip flips bits in one byte of a file.
func flip(m *disk.MemoryFS, name string, at int, bits byte) {
	m.Edit(name, func(data []byte) []byte {
		data[at] ^= bits
		return data
	})
}

func (d *damagedDisk) check(t testing.TB, image *disk.MemoryFS, what string) {
	var told bytes.Buffer
	o := crashOptions(t, image, SyncAlways)
	o.without = d.without
	checked := checkDir(o, &told)
	s, err := Open(o)
	if err != nil {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", what, err)
		}
		return
	}
	complete := d.compare(t, s, what)
	switch damaged := s.Stats().Damaged; {
	case !complete && damaged == 0:
		t.Errorf("%s: unreported data loss", what)
	case !complete && checked == nil:
		t.Errorf("%s: the check finds nothing:\n%s", what, told.String())
	case checked != nil && !errors.Is(checked, ErrCorrupt):
		t.Errorf("%s: check: %v", what, checked)
	}
	s.RecoveryDone()
	verify(t, s)
	closeStore(t, s)
	again := open(t, o)
	d.compare(t, again, what+", opened again")
}

// compare reads every entry and reports whether the contents are as expected. A read error counts as
// reporting the loss of the message.
func (d *damagedDisk) compare(t testing.TB, s *Store, what string) (complete bool) {
	complete = true
	r := s.NewReader()
	defer r.Done()
	for queue := uint64(1); queue <= d.queues; queue++ {
		es, _ := s.Recovered(queue)
		found := map[uint64]bool{}
		for _, e := range es {
			found[e.Seq] = true
			b, err := readEntry(r, e)
			switch {
			case err == nil && string(b) != d.bodies[entryKey{queue, e.Seq}]:
				t.Errorf("%s: queue %d entry %d came back as another message", what, queue, e.Seq)
			case err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrGone):
				t.Errorf("%s: queue %d entry %d: %v", what, queue, e.Seq, err)
			}
		}
		for seq := range d.want.queues[queue] {
			complete = complete && found[seq]
		}
	}
	return complete
}

// TestDamageInTheLogIsNotItsEnd checks that the records after damage in a synced part of the log are
// recovered, and that the loss is reported.
func TestDamageInTheLogIsNotItsEnd(t *testing.T) {
	for _, sector := range []bool{false, true} {
		drive := disk.NewMemoryFS()
		s := open(t, crashOptions(t, drive, SyncAlways))
		s.RecoveryDone()
		var at []Pos
		for i := range 40 {
			p := s.PutDurable(body(i, 100), nil, nil)
			s.Enqueue(1, []Entry{{Seq: uint64(i), Pos: p}})
			s.Wait(s.End())
			at = append(at, p)
		}
		image := drive.Crash(chooser(0, nil))
		name := filepath.Join("data", logDirName, segmentName(at[20].segment()))
		if sector {
			image.Edit(name, func(data []byte) []byte {
				clear(data[at[20].offset()/disk.SectorSize*disk.SectorSize:][:disk.SectorSize])
				return data
			})
		} else {
			flip(image, name, int(at[20].offset()+50), 1)
		}
		back := open(t, crashOptions(t, image, SyncAlways))
		es, _ := back.Recovered(1)
		if st := back.Stats(); st.Damaged == 0 || len(back.Damage()) != st.Damaged {
			t.Errorf("sector %v: %d places damaged, %v", sector, st.Damaged, back.Damage())
		}
		if n := len(es); n < 33 || n > 40 || es[n-1].Seq != 39 {
			t.Errorf("sector %v: %d entries", sector, n)
		}
	}
}

// TestDamage_IsKnownAfterACrash crashes a start that has found damage, at every point. The next start
// must find either the damage or the OnDamage definition.
func TestDamage_IsKnownAfterACrash(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	var at Pos
	for i := range 10 {
		p := s.PutDurable(body(i, 100), nil, nil)
		s.Enqueue(1, []Entry{{Seq: uint64(i), Pos: p}})
		s.Wait(s.End())
		if i == 5 {
			at = p
		}
	}
	image := drive.Crash(chooser(0, nil))
	flip(image, filepath.Join("data", logDirName, segmentName(at.segment())), int(at.offset()+50), 1)
	told := Change{Key: "damaged", Value: []byte{1}}
	late := 0
	check := func(when string) {
		for kind := range 2 {
			next := open(t, crashOptions(t, image.Crash(chooser(kind, nil)), SyncAlways))
			tells := false
			if err := next.Definitions(func(key string, _ []byte) error { tells = tells || key == told.Key; return nil }); err != nil {
				t.Error(err)
			}
			if n := next.Stats().Damaged; n == 0 && !tells {
				t.Errorf("%s the damage is no longer reported", when)
			} else if n == 0 {
				late++
			}
		}
	}
	// The store's goroutines write too, and one of them may still be checking when Open returns.
	var mu sync.Mutex
	opening := true
	o := crashOptions(t, &disk.FaultyFS{FS: image, Before: func(op disk.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if op.Kind.Changes() && opening {
			check(fmt.Sprintf("before %+v", op))
		}
		return nil
	}}, SyncAlways)
	o.OnDamage = told
	open(t, o)
	mu.Lock()
	opening = false
	mu.Unlock()
	check("when it is open")
	if late == 0 {
		t.Error("the damage was always found again, so OnDamage was not tested")
	}
}

// An operator mistakes log/ for a directory of text logs and empties it. The definitions still exist,
// so this must not look like a first start.
func TestDamage_LogIsEmptied(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	s.Wait(s.WriteDefinitions([]Change{{Key: "queue", Value: []byte{1}}}))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, name := range drive.Names() {
		if filepath.Base(filepath.Dir(name)) == logDirName {
			if err := drive.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	o := crashOptions(t, drive, SyncAlways)
	if _, err := Open(o); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("Open returned %v", err)
	}
	if err := repairDir(o, io.Discard); err != nil {
		t.Fatal(err)
	}
	// Only the first start after a repair reports the damage.
	for _, key := range []string{"damaged", "again"} {
		o.OnDamage = Change{Key: key, Value: []byte{1}}
		s = open(t, o)
		s.RecoveryDone()
		closeStore(t, s)
	}
	var keys []string
	if err := open(t, o).Definitions(func(key string, _ []byte) error { keys = append(keys, key); return nil }); err != nil {
		t.Fatal(err)
	}
	if want := []string{"damaged", "queue"}; !slices.Equal(keys, want) {
		t.Errorf("the definitions are %q, want %q", keys, want)
	}
}

// TestMarksAreNeeded checks that without marks, damage is mistaken for the end of the log and durable
// data is lost silently.
func TestMarksAreNeeded(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 6))
	for seed := range uint64(10) {
		d := newDamagedDisk(t, seed, false)
		d.without = guardMark
		for range 20 {
			image := d.image()
			name := newestSegment(image)
			f := &failureRecorder{TB: t}
			d.check(f, image, fmt.Sprintf("%s of %s", harm(image, name, rnd), name))
			if strings.Contains(f.first(), "unreported data loss") {
				t.Log(f.first())
				return
			}
		}
	}
	t.Error("disabling marks caused no failure")
}

// TestTornWriteIsTheEnd checks that an unsynced, partial write is not reported as damage.
func TestTornWriteIsTheEnd(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	for i := range 10 {
		s.Enqueue(1, []Entry{{Seq: uint64(i), Pos: s.PutDurable(body(i, 700), nil, nil)}})
	}
	s.Wait(s.End())
	s.log.mu.Lock() // so that the rest goes out in one write
	for i := 10; i < 20; i++ {
		m := body(i, 700)
		s.log.appendLocked(kindEnqueue, appendEnqueue(nil, 1, []Entry{{Seq: uint64(i), Pos: s.log.putLocked(m, nil, nil, len(m))}}))
	}
	s.log.mu.Unlock()
	s.Wait(s.End())
	end := uint32(s.End() - s.log.seg.base)
	image := drive.Crash(chooser(0, nil))
	flip(image, filepath.Join("data", logDirName, segmentName(s.log.seg.id)), int(end-5000), 1) // in the last write, which no later mark covers
	back := open(t, crashOptions(t, image, SyncAlways))
	es, _ := back.Recovered(1)
	if n := len(es); n < 10 || n >= 20 || back.Stats().Damaged != 0 {
		t.Errorf("%d entries, %v", n, back.Damage())
	}
}

// TestDamagedHeaderBeforeALargeMessage checks that a segment is not mistaken for an unused file when
// its header is damaged and its first record is longer than headerSearch.
func TestDamagedHeaderBeforeALargeMessage(t *testing.T) {
	drive := disk.NewMemoryFS()
	o := crashOptions(t, drive, SyncAlways)
	s := open(t, o)
	s.RecoveryDone()
	large := body(1, headerSearch+1000)
	p := s.PutDurable(large, nil, nil)
	s.Enqueue(1, []Entry{{Pos: p}})
	s.Wait(s.End())
	image := drive.Kill()
	flip(image, "data/log/"+segmentName(p.segment()), 9, 1)
	s = open(t, crashOptions(t, image, SyncAlways))
	es, _ := s.Recovered(1)
	if len(es) != 1 || read(t, s, es[0].Pos) != string(large) {
		t.Errorf("%d messages are back", len(es))
	}
	if s.Stats().Damaged == 0 {
		t.Error("the damaged header was not reported")
	}
}

// TestDamagedRunStopsNoCheckpoint checks that a run that cannot be merged does not prevent later
// segments from being reclaimed.
func TestDamagedRunStopsNoCheckpoint(t *testing.T) {
	drive := disk.NewMemoryFS()
	s, err := Open(crashOptions(t, drive, SyncAlways))
	if err != nil {
		t.Fatal(err)
	}
	s.RecoveryDone()
	hurry(s)
	seq := uint64(0)
	round := func() {
		for range 150 {
			s.Enqueue(1, []Entry{{Seq: seq, Pos: s.PutDurable(body(int(seq), 1000), nil, nil)}})
			seq++
		}
		runCompactor(s, 1)
	}
	for s.Stats().IndexRuns == 0 {
		round()
	}
	s.compactor.mu.Lock()
	for _, name := range []string{s.compactor.runs[0].name(), s.compactor.runs[0].copyName()} { // an intact copy would replace it
		if path := s.files.path(name); drive.Content(path) != nil {
			drive.Edit(path, func(data []byte) []byte {
				copy(data, bytes.Repeat([]byte{0xa5}, 100))
				return data
			})
		}
	}
	s.compactor.mu.Unlock()
	for range 10 {
		round()
	}
	if n := s.Stats().IndexRuns; n < runsPerLevel {
		t.Fatalf("%d runs: none had to be merged", n)
	}
	before := s.Stats().Checkpoints
	for range 5 {
		round()
	}
	if n := s.Stats().Checkpoints - before; n == 0 {
		t.Error("no more checkpoints are written")
	}
	// Whether the last checkpoint reads the damaged run depends on the compactor's timing.
	if err := s.Close(); err != nil && !errors.Is(err, ErrCorrupt) {
		t.Errorf("close: %v", err)
	}
}

// TestDamageAtTheEnd zeroes each of the log's last sectors, which TestDamageAnywhere rarely hits.
func TestDamageAtTheEnd(t *testing.T) {
	d := newDamagedDisk(t, 0, false)
	for back := range 4 {
		image := d.image()
		name := newestSegment(image)
		last := (len(bytes.TrimRight(image.Content(name), "\x00")) - 1) / disk.SectorSize
		at := max(last-back, 1) * disk.SectorSize
		image.Edit(name, func(data []byte) []byte {
			clear(data[at:min(at+disk.SectorSize, len(data))])
			return data
		})
		d.check(t, image, fmt.Sprintf("sector zeroed at %d of %s, %d before the last", at, name, back))
	}
}
