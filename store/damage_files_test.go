package store

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"amqpd/internal/plumbing/race"
)

// These tests damage real files, one case for each row of the table in docs/reference/storage.md.

// usedDir is a data directory after some work, together with its expected contents.
type usedDir struct {
	dir    string
	queues uint64
	want   ledgerState
	bodies map[entryKey]string
	runs   []*run
	replay uint32 // the first segment to be replayed

	oldRoot []byte // an older checkpoint
}

// newUsedDir creates a directory as a crash would leave it. Everything is synced, and the last
// operations are in the part of the log that is replayed.
func newUsedDir(t *testing.T) *usedDir {
	o := testOptions(t, t.TempDir())
	s := openHurried(t, o)
	l := newLedger(t, s, 21)
	l.plain = true // the limits in damageCases are for this layout
	d := &usedDir{dir: filepath.Join(t.TempDir(), "data"), bodies: map[entryKey]string{}}
	step := func() {
		l.step()
		for queue, entries := range l.state.queues {
			for seq, e := range entries {
				d.bodies[entryKey{queue, seq}] = e.body
			}
		}
	}
	for i := range 400 {
		step()
		if i%20 == 0 {
			runCompactor(s, 2)
		}
	}
	var err error
	if d.oldRoot, err = os.ReadFile(filepath.Join(o.Dir, logDirName, checkpointNames[0])); err != nil {
		t.Fatal(err)
	}
	for range 100 {
		step()
	}
	runCompactor(s, 2)
	s.compactor.mu.Lock()
	s.compactor.pause = time.Hour
	s.compactor.mu.Unlock()
	for range 80 {
		step()
		s.Wait(s.End())
	}
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	d.queues, d.want, d.runs, d.replay = l.last, l.state.clone(), s.compactor.runs, s.compactor.replay
	if err := os.CopyFS(d.dir, os.DirFS(o.Dir)); err != nil {
		t.Fatal(err)
	}
	return d
}

// copy returns a copy of the directory.
func (d *usedDir) copy(t *testing.T) *usedDir {
	c := *d
	c.dir = filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(c.dir, os.DirFS(d.dir)); err != nil {
		t.Fatal(err)
	}
	return &c
}

func (d *usedDir) options(t testing.TB) Options { return testOptions(t, d.dir) }

func (d *usedDir) path(file string) string { return filepath.Join(d.dir, filepath.FromSlash(file)) }

