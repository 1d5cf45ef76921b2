package undelivered

import (
	"slices"
	"sync"
)

// maxDeleted limits the queues in Deletions.
const maxDeleted = 64

// DeletedQueue is a queue that the broker has deleted with messages. Nodes exchange it, so its fields keep their names.
type DeletedQueue struct {
	Vhost, Name string
	Cause       string // the name of a Cause
	Durable     bool
	Messages    int   // of all its deletions in the list
	At          int64 // of the last one, in Unix ms
}

// Deletions lists the latest such queues. The zero value is ready. It is safe for concurrent use, under any lock.
type Deletions struct {
	mu   sync.Mutex
	list []DeletedQueue // the oldest first
}

// Add records a deletion. Transient queues come and go in numbers, so they displace no durable one.
func (d *Deletions) Add(q DeletedQueue) {
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.IndexFunc(d.list, func(old DeletedQueue) bool { return old.Vhost == q.Vhost && old.Name == q.Name })
	if i >= 0 {
		q.Messages += d.list[i].Messages
		d.list = slices.Delete(d.list, i, i+1)
	}
	d.list = append(d.list, q)
	if len(d.list) > maxDeleted {
		i = max(slices.IndexFunc(d.list, func(old DeletedQueue) bool { return !old.Durable }), 0)
		d.list = slices.Delete(d.list, i, i+1)
	}
}

// Since forgets the deletions before a time in Unix ms, and returns the others.
func (d *Deletions) Since(from int64) []DeletedQueue {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = slices.DeleteFunc(d.list, func(q DeletedQueue) bool { return q.At < from })
	return slices.Clone(d.list)
}
