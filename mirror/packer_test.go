package mirror

import (
	"math/rand/v2"
	"testing"

	"amqpd/store"
)

// A batch has each message once, in whatever order its queues ask for them, and none of the batch before.
func TestPacker_EachMessageOnceInAnyOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var k Packer
	for batch := range uint64(50) {
		k.Begin(batch)
		want, pos := map[store.Pos]int{}, store.Pos(1)
		for range 300 {
			if pos++; random.IntN(10) == 0 {
				pos = store.Pos(1 + random.IntN(200))
			}
			_, known := want[pos]
			if k.has(pos) != known {
				t.Fatalf("batch %d has message %d: %t", batch, pos, !known)
			}
			if !known {
				want[pos] = len(want)
			}
			if got, err := k.Message(pos, func(store.Pos) ([]byte, error) { return nil, nil }); err != nil || got != want[pos] {
				t.Fatalf("batch %d: message %d is body %d, want %d: %v", batch, pos, got, want[pos], err)
			}
		}
	}
}
