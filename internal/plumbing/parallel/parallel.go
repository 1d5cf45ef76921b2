// Package parallel shares a list of independent jobs among the processors.
//
// One goroutine learns that a sync or a replica has made many messages safe, and then each of their connections needs a
// confirm. A write to a socket takes about 10 µs. If that goroutine did all the writes itself, it would limit the whole node
// to about 100,000 confirms a second, however many processors the node has.
package parallel

import (
	"slices"
	"sync"
)

// maxGroups limits the goroutines of one call. More than that would only wait for a processor.
const maxGroups = 64

// Each calls job for every item, and returns when all calls have returned. Up to groupSize items are done in order by the
// caller, so a client that is alone waits for no other goroutine. A longer list is divided into groups of that size, or
// into larger ones if it is very long, and each group gets a goroutine. The jobs must not depend on each other's order.
func Each[T any](items []T, groupSize int, job func(T)) {
	if len(items) <= groupSize {
		inOrder(items, job)
		return
	}
	groupSize = max(groupSize, (len(items)+maxGroups-1)/maxGroups)
	var groups sync.WaitGroup
	for group := range slices.Chunk(items, groupSize) {
		groups.Go(func() { inOrder(group, job) })
	}
	groups.Wait()
}

func inOrder[T any](items []T, job func(T)) {
	for _, item := range items {
		job(item)
	}
}
