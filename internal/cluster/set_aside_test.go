package cluster

import (
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// openDamaged opens the files of a node whose Raft log is damaged, or was when it was last opened.
func openDamaged(t *testing.T, fs disk.FS) {
	t.Helper()
	n := &Node{config: Config{FS: fs, Dir: testDir}, log: slog.New(slog.DiscardHandler)}
	if err := n.openFiles(); err != nil {
		t.Fatal(err)
	}
	if _, err := n.raftLog.Get([]byte(keyDamaged)); err != nil || n.cluster != "" || len(n.raftLog.places) > 0 {
		t.Errorf("cluster %q and %d entries are left, %s: %v", n.cluster, len(n.raftLog.places), keyDamaged, err)
	}
	if err := n.raftLog.Close(); err != nil {
		t.Error(err)
	}
	if member, only, err := Belongs(fs, testDir); !member || only {
		t.Errorf("it may start alone, without the definitions of its queues: %v", err)
	}
}

// A node remembers that its log was damaged, at whatever point the power is cut during setAside. With
// a partial log it could vote on the basis of state that it has lost.
func TestSetAside_PowerCuts(t *testing.T) {
	for damaged := range uint32(2) {
		memory := disk.NewMemoryFS()
		l := testLog(t, memory)
		if err := l.remember(keyCluster, []byte("cluster")); err != nil {
			t.Fatal(err)
		}
		for len(l.files) < 3 {
			if err := l.StoreLog(&raft.Log{Index: l.nextIndex(), Data: make([]byte, 500)}); err != nil {
				t.Fatal(err)
			}
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		memory.Edit(raftFileName(testDir, damaged+1), func(data []byte) []byte { data[0]++; return data })
		var images []*disk.MemoryFS
		openDamaged(t, &disk.FaultyFS{FS: memory, Before: func(op disk.Op) error {
			if op.Kind.Changes() {
				images = append(images, memory.Crash(func(n int) int { return n - 1 }), memory.Crash(func(int) int { return 0 }))
			}
			return nil
		}})
		for _, image := range images {
			openDamaged(t, image)
		}
	}
}

// An unreadable sector is treated like any other damage.
func TestOpenFiles_BadSectors(t *testing.T) {
	memory := disk.NewMemoryFS()
	l := testLog(t, memory)
	if err := l.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}}); err != nil {
		t.Fatal(err)
	}
	snapshots, err := openSnapshots(memory, testDir, l)
	if err != nil {
		t.Fatal(err)
	}
	sink, err := snapshots.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(sink.Close(), l.Close()); err != nil {
		t.Fatal(err)
	}
	for first := range 12 { // a passing error is no damage
		reads := 0
		fs := &disk.FaultyFS{FS: memory, Before: func(op disk.Op) error {
			if op.Kind.Changes() {
				return nil
			}
			reads++
			if reads > first && reads <= first+6 {
				return syscall.EIO
			}
			return nil
		}}
		n := &Node{config: Config{FS: fs, Dir: testDir}, log: slog.New(slog.DiscardHandler)}
		if err := n.openFiles(); err != nil || strings.Contains(strings.Join(memory.Names(), " "), DamagedSuffix) {
			t.Fatalf("read %d fails: %v; files %v", first, err, memory.Names())
		}
		if err := n.raftLog.Close(); err != nil {
			t.Error(err)
		}
	}
	for _, bad := range []string{snapshotSuffix, ".log"} {
		fs := &disk.FaultyFS{FS: memory, Before: func(op disk.Op) error {
			if op.Kind == disk.OpRead && strings.HasSuffix(op.Name, "1"+bad) && op.Off < 4096 {
				return syscall.EIO
			}
			return nil
		}}
		n := &Node{config: Config{FS: fs, Dir: testDir}, log: slog.New(slog.DiscardHandler)}
		if err := n.openFiles(); err != nil {
			t.Fatalf("%s: %v", bad, err)
		}
		if damaged := n.raftLog.has(keyDamaged); damaged != (bad == ".log") {
			t.Errorf("%s: damaged %t, though the log has what the snapshot had", bad, damaged)
		}
		if err := n.raftLog.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Files that were set aside are removed at the next damage, but only if the node has rejoined in
// between.
func TestSetAside_KeepsTheLatest(t *testing.T) {
	memory := disk.NewMemoryFS()
	damage := func(member bool) (kept []string) {
		l := testLog(t, memory)
		if member {
			if err := l.remember(keyCluster, []byte("cluster")); err != nil {
				t.Fatal(err)
			}
		}
		newest := l.files[len(l.files)-1].number
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		memory.Edit(raftFileName(testDir, newest), func(data []byte) []byte { return append(data, make([]byte, 100)...) })
		if err := setAside(memory, testDir); err != nil {
			t.Fatal(err)
		}
		for _, name := range memory.Names() {
			if strings.HasSuffix(name, DamagedSuffix) {
				kept = append(kept, name)
			}
		}
		return kept
	}
	first, again, last := damage(true), damage(false), damage(true)
	if len(first) != 1 || len(again) != 2 || len(last) != 1 || last[0] == first[0] || last[0] == again[1] {
		t.Errorf("kept %q, then %q, then %q", first, again, last)
	}
}
