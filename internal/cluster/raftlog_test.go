package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

const testDir = "data/consensus"

// testLog opens a Raft log on fs with 2 KiB files. A call of fatal fails the test.
func testLog(t *testing.T, fs disk.FS) *raftLog {
	t.Helper()
	l, err := openRaftLog(fs, testDir, time.Minute, func(err error) { t.Errorf("fatal: %v", err) })
	if err != nil {
		t.Fatal(err)
	}
	l.fileSize = 2 << 10
	return l
}

// logState is the observable state of a Raft log.
type logState struct {
	first   uint64
	entries []string
	stable  map[string]string
}

func (s logState) String() string {
	return fmt.Sprintf("from %d: %.100q, %q", s.first, s.entries, s.stable)
}

func stateOf(t *testing.T, l *raftLog) logState {
	t.Helper()
	first, _ := l.FirstIndex()
	last, _ := l.LastIndex()
	s := logState{first: first, stable: map[string]string{}}
	for i := first; first > 0 && i <= last; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil {
			t.Fatalf("entry %d of %d to %d: %v", i, first, last, err)
		}
		s.entries = append(s.entries, fmt.Sprintf("%d %d %s %s %s", e.Index, e.Term, e.Type, e.Data, e.Extensions))
	}
	for key, value := range l.stable {
		s.stable[key] = string(value)
	}
	return s
}

// change performs a random operation of the kind that Raft performs.
func change(t *testing.T, l *raftLog, r *rand.Rand, term *uint64) {
	t.Helper()
	first, _ := l.FirstIndex()
	last := l.nextIndex() - 1 // if the log is empty, Raft knows this from a snapshot
	var err error
	switch n := r.IntN(20); {
	case n == 0 && first > 0: // a snapshot was taken
		err = l.DeleteRange(first, first+r.Uint64N(last-first+1))
	case n == 1 && first > 0: // a new leader overwrites the tail
		err = l.DeleteRange(last-r.Uint64N(min(last-first+1, 5)), last)
	case n == 2 && first > 0: // the leader sent a snapshot
		if err = l.DeleteRange(first, last); err == nil {
			err = l.StoreLog(&raft.Log{Index: last + 1 + r.Uint64N(100), Term: *term, Type: raft.LogNoop})
		}
	case n < 6:
		*term++
		err = errors.Join(l.SetUint64([]byte("CurrentTerm"), *term), l.SetUint64([]byte(keyVoteTerm), *term),
			l.Set([]byte(keyVoteFor), fmt.Appendf(nil, "node %d", r.IntN(5))))
	default:
		var logs []*raft.Log
		for i := range r.Uint64N(4) + 1 {
			logs = append(logs, &raft.Log{Index: last + 1 + i, Term: *term, Data: bytes.Repeat([]byte("data"), r.IntN(100)), AppendedAt: time.Unix(1, 0)})
		}
		err = l.StoreLogs(logs)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// The power is cut before each disk operation. The log must recover its last acknowledged state, with
// the operation in progress applied entirely or not at all.
func TestRaftLog_PowerCuts(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 1))
		memory := disk.NewMemoryFS()
		type image struct {
			fs   *disk.MemoryFS
			told int // number of states acknowledged
		}
		var images []image
		var states []logState
		faulty := &disk.FaultyFS{FS: memory, Before: func(op disk.Op) error {
			if op.Kind.Changes() && r.IntN(4) == 0 {
				images = append(images, image{memory.Crash(r.IntN), len(states)})
			}
			return nil
		}}
		l := testLog(t, faulty)
		states = append(states, stateOf(t, l))
		term := uint64(0)
		for range 60 {
			// Each append either survives or does not.
			change(t, l, r, &term)
			states = append(states, stateOf(t, l))
		}
		for _, image := range images {
			checkImage(t, image.fs, states, image.told)
		}
		if reopened := stateOf(t, testLog(t, memory.Crash(func(int) int { return 0 }))); fmt.Sprint(reopened) != fmt.Sprint(states[len(states)-1]) {
			t.Errorf("seed %d: after the end\n%v\nwant\n%v", seed, reopened, states[len(states)-1])
		}
	}
}

