package stream

import (
	"strings"
	"testing"
	"testing/synctest"

	"amqpd/internal/plumbing/disk"
)

func expectLost(t *testing.T, n *node, want int) {
	t.Helper()
	got := n.set.Load().LostMessages()
	if got != uint64(want) {
		t.Errorf("%d messages count as lost, want %d", got, want)
	}
}

func TestEachLostMessageCountsOnce(t *testing.T) {
	for _, d := range damages {
		t.Run(d.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := disk.NewMemoryFS()
				n := start(t, fsys, Options{Alone: true, checkpoint: &memoryCheckpoint{}})
				threeSegments(n)
				n.stop()
				damage(fsys, d.segment, d.edit)
				n = n.restart(1)
				for range 2 {
					expectOffsets(t, n.single(1), 0, 30, d.missing...)
					expectLost(t, n, len(d.missing))
					drain()
				}
			})
		})
	}
}

func TestDamageCostsTheMessagesOfOneChunk(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		n := start(t, fsys, o)
		l := n.single(1)
		for i := uint64(0); i < 9; i += 3 {
			n.publish(l, numbered(i, 1000), numbered(i+1, 1000), numbered(i+2, 1000))
		}
		drain()
		damage(fsys, 0, blank(4, -10, 1))
		expectOffsets(t, l, 0, 9, 3, 4, 5)
		expectLost(t, n, 3)
	})
}

// Damage may have taken a replica's definition, so its files stay.
func TestAnUndefinedReplicaIsSetAsideAfterDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := disk.NewMemoryFS()
		n := start(t, fsys, Options{checkpoint: &memoryCheckpoint{}})
		n.fill(n.single(1), 3, 10)
		drain()
		_ = n.set.Load().Close()
		s, err := Open(n.set.Load().o)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		s.recovery.damaged = true
		s.RecoveryDone()
		drain()
		files := segmentFiles(fsys)
		if len(files) != 1 || !strings.Contains(files[0], "/1.aside/") {
			t.Errorf("the files are %v", files)
		}
	})
}
