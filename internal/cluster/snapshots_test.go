package cluster

import (
	"testing"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// A snapshot may be replaced by a newer one while List is running.
func TestSnapshots_RemovedDuringList(t *testing.T) {
	memory := disk.NewMemoryFS()
	goes := ""
	fs := &disk.FaultyFS{FS: memory, Before: func(op disk.Op) error {
		if op.Kind == disk.OpOpen && op.Name == goes {
			return memory.Remove(goes)
		}
		return nil
	}}
	s, err := openSnapshots(fs, testDir, nil)
	if err != nil {
		t.Fatal(err)
	}
	for index := range uint64(2) {
		sink, err := s.Create(raft.SnapshotVersionMax, index+1, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := sink.Close(); err != nil {
			t.Fatal(err)
		}
		if index == 1 {
			goes = s.path(sink.ID())
		}
	}
	if list, err := s.List(); err != nil || len(list) != 1 || list[0].Index != 1 {
		t.Errorf("%v, %v", list, err)
	}
}
