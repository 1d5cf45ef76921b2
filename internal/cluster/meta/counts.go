package meta

import "sync/atomic"

// Counts holds the number of objects of each kind.
type Counts struct{ Vhosts, Users, Exchanges, Queues, Bindings int }

// Counts counts all objects, including the predeclared exchanges. The first call on a view visits its virtual hosts.
func (v *View) Counts() Counts { return v.summary().counts }

// summary is what monitoring asks about all virtual hosts, again and again.
type summary struct {
	counts      Counts
	delayQueues []uint64 // IDs
}

// summaryCache keeps what was computed from a view that no longer changes.
type summaryCache struct {
	summary atomic.Pointer[summary]
	shares  atomic.Pointer[map[uint8]Share]
}

func (v *View) summary() *summary {
	if v.cache == nil {
		return v.summarize()
	}
	if v.cache.summary.Load() == nil {
		v.cache.summary.Store(v.summarize())
	}
	return v.cache.summary.Load()
}

func (v *View) summarize() *summary {
	s := &summary{counts: Counts{Vhosts: v.vhosts.len(), Users: v.users.len()}}
	for vhost := range v.vhosts.all() {
		s.counts.Queues += vhost.queues.len()
		s.counts.Exchanges += vhost.exchanges.len()
		s.counts.Bindings += vhost.bySource.items.Len()
		for q := range vhost.delayQueues.all() {
			s.delayQueues = append(s.delayQueues, q.ID)
		}
	}
	return s
}
