package clientrate

import (
	"maps"
	"slices"
	"sync"
)

// The limits of a Departed.
const (
	departedFor    = 300_000 // ms after a group's last connection
	groupsPerQueue = 8
	departedQueues = 2000
)

// Group stands for the closed connections of one user and host that have published to a queue.
type Group struct {
	User, Host     string
	Name, Protocol string // of the last one
	Connections    int
	Rate           float64 // messages per second
	Last           int64   // when the last one closed
}

type meteredGroup struct {
	Group
	meter Meter
}

// Departed remembers the publishers that have closed lately, because a client that connects for each message is hardly
// ever seen. The zero value is ready, and it is safe for concurrent use.
type Departed struct {
	mu      sync.Mutex
	queues  map[uint64][]*meteredGroup // by queue ID, each with the newest first
	sweepAt int64
}

// Note records a connection that closes, with its meter for one queue, unless it has not published lately.
func (d *Departed) Note(now int64, queue uint64, who Group, m Meter) {
	m.Add(now, 0)
	if m.current+m.previous == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sweep(now)
	list := d.queues[queue]
	if list == nil && len(d.queues) >= departedQueues {
		return
	}
	g := new(meteredGroup)
	if i := slices.IndexFunc(list, func(g *meteredGroup) bool { return g.User == who.User && g.Host == who.Host }); i >= 0 {
		g = list[i]
		list = slices.Delete(list, i, i+1)
	}
	who.Connections, who.Last = g.Connections+1, now
	g.Group = who
	g.meter.Add(now, m.current+m.previous)
	g.meter.began = min(g.meter.began, m.began)
	d.queues[queue] = slices.Insert(list[:min(len(list), groupsPerQueue-1)], 0, g)
}

// sweep forgets old queues, at most once in a window. When there is no room, it keeps only those that still have a rate.
func (d *Departed) sweep(now int64) {
	if d.queues == nil {
		d.queues = map[uint64][]*meteredGroup{}
	}
	if now < d.sweepAt {
		return
	}
	d.sweepAt = now + window
	oldest := now - departedFor
	if len(d.queues) >= departedQueues {
		oldest = now - 2*window
	}
	maps.DeleteFunc(d.queues, func(_ uint64, list []*meteredGroup) bool { return list[0].Last < oldest })
}

// Of returns the groups of a queue.
func (d *Departed) Of(now int64, queue uint64) (groups []Group) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, g := range d.queues[queue] {
		if now-g.Last <= departedFor {
			g.Rate = g.meter.Rate(now)
			groups = append(groups, g.Group)
		}
	}
	return groups
}
