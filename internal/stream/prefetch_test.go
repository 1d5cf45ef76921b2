package stream

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"amqpd/internal/plumbing/disk"
)

// Once the first of the streams has been moved, the others need nothing from the log's files.
func TestManySlowStreamsAreReadBackOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 20
		numbers := make([]uint64, 24)
		var moved atomic.Bool
		n := start(t, &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
			if op.Kind == disk.OpSync && strings.HasSuffix(op.Name, segmentSuffix) {
				moved.Store(true)
			}
			if op.Kind == disk.OpRead && strings.HasSuffix(op.Name, ".log") && moved.Load() {
				return syscall.EIO
			}
			return nil
		}}, Options{})
		for range each {
			for i := range numbers {
				numbers[i] = uint64(i + 1)
				n.fill(n.single(numbers[i]), 1, 1000)
			}
		}
		n = n.restart(numbers...)
		for _, number := range numbers {
			n.single(number)
		}
		drain()
		if left := n.set.Load().Stats().TailBytes; left > 0 {
			t.Errorf("%d bytes have to be read again", left)
		}
		moved.Store(false)
		for _, number := range numbers {
			expectOffsets(t, n.single(number), 0, each)
		}
	})
}
