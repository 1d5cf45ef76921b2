package store

import (
	"path/filepath"
	"testing"

	"amqpd/internal/plumbing/disk"
)

// A repaired message is readable immediately, after a restart, and after its sparse segment has been
// reclaimed.
func TestMend(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	const messages = 400
	at := make([]Pos, messages)
	for i := range at {
		at[i] = s.PutDurable(body(i, 1000), nil, nil)
		s.Enqueue(1, []Entry{{Seq: uint64(i), Pos: at[i]}})
	}
	closeStore(t, s)
	damaged := []int{3, 7, 8}
	for _, i := range damaged {
		flip(drive, filepath.Join("data", logDirName, segmentName(at[i].segment())), int(at[i].offset())+50, 1)
	}

	s = open(t, crashOptions(t, drive, SyncAlways))
	s.Recovered(1)
	s.RecoveryDone()
	r := s.NewReader()
	for _, i := range damaged {
		if _, err := r.Read(at[i]); !Lost(err) {
			t.Fatalf("message %d: %v", i, err)
		}
		s.Mend(at[i], body(i, 1000))
	}
	r.Done()
	whole := func(when string) {
		t.Helper()
		for i := range 10 {
			if got := read(t, s, at[i]); got != string(body(i, 1000)) {
				t.Errorf("%s: message %d is %.20q", when, i, got)
			}
		}
		verify(t, s)
	}
	whole("mended")
	closeStore(t, s)
	s = open(t, crashOptions(t, drive, SyncAlways))
	recoveredState(t, s, 1, nil)
	whole("after a start")

	s.Settle(1, []Range{{From: 10, To: messages - 1}})
	s.ReleaseAll(at[10:])
	hurry(s)
	runCompactor(s, 10)
	if g := s.segments.get(at[0].segment()); !g.gone.Load() {
		t.Error("the sparse segment was not reclaimed")
	}
	whole("carried")
	closeStore(t, s)
}
