package defs

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"amqpd/internal/api/audit"
	"amqpd/internal/cluster/meta"
)

// Failover is what the loss or return of a node has done to queues.
type Failover struct {
	Node  string // its ID
	Event string // "down", "up" or "restarted"; "" if nothing has changed

	Moved, Unavailable, Recovered, Deleted int // numbers of queues
	// Queues names the first mostNamed of the queues that have moved, or become unavailable or available.
	Queues []audit.QueueFate

	leaders map[string]int // of the moved queues, by node name
}

// FailoverOf describes the result of a command. is is false unless the command is about the life of a node.
func FailoverOf(c meta.Command, before, after *meta.View, r *meta.Result) (f Failover, is bool) {
	switch c := c.(type) {
	case meta.FenceNode:
		f.Node = c.ID
	case meta.SuspendNode:
		f.Node = c.ID
	case meta.ExpireNode:
		f.Node = c.ID
	case meta.RegisterOutdated:
		f.Node = c.ID
	case meta.RegisterNode:
		f.Node = c.ID
	default:
		return f, false
	}
	f.Deleted, f.leaders = len(r.Removed.Queues), map[string]int{}
	for _, p := range r.Placed {
		was, known := before.Placement(p.Queue)
		switch {
		case !known || was.Leader == p.Leader:
		case p.Leader == 0:
			f.Unavailable++
			f.name(after, p.Queue, audit.Unavailable, "")
		case was.Leader == 0:
			f.Recovered++
			f.name(after, p.Queue, audit.Recovered, "")
		default:
			f.Moved++
			if n, exists := after.NodeNumbered(p.Leader); exists {
				f.leaders[n.Name]++
				f.name(after, p.Queue, audit.Moved, n.Name)
			}
		}
	}
	was, known := before.Node(f.Node)
	switch now, exists := after.Node(f.Node); {
	case !known || !exists:
	case !now.Alive && (was.Alive || f.Moved+f.Unavailable+f.Deleted > 0):
		f.Event = "down"
	case now.Alive && !was.Alive:
		f.Event = "up"
	case now.Alive && now.Process != was.Process:
		f.Event = "restarted"
	}
	return f, true
}

// Detail says in words what has happened to queues, or is "".
func (f *Failover) Detail() string {
	var parts []string
	add := func(n int, what string) {
		if n == 1 {
			parts = append(parts, "1 queue "+what)
		} else if n > 1 {
			parts = append(parts, fmt.Sprint(n, " queues ", what))
		}
	}
	for _, node := range slices.Sorted(maps.Keys(f.leaders)) {
		add(f.leaders[node], "failed over to "+node)
	}
	add(f.Unavailable, "became unavailable")
	add(f.Recovered, "became available again")
	add(f.Deleted, "ended, being non-durable")
	return strings.Join(parts, "; ")
}

// mostNamed limits Failover.Queues, because every node stores the names in its audit trail.
const mostNamed = 5000

func (f *Failover) name(view *meta.View, id uint64, fate, to string) {
	q, exists := view.QueueByID(id)
	if exists && len(f.Queues) < mostNamed {
		f.Queues = append(f.Queues, audit.QueueFate{Vhost: q.Vhost, Name: q.Name, Fate: fate, To: to})
	}
}
