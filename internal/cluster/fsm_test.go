package cluster

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// fsmHarness applies bundles to an fsm and records the outcomes.
type fsmHarness struct {
	*fsm
	index    uint64
	outcomes map[uint64]error // outcomes of the items from process 1 of node a
}

func newFSMHarness() *fsmHarness {
	s := &fsmHarness{outcomes: map[uint64]error{}}
	s.fsm = newFSM(&recorder{w: &testCluster{}}, "a", 1, slog.Default())
	s.outcome = func(serial uint64, o outcome) { s.outcomes[serial] = o.err }
	s.restored, s.changed, s.fatal = func() {}, func() {}, func(error) {}
	s.committed = func(uint64, uint64) {}
	s.configured = func(uint64) {}
	s.StoreConfiguration(1, raft.Configuration{Servers: []raft.Server{{ID: "a"}, {ID: "b"}}})
	return s
}

func (s *fsmHarness) apply(node string, process, floor uint64, items ...item) {
	s.index++
	data := (&bundle{node: node, process: process, floor: floor}).appendHead(nil)
	for _, i := range items {
		data = i.append(data)
	}
	s.Apply(&raft.Log{Index: s.index, Data: data, AppendedAt: time.Unix(int64(s.index), 0)})
}

func (s *fsmHarness) lines() []string { return s.machine.(*recorder).lines() }

func entryItem(serial uint64, text string) item {
	return item{kind: itemEntry, serial: serial, payload: []byte(text)}
}

func registerItem(serial uint64) item {
	return item{kind: itemRegister, serial: serial, about: []byte(`{"Name":"n"}`), payload: []byte("here")}
}

func fenceItem(id string, process uint64) item {
	return item{kind: itemFence, target: id, targetProcess: process, payload: []byte("away " + id)}
}

func TestFSM_Admission(t *testing.T) {
	s := newFSMHarness()
	steps := []struct {
		why   string
		do    func()
		wants []string // expected new lines
	}{
		{"nobody is registered", func() { s.apply("a", 1, 1, entryItem(1, "x")) }, nil},
		{"registered", func() { s.apply("a", 1, 1, registerItem(2), entryItem(1, "x")) }, []string{"here", "x"}},
		{"sent again", func() { s.apply("a", 1, 1, registerItem(2), entryItem(1, "x"), entryItem(3, "y")) }, []string{"y"}},
		{"late, and given up since", func() { s.apply("a", 1, 9, entryItem(9, "z")); s.apply("a", 1, 5, entryItem(5, "late")) }, []string{"z"}},
		{"of no member", func() { s.apply("c", 1, 1, registerItem(1)) }, nil},
		{"b registers", func() { s.apply("b", 7, 1, registerItem(1)) }, []string{"here"}},
		{"a fence of another process", func() { s.apply("a", 1, 9, fenceItem("b", 6)) }, nil},
		{"a fence", func() { s.apply("a", 1, 9, fenceItem("b", 7)) }, []string{"away b"}},
		{"and again", func() { s.apply("a", 1, 9, fenceItem("b", 7)) }, nil},
		{"from behind the fence", func() { s.apply("b", 7, 2, entryItem(2, "dead")) }, nil},
		{"the old registration again", func() { s.apply("b", 7, 1, registerItem(1)) }, nil},
		{"the same process is heard again", func() { s.apply("b", 7, 2, registerItem(3), entryItem(2, "alive")) }, []string{"here", "alive"}},
		{"its next process", func() { s.apply("b", 8, 1, registerItem(1), entryItem(2, "new")) }, []string{"here", "new"}},
		{"the earlier one", func() { s.apply("b", 7, 4, entryItem(4, "old"), registerItem(5)) }, nil},
		{"b is removed", func() {
			s.StoreConfiguration(s.index, raft.Configuration{Servers: []raft.Server{{ID: "a"}}})
			s.apply("b", 8, 3, entryItem(3, "gone"), registerItem(4))
		}, nil},
	}
	for _, step := range steps {
		before := len(s.lines())
		step.do()
		if got := s.lines()[before:]; !slices.Equal(got, step.wants) {
			t.Errorf("%s: %q, want %q", step.why, got, step.wants)
		}
	}
	if s.outcomes[1] != errTwice || s.outcomes[9] != nil {
		t.Errorf("%v", s.outcomes)
	}
}

// An fsm restored from a snapshot behaves like the fsm that took it.
func TestFSM_Snapshot(t *testing.T) {
	s := newFSMHarness()
	s.apply("a", 1, 1, registerItem(1), entryItem(2, "x"), entryItem(4, "y"))
	snapshot, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	s.apply("a", 1, 1, entryItem(3, "z"))
	var b bytes.Buffer
	if err := snapshot.(*fsmSnapshot).header.write(&b, snapshot.(*fsmSnapshot).machine); err != nil {
		t.Fatal(err)
	}
	other := newFSMHarness()
	if err := other.restoreSnapshot(&b, 1); err != nil {
		t.Fatal(err)
	}
	other.apply("a", 1, 1, entryItem(2, "x"), entryItem(3, "z"), entryItem(4, "y"))
	if got := other.lines(); !slices.Equal(got, s.lines()) {
		t.Errorf("%q, want %q", got, s.lines())
	}
}

// An entry from a newer program version is fatal, and no later entry is applied.
func TestFSM_LaterVersion(t *testing.T) {
	s := newFSMHarness()
	var fatal error
	s.fatal = func(err error) { fatal = err }
	s.Apply(&raft.Log{Index: 2, Data: []byte{bundleVersion + 1, 'x'}})
	s.apply("a", 1, 1, registerItem(1))
	if fatal == nil || len(s.lines()) > 0 {
		t.Errorf("%v, %q", fatal, s.lines())
	}
}

func TestSerials(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var s serials
	seen := map[uint64]bool{}
	floor := uint64(1)
	for range 10000 {
		serial := floor + r.Uint64N(50)
		if s.add(serial) == seen[serial] {
			t.Fatalf("%d was seen: %v", serial, seen[serial])
		}
		seen[serial] = true
		if r.IntN(20) == 0 {
			floor += r.Uint64N(20)
			s.forget(floor)
		}
		if floor > 1 && s.add(floor-1) {
			t.Fatalf("%d is below the floor %d", floor-1, floor)
		}
		if len(s.Beyond) > 50 {
			t.Fatalf("%d numbers are kept", len(s.Beyond))
		}
	}
}
