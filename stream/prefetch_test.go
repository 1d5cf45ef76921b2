package stream

import (
	"testing"
	"testing/synctest"

	"amqpd/disk"
)

func TestManySlowStreamsAreReadBackOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 20
		numbers := make([]uint64, 24)
		n := start(t, disk.NewMemoryFS(), Options{})
		for range each {
			for i := range numbers {
				numbers[i] = uint64(i + 1)
				n.fill(n.single(numbers[i]), 1, 1000)
			}
		}
		size := n.set.Load().Appended()
		n = n.restart(numbers...)
		drain()
		before := n.store.Stats().DiskRead
		for _, number := range numbers {
			n.single(number)
		}
		drain()
		if read := n.store.Stats().DiskRead - before; read < size/2 || read > 2*size {
			t.Errorf("%d bytes were read for %d", read, size)
		}
		for _, number := range numbers {
			expectOffsets(t, n.single(number), 0, each)
		}
	})
}