// checkImage opens the image left by a power cut after told states were acknowledged. The entries must
// match the last acknowledged state, the next one, or a step between them.
func checkImage(t *testing.T, fs *disk.MemoryFS, states []logState, told int) {
	t.Helper()
	l := testLog(t, fs)
	got := stateOf(t, l)
	if told == 0 {
		return
	}
	before, after := states[told-1], states[min(told, len(states)-1)]
	same := func(s logState) bool { return got.first == s.first && slices.Equal(got.entries, s.entries) }
	emptied := len(got.entries) == 0 && after.first > before.first // between the two steps of installing a snapshot
	if !same(before) && !same(after) && !emptied {
		t.Fatalf("after a power cut\n%v\nneither\n%v\nnor\n%v", got, before, after)
	}
	// A vote must be paired with the term in which it was cast.
	for _, s := range []logState{before, after} {
		if got.stable[keyVoteTerm] == s.stable[keyVoteTerm] && got.stable[keyVoteFor] == s.stable[keyVoteFor] {
			// The recovered log must be able to grow into the next file and be reopened.
			for range 3 {
				if err := l.StoreLog(&raft.Log{Index: l.nextIndex(), Term: 99, Data: make([]byte, 1000)}); err != nil {
					t.Fatal(err)
				}
			}
			want := stateOf(t, l)
			if again := stateOf(t, testLog(t, fs.Kill())); fmt.Sprint(again) != fmt.Sprint(want) {
				t.Fatalf("after a restart\n%v\nwant\n%v", again, want)
			}
			return
		}
	}
	t.Fatalf("a torn vote: %q, between %q and %q", got.stable, before.stable, after.stable)
}

// A corrupted byte is detected, except in the last batch, where it looks like a torn write.
func TestRaftLog_Damage(t *testing.T) {
	memory := disk.NewMemoryFS()
	l := testLog(t, memory)
	for i := range uint64(30) {
		if err := l.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: bytes.Repeat([]byte{byte(i)}, 100)}); err != nil {
			t.Fatal(err)
		}
	}
	l.mu.RLock()
	lastFile, end := l.files[len(l.files)-1].name, l.files[len(l.files)-1].end
	l.mu.RUnlock()
	lastBatch := end - batchHeader - recordHead - entryHead - 100
	for _, name := range memory.Names() {
		for at := range memory.Content(name) {
			changed := memory.Kill()
			changed.Edit(name, func(data []byte) []byte { data[at] ^= 4; return data })
			l, err := openRaftLog(changed, testDir, time.Minute, func(error) {})
			switch atEnd := name == lastFile && int64(at) >= lastBatch; {
			case err == nil && !atEnd:
				t.Fatalf("byte %d of %s was changed without being detected", at, name)
			case err != nil && !errors.Is(err, errDamaged):
				t.Fatal(err)
			case err == nil:
				if last, _ := l.LastIndex(); last < 29 {
					t.Fatalf("byte %d of %s was changed, and entry %d is the last one", at, name, last)
				}
			}
		}
	}
}

// On a full disk, entries are refused, votes still succeed, and nothing is lost.
func TestRaftLog_FullDisk(t *testing.T) {
	memory := disk.NewMemoryFS()
	l := testLog(t, memory)
	entry := func() error { return l.StoreLog(&raft.Log{Index: l.nextIndex(), Data: make([]byte, 100)}) }
	if err := entry(); err != nil {
		t.Fatal(err)
	}
	memory.Limit(memory.Used())
	for l.ready(100) {
		if err := entry(); err != nil {
			t.Fatalf("after ready succeeded: %v", err)
		}
	}
	if err := entry(); err != nil && !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	if err := errors.Join(l.SetUint64([]byte("CurrentTerm"), 9), l.StoreLog(&raft.Log{Index: l.nextIndex(), Type: raft.LogNoop})); err != nil {
		t.Fatal(err)
	}
	want := stateOf(t, l)
	l = testLog(t, memory.Kill())
	if got := stateOf(t, l); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%v\nwant\n%v", got, want)
	}
	if err := entry(); err != nil { // the new process has no space limit
		t.Error(err)
	}
}