// change rewrites the contents of a file.
func (d *usedDir) change(t *testing.T, file string, how func([]byte) []byte) string {
	t.Helper()
	p, err := os.ReadFile(d.path(file))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(d.path(file), how(p), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// segments lists the segment files that hold data.
func (d *usedDir) segments(t *testing.T) []uint32 {
	t.Helper()
	names, err := os.ReadDir(filepath.Join(d.dir, logDirName))
	if err != nil {
		t.Fatal(err)
	}
	var ids []uint32
	for _, name := range names {
		id, ok := parseSegmentName(name.Name())
		if !ok {
			continue
		}
		p, err := os.ReadFile(filepath.Join(d.dir, logDirName, name.Name()))
		if err != nil {
			t.Fatal(err)
		}
		if h, ok := parseSegmentHeader(p); ok && h.segment == id {
			ids = append(ids, id)
		}
	}
	return ids
}

// flip flips a bit in the middle record of kind k, among the records inside or outside the replayed
// part of the log. Only messages that a queue holds are considered. Which messages are carried depends on
// the compactor's timing, so a carried message must have exactly one entry, or the loss would vary.
func (d *usedDir) flip(t *testing.T, k kind, replayed bool) string {
	t.Helper()
	holders := map[string]int{}
	for _, entries := range d.want.queues {
		for _, e := range entries {
			holders[e.body]++
		}
	}
	type place struct {
		file string
		at   int64
	}
	var found []place
	for _, id := range d.segments(t) {
		if id >= d.replay != replayed {
			continue
		}
		file := inLog(segmentName(id))
		p, err := os.ReadFile(d.path(file))
		if err != nil {
			t.Fatal(err)
		}
		sc := newScanner(bytes.NewReader(p), id, uint32(len(p)))
		for {
			r, err := sc.next()
			if err != nil {
				break
			}
			switch {
			case r.kind != k || len(r.payload) == 0:
			case k == kindMessage && holders[string(r.payload)] == 0:
			case k == kindCarried && holders[string(r.payload[carriedHead:])] != 1:
			default:
				found = append(found, place{file, int64(r.off) + recordHeaderSize + int64(len(r.payload))/2})
			}
		}
	}
	if len(found) == 0 {
		t.Fatalf("no such %v record in this directory", k)
	}
	one := found[len(found)/2]
	return d.change(t, one.file, func(p []byte) []byte { p[one.at] ^= 4; return p })
}

// content counts the entries in s that are missing or unreadable, and the settled entries that have
// reappeared.
func (d *usedDir) content(t *testing.T, s *Store) (lost, back int) {
	t.Helper()
	r := s.NewReader()
	defer r.Done()
	for queue := uint64(1); queue <= d.queues; queue++ {
		there := map[uint64]bool{}
		es, _ := s.Recovered(queue)
		for _, e := range es {
			b, err := r.Read(e.Pos)
			switch {
			case Lost(err):
				continue
			case err != nil:
				t.Errorf("queue %d entry %d: %v", queue, e.Seq, err)
			case string(b) != d.bodies[entryKey{queue, e.Seq}]:
				t.Errorf("queue %d entry %d came back as another message", queue, e.Seq)
			}
			there[e.Seq] = true
			if _, wanted := d.want.queues[queue][e.Seq]; !wanted {
				back++
			}
		}
		for seq := range d.want.queues[queue] {
			if !there[seq] {
				lost++
			}
		}
	}
	return lost, back
}

// wrongDefinitions counts the definitions that differ from the expected ones.
func (d *usedDir) wrongDefinitions(t *testing.T, s *Store) int {
	got := map[string]string{}
	err := s.Definitions(func(k string, v []byte) error { got[k] = string(v); return nil })
	if err != nil {
		t.Error(err)
	}
	wrong := 0
	for k := range 10 {
		key := "key" + string(rune('0'+k))
		if got[key] != d.want.definitions[key] {
			wrong++
		}
	}
	return wrong
}

// damageCases lists the ways to damage a directory and the expected outcome of each.
var damageCases = []struct {
	name   string
	harm   func(t *testing.T, d *usedDir) string // does the damage and returns the file that must be reported
	refuse string                                // substring of the error that Open returns
	lose   int                                   // messages that may be lost
	back   int                                   // settled messages that may reappear
	wrong  int                                   // definitions that may be wrong
}{
	{name: "message in an old segment", harm: flipped(kindMessage, false), lose: 2},
	{name: "message", harm: flipped(kindMessage, true), lose: 2},
	{name: "carried message", harm: flipped(kindCarried, false), lose: 1},
	{name: "enqueue in an old segment", harm: flipped(kindEnqueue, false)},
	{name: "enqueue", harm: flipped(kindEnqueue, true), lose: 3},
	{name: "settle in an old segment", harm: flipped(kindSettle, false)},
	{name: "settle", harm: flipped(kindSettle, true), back: 4},
	{name: "delivered", harm: flipped(kindDelivered, true)},
	{name: "drop", harm: flipped(kindDrop, true), back: 100},
	{name: "definitions", harm: flipped(kindDefinitions, true), wrong: 3},
	{name: "mark in an old segment", harm: flipped(kindMark, false)},
	{name: "mark", harm: flipped(kindMark, true)},
	{name: "header of an old segment", harm: func(t *testing.T, d *usedDir) string {
		return d.change(t, inLog(segmentName(d.segments(t)[1])), func(p []byte) []byte { p[20] ^= 1; return p })
	}},
	{name: "header of the last segment", harm: func(t *testing.T, d *usedDir) string {
		ids := d.segments(t)
		return d.change(t, inLog(segmentName(ids[len(ids)-1])), func(p []byte) []byte { p[20] ^= 1; return p })
	}},
	{name: "old segment cut short", harm: func(t *testing.T, d *usedDir) string {
		return d.change(t, inLog(segmentName(d.segments(t)[0])), func(p []byte) []byte { return p[:2000] })
	}, lose: 50},
	{name: "segment missing", harm: func(t *testing.T, d *usedDir) string {
		file := inLog(segmentName(d.segments(t)[0]))
		if err := os.Remove(d.path(file)); err != nil {
			t.Fatal(err)
		}
		return file
	}, lose: 50},
	{name: "segment of another name", harm: func(t *testing.T, d *usedDir) string {
		ids := d.segments(t)
		other, err := os.ReadFile(d.path(inLog(segmentName(ids[1]))))
		if err != nil {
			t.Fatal(err)
		}
		return d.change(t, inLog(segmentName(ids[0])), func([]byte) []byte { return other })
	}, lose: 50},
	{name: "older copy of a segment", harm: func(t *testing.T, d *usedDir) string {
		return d.change(t, inLog(segmentName(d.segments(t)[0])), func(p []byte) []byte { clear(p[3000:]); return p })
	}, lose: 50},
	{name: "checkpoint", harm: damagedFile(inLog("checkpoint"))},
	{name: "copy of the checkpoint", harm: damagedFile(inLog("checkpoint.copy"))},
	{name: "both checkpoints", harm: func(t *testing.T, d *usedDir) string {
		damagedFile(inLog("checkpoint"))(t, d)
		return damagedFile(inLog("checkpoint.copy"))(t, d)
	}, refuse: "amqpd check --repair", back: 1000},
	{name: "checkpoints missing", harm: func(t *testing.T, d *usedDir) string {
		for _, name := range checkpointNames {
			if err := os.Remove(d.path(inLog(name))); err != nil {
				t.Fatal(err)
			}
		}
		return inLog("checkpoint: missing")
	}, refuse: "amqpd check --repair", back: 1000},
	{name: "older checkpoint", harm: func(t *testing.T, d *usedDir) string {
		return d.change(t, inLog("checkpoint"), func([]byte) []byte { return d.oldRoot })
	}},
	{name: "both checkpoints older", harm: func(t *testing.T, d *usedDir) string {
		d.change(t, inLog("checkpoint"), func([]byte) []byte { return d.oldRoot })
		d.change(t, inLog("checkpoint.copy"), func([]byte) []byte { return d.oldRoot })
		return "older than the rest"
	}, refuse: "amqpd check --repair", lose: 0, back: 50},
	{name: "index run", harm: func(t *testing.T, d *usedDir) string {
		return damagedFile(inLog(d.runs[len(d.runs)-1].name()))(t, d)
	}, lose: 100},
	{name: "table of definitions", harm: damagedFile(definitionsName)},
	{name: "copy of the definitions", harm: damagedFile(definitionsCopy)},
	{name: "table of definitions cut short", harm: func(t *testing.T, d *usedDir) string {
		return d.change(t, definitionsName, func(p []byte) []byte { return p[:len(p)/2] })
	}},
	{name: "table of definitions missing", harm: removed(definitionsName)},
	{name: "both tables of definitions", harm: func(t *testing.T, d *usedDir) string {
		damagedFile(definitionsName)(t, d)
		return damagedFile(definitionsCopy)(t, d)
	}, refuse: "amqpd check --repair", wrong: 10},
	{name: "both tables of definitions missing", harm: func(t *testing.T, d *usedDir) string {
		removed(definitionsName)(t, d)
		return removed(definitionsCopy)(t, d)
	}, refuse: "amqpd check --repair", wrong: 10},
}

// removed returns a function that removes a file.
func removed(file string) func(*testing.T, *usedDir) string {
	return func(t *testing.T, d *usedDir) string {
		if err := os.Remove(d.path(file)); err != nil {
			t.Fatal(err)
		}
		return file
	}
}

func flipped(k kind, replayed bool) func(*testing.T, *usedDir) string {
	return func(t *testing.T, d *usedDir) string { return d.flip(t, k, replayed) }
}

// damagedFile returns a function that overwrites a file with other data.
func damagedFile(file string) func(*testing.T, *usedDir) string {
	return func(t *testing.T, d *usedDir) string {
		return d.change(t, file, func(p []byte) []byte { copy(p, bytes.Repeat([]byte{0xa5}, 9000)); return p })
	}
}

// TestEachDamage runs every case in damageCases. Check must report the damage, and Open must behave as
// documented. After Repair, Check must find nothing and all surviving data must be present.
func TestEachDamage(t *testing.T) {
	whole := newUsedDir(t)
	if err := checkDir(Options{Dir: whole.copy(t).dir}, t.Output()); err != nil {
		t.Fatal(err)
	}
	for _, c := range damageCases[:race.Pick(len(damageCases), 3)] {
		t.Run(c.name, func(t *testing.T) {
			d := whole.copy(t)
			file := c.harm(t, d)
			var told strings.Builder
			if err := checkDir(Options{Dir: d.dir}, &told); !errors.Is(err, ErrCorrupt) || !strings.Contains(told.String(), file) {
				t.Errorf("check: %v, should report %s:\n%s", err, file, told.String())
			}
			limits := func(s *Store) {
				lost, back := d.content(t, s)
				wrong := d.wrongDefinitions(t, s)
				if lost > c.lose || back > c.back || wrong > c.wrong {
					t.Errorf("%d messages lost, %d back, %d definitions wrong; output:\n%s", lost, back, wrong, told.String())
				}
				t.Logf("%d messages lost, %d back, %d definitions wrong", lost, back, wrong)
			}
			if s, err := Open(d.copy(t).options(t)); err == nil && c.refuse == "" {
				limits(s)
				closeStore(t, s)
			} else if err == nil || c.refuse == "" || !strings.Contains(err.Error(), c.refuse) {
				t.Errorf("open: %v", err)
			}
			told.Reset()
			if err := repairDir(Options{Dir: d.dir}, &told); err != nil {
				t.Errorf("repair: %v", err)
			}
			if err := checkDir(Options{Dir: d.dir}, t.Output()); err != nil {
				t.Errorf("after the repair: %v", err)
			}
			s := open(t, d.options(t))
			limits(s)
			if n := s.Stats().Damaged; n != 0 {
				t.Errorf("after the repair: %v", s.Damage())
			}
			s.RecoveryDone()
			verify(t, s)
			closeStore(t, s)
			if t.Failed() {
				t.Logf("repair output:\n%s", told.String())
			}
		})
	}
}

// TestRepairDeletesNothing checks that the damaged data is saved byte for byte.
func TestRepairDeletesNothing(t *testing.T) {
	d := newUsedDir(t)
	file := d.flip(t, kindMessage, false)
	before, err := os.ReadFile(d.path(file))
	if err != nil {
		t.Fatal(err)
	}
	if err := repairDir(Options{Dir: d.dir}, t.Output()); err != nil {
		t.Fatal(err)
	}
	kept := 0
	err = filepath.WalkDir(d.path(DamagedDir), func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		kept++
		p, err := os.ReadFile(path)
		if !bytes.Contains(before, p) || len(p) < recordHeaderSize {
			t.Errorf("%s has %d bytes that were not in the segment", path, len(p))
		}
		return err
	})
	if err != nil || kept != 1 {
		t.Errorf("%d files kept: %v", kept, err)
	}
}
