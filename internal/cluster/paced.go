package cluster

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	// pacedWidth is how many nodes are contacted at once. If many nodes that start together each contact
	// all others at once, the handshakes take so long that all of them time out.
	pacedWidth = 4
	// pacedTimeout is how long a node that does not answer keeps the next one waiting.
	pacedTimeout = 500 * time.Millisecond
)

// paced calls f for each item in random order, pacedWidth at a time, and waits for all calls.
func paced[T any](items []T, f func(T)) {
	items = slices.Clone(items)
	rand.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	var calls sync.WaitGroup
	places := make(chan struct{}, pacedWidth)
	for _, item := range items {
		places <- struct{}{}
		calls.Go(func() {
			free := sync.OnceFunc(func() { <-places })
			defer free()
			defer time.AfterFunc(pacedTimeout, free).Stop()
			f(item)
		})
	}
	calls.Wait()
}