// A hung disk is fatal, because a leader would otherwise stay leader forever. This covers both writing
// an entry and preallocating a file.
func TestRaftLog_HangingDisk(t *testing.T) {
	for hanging, use := range map[disk.OpKind]func(l *raftLog, index uint64) error{
		disk.OpSync: func(l *raftLog, index uint64) error { return l.StoreLog(&raft.Log{Index: index}) },
		disk.OpAllocate: func(l *raftLog, index uint64) error {
			if !l.ready(int(index) * raftFileSize) {
				return syscall.ENOSPC
			}
			return nil
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var delay time.Duration
			faulty := &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
				if op.Kind == hanging {
					time.Sleep(delay)
				}
				return nil
			}}
			var fatal atomic.Bool
			l, err := openRaftLog(faulty, testDir, 10*time.Second, func(error) { fatal.Store(true) })
			if err != nil {
				t.Fatal(err)
			}
			delay = 9 * time.Second
			if err := use(l, 1); err != nil || fatal.Load() {
				t.Fatal(hanging, err, fatal.Load())
			}
			delay = 11 * time.Second
			if err := use(l, 2); err != nil || !fatal.Load() {
				t.Fatal(hanging, err, fatal.Load())
			}
		})
	}
}

// countingFS counts open files.
type countingFS struct {
	disk.FS
	open int
}

type countedFile struct {
	disk.File
	fs *countingFS
}

func (f *countedFile) Close() error {
	f.fs.open--
	return f.File.Close()
}

func (c *countingFS) count(f disk.File, err error) (disk.File, error) {
	if err != nil {
		return nil, err
	}
	c.open++
	return &countedFile{f, c}, nil
}

func (c *countingFS) Create(name string) (disk.File, error) { return c.count(c.FS.Create(name)) }
func (c *countingFS) Open(name string) (disk.File, error)   { return c.count(c.FS.Open(name)) }

// Files are closed on error paths.
func TestRaftLog_ClosesFiles(t *testing.T) {
	memory := disk.NewMemoryFS()
	fail := false
	files := &countingFS{FS: &disk.FaultyFS{FS: memory, Before: func(op disk.Op) error {
		if fail && op.Kind == disk.OpRename {
			return syscall.EIO
		}
		return nil
	}}}
	l := testLog(t, files)
	if err := l.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}}); err != nil {
		t.Fatal(err)
	}
	fail = true
	if err := l.StoreLog(&raft.Log{Index: 3, Data: make([]byte, 2*raftFileSize)}); !errors.Is(err, syscall.EIO) {
		t.Error(err)
	}
	if err := l.Close(); err != nil || files.open != 0 {
		t.Errorf("%v, %d files are open after a failed create", err, files.open)
	}
	if err := testLog(t, memory).StoreLog(&raft.Log{Index: 3}); err != nil {
		t.Fatal(err)
	}
	memory.Edit(raftFileName(testDir, 1), func(data []byte) []byte { data[0]++; return data })
	if _, err := openRaftLog(files, testDir, time.Minute, func(error) {}); !errors.Is(err, errDamaged) || files.open != 0 {
		t.Errorf("%v, %d files are open of a damaged log", err, files.open)
	}
}

// A disk may return wrong bytes once. The cache of the last entry must not keep them.
func TestRaftLog_ReadsADamagedEntryAgain(t *testing.T) {
	memory := disk.NewMemoryFS()
	l := testLog(t, memory)
	err := l.StoreLog(&raft.Log{Index: 1, Data: []byte("entry")})
	if err != nil {
		t.Fatal(err)
	}
	l.cached[1].Store(nil) // as after a start
	for _, want := range []error{errDamaged, nil} {
		memory.Edit(raftFileName(testDir, 1), func(data []byte) []byte {
			data[l.places[0].off] ^= 1
			return data
		})
		err = l.GetLog(1, new(raft.Log))
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// A follower applies an entry right after storing it, perhaps in the place of a deposed leader's.
func TestRaftLog_CachesWhatItWrites(t *testing.T) {
	memory := disk.NewMemoryFS()
	l := testLog(t, memory)
	err := errors.Join(
		l.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}}),
		l.DeleteRange(2, 2),
		l.StoreLog(&raft.Log{Index: 2, Term: 2}),
	)
	if err != nil {
		t.Fatal(err)
	}
	memory.Edit(raftFileName(testDir, 1), func(data []byte) []byte { return make([]byte, len(data)) })
	for index := uint64(1); index <= 2; index++ {
		var entry raft.Log
		err = l.GetLog(index, &entry)
		if err != nil || entry.Term != index {
			t.Errorf("entry %d has term %d: %v", index, entry.Term, err)
		}
	}
}

