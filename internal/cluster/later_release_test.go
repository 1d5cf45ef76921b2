package cluster

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

const laterLine = "of a later release"

// earlierMachine cannot decode laterLine.
type earlierMachine struct{ Machine }

func (m earlierMachine) Apply(index uint64, entry []byte) any {
	if string(entry) == laterLine {
		return ErrLaterRelease
	}
	return m.Machine.Apply(index, entry)
}

func (m earlierMachine) Restore(r io.Reader) error {
	state, _ := io.ReadAll(r)
	if bytes.Contains(state, []byte(laterLine)) {
		return ErrLaterRelease
	}
	return m.Machine.Restore(bytes.NewReader(state))
}

func earlierRelease(c *Config) { c.Machine = earlierMachine{c.Machine} }

func TestLaterRelease_EndsARunningNode(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", nil)
		w.ready(a)
		fatal := make(chan error, 1)
		w.adjust = earlierRelease
		b := w.start("b", func(c *Config) { c.Fatal = func(err error) { fatal <- err } })
		w.ready(b)
		a.propose(t, laterLine)
		a.propose(t, "after")
		w.until("the node has ended", func() bool { return len(fatal) > 0 })
		if err := <-fatal; !errors.Is(err, ErrLaterRelease) || slices.Contains(b.recorder.lines(), "after") {
			t.Errorf("%v, with %q", err, b.recorder.lines())
		}
		b.kill()
		w.adjust = nil
		b = w.start("b", nil)
		w.ready(b)
		w.same(a, b)
	})
}

func TestLaterRelease_FailsAStart(t *testing.T) {
	for name, prepare := range map[string]func(*testNode) error{
		"entry":      func(*testNode) error { return nil },
		"snapshot":   func(n *testNode) error { return n.consensus().Snapshot().Error() },
		"force_boot": func(n *testNode) error { return ForceBoot(n.fs, testDir) },
	} {
		inMemory(t, func(t *testing.T, w *testCluster) {
			a := w.start("a", nil)
			w.ready(a)
			a.propose(t, laterLine)
			if err := prepare(a); err != nil {
				t.Fatal(err)
			}
			a.kill()
			w.adjust = earlierRelease
			a = w.start("a", nil)
			if err := a.Registered(t.Context()); !errors.Is(err, ErrLaterRelease) {
				t.Errorf("%s: %v", name, err)
			}
			a.Close()
			w.adjust = nil
			a = w.start("a", nil)
			w.ready(a)
			if !slices.Contains(a.recorder.lines(), laterLine) {
				t.Errorf("%s: the later release finds %q", name, a.recorder.lines())
			}
		})
	}
}

func TestLaterRelease_RecordIsNoDamage(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", nil)
		w.ready(a)
		a.kill()
		log, err := openRaftLog(a.fs, testDir, writeLimit, a.config.Fatal)
		if err != nil {
			t.Fatal(err)
		}
		_ = log.append(true, func(b []byte) ([]byte, error) { return appendRecord(b, 200), nil }) // it fails after the write
		log.Close()
		files := a.fs.Names()
		if _, err := Start(a.config); !errors.Is(err, ErrLaterRelease) || !slices.Equal(a.fs.Names(), files) {
			t.Errorf("%v, with the files %q", err, a.fs.Names())
		}
	})
}

func TestLaterRelease_NothingFollowsItsSnapshot(t *testing.T) {
	s := newFSMHarness()
	var fatal error
	s.fatal = func(err error) { fatal = err }
	_ = s.restoreSnapshot(bytes.NewReader([]byte{snapshotVersion + 1, 0, 0, 0, 0}), 1)
	s.StoreConfiguration(9, raft.Configuration{})
	_, err := s.Snapshot()
	if !errors.Is(fatal, ErrLaterRelease) || err == nil || s.fsm.index() != 1 {
		t.Errorf("fatal: %v; snapshot: %v; applied: %d", fatal, err, s.fsm.index())
	}
}
