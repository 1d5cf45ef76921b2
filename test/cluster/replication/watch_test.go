package replication

import (
	"slices"
	"sync"
	"time"
)

// watch collects the confirms of the messages that were published to a queue after it began.
type watch struct {
	mu    sync.Mutex
	first [3]time.Time // guarded by mu: first confirm, by the publisher's node
	count int          // guarded by mu
}

func (w *watch) confirmed(node int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count++
	if w.first[node].IsZero() {
		w.first[node] = time.Now()
	}
}

// watchOf returns a queue's latest watch.
func (l *load) watchOf(queue string) *watch {
	w, _ := l.watches.Load(queue)
	return w.(*watch)
}

// resumed waits until a queue steadily confirms messages that are published from now on. It returns
// the time by which the publisher on each of nodes had the first such confirm or, without nodes, any
// publisher. ok is false on timeout.
func (l *load) resumed(queue string, nodes []int) (at time.Time, ok bool) {
	w := &watch{}
	l.watches.Store(queue, w)
	for began := time.Now(); time.Since(began) < timeout; time.Sleep(5 * time.Millisecond) {
		w.mu.Lock()
		first, count := w.first, w.count
		w.mu.Unlock()
		if count < 2*window || slices.ContainsFunc(nodes, func(i int) bool { return first[i].IsZero() }) {
			continue
		}
		at = slices.MinFunc(slices.DeleteFunc(slices.Clone(first[:]), time.Time.IsZero), time.Time.Compare)
		for _, i := range nodes {
			if first[i].After(at) {
				at = first[i]
			}
		}
		return at, true
	}
	return at, false
}

// progress waits until a queue confirms new publishes, and returns false on timeout.
func (l *load) progress(queue string) bool {
	_, ok := l.resumed(queue, nil)
	return ok
}