// Each request of a leader needs the last entry and the term of the one before.
func TestRaftLog_CachesTheLastTwoEntries(t *testing.T) {
	memory := disk.NewMemoryFS()
	l := testLog(t, memory)
	err := l.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}, {Index: 3}})
	if err != nil {
		t.Fatal(err)
	}
	for _, first := range []error{nil, errDamaged} {
		for index, want := range map[uint64]error{1: first, 2: nil, 3: nil} {
			err = l.GetLog(index, new(raft.Log))
			if !errors.Is(err, want) {
				t.Errorf("entry %d: got %v, want %v", index, err, want)
			}
		}
		memory.Edit(raftFileName(testDir, 1), func(data []byte) []byte {
			for _, p := range l.places {
				data[p.off] ^= 1
			}
			return data
		})
	}
}

func TestRaftLog_AppendOutlastsFailedReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failures, memory := 0, disk.NewMemoryFS()
		l := testLog(t, &disk.FaultyFS{FS: memory, Uncached: true, Before: func(op disk.Op) error {
			if op.Kind != disk.OpRead || failures == 0 {
				return nil
			}
			failures--
			return syscall.EIO
		}})
		const entries = 20 // for several files
		for index := range uint64(entries) {
			failures = 6
			if err := l.StoreLog(&raft.Log{Index: index + 1, Data: make([]byte, 300)}); err != nil || failures > 0 {
				t.Fatalf("entry %d: %v, with %d failures left", index+1, err, failures)
			}
		}
		if got := stateOf(t, testLog(t, memory.Kill())); len(got.entries) != entries {
			t.Errorf("the log has %v", got)
		}
	})
}

func TestRaftLog_FailedSyncEndsTheNode(t *testing.T) {
	fail := false
	faulty := &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
		if fail && op.Kind == disk.OpSync {
			return syscall.EIO
		}
		return nil
	}}
	var fatal error
	l, err := openRaftLog(faulty, testDir, time.Minute, func(err error) { fatal = err })
	if err != nil {
		t.Fatal(err)
	}
	fail = true
	if err := l.StoreLog(&raft.Log{Index: 1}); !errors.Is(err, syscall.EIO) || !errors.Is(fatal, syscall.EIO) {
		t.Errorf("%v, fatal: %v", err, fatal)
	}
}

// Files are removed with their entries, and the stable values are kept.
func TestRaftLog_FreesSpace(t *testing.T) {
	memory := disk.NewMemoryFS()
	l := testLog(t, memory)
	if err := l.Set([]byte("key"), []byte("value")); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(1000) {
		if err := l.StoreLog(&raft.Log{Index: i + 1, Data: make([]byte, 100)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.DeleteRange(1, 990); err != nil {
		t.Fatal(err)
	}
	if n := len(memory.Names()); n > 3 || l.size.Load() != memory.Used() {
		t.Errorf("%d files for 10 entries; %d bytes, %d accounted for", n, memory.Used(), l.size.Load())
	}
	if want, got := stateOf(t, l), stateOf(t, testLog(t, memory.Kill())); fmt.Sprint(got) != fmt.Sprint(want) || !maps.Equal(got.stable, map[string]string{"key": "value"}) {
		t.Errorf("%v\nwant\n%v", got, want)
	}
}

func BenchmarkRaftLog(b *testing.B) {
	l, err := openRaftLog(disk.SystemFS{}, b.TempDir()+"/consensus", time.Minute, func(err error) { b.Error(err) })
	if err != nil {
		b.Fatal(err)
	}
	log := &raft.Log{Data: make([]byte, 200)}
	for b.Loop() {
		log.Index++
		if err := l.StoreLog(log); err != nil {
			b.Fatal(err)
		}
	}
}
