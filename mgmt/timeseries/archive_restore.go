package timeseries

import (
	"encoding/binary"
	"encoding/json"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/kv"
)

// clockSlack is how many seconds the saved samples may be ahead of the clock. Beyond that either the
// file or the clock is wrong, and charts would freeze until the clock caught up.
const clockSlack = 60

// Restore loads the series saved in db and returns the archive, which is not running yet. weekDB has the summaries of the last
// eight days, and may be nil. node is this node's ID. It must be called before the first sample.
func (s *Sampler) Restore(db, weekDB *kv.DB, node string) *Archive {
	s.sampling.Lock()
	defer s.sampling.Unlock()
	now := s.nextSample()
	a := &Archive{s: s, db: db, node: node, sampled: now - Interval, saved: now, wake: make(chan struct{}, 1), stopping: make(chan struct{}), ended: make(chan struct{})}
	s.archive, a.week = a, s.openWeek(weekDB, node, now)
	s.week.Store(a.week)
	if a.week.hasEnded(now) { // while the node was down; restorer.decode summarizes that step
		defer a.week.advance(now)
	}

	var h archiveHeader
	err := db.Ascend([]byte(headerKey), func(_, value []byte) bool {
		_ = json.Unmarshal(value, &h) // on failure h.Layout does not match
		return false
	})
	switch {
	case err != nil || h.Layout != archiveLayout() || h.Node != node:
		a.outdated = true
		return a
	case h.Totals > now+clockSlack:
		s.log.Warn("discarding saved rate history that is dated in the future; check the clock", "seconds_ahead", h.Totals-now)
		a.outdated = true
		return a
	}
	r := restorer{Archive: a, view: s.all.Definitions(), now: now, nodeNames: map[string]string{}}
	for _, n := range s.all.Nodes() {
		r.nodeNames[n.ID] = n.Name
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.began = h.Began
	s.totalGaps, s.objectGaps = h.TotalGaps.with(gap{h.Totals, now}), h.ObjectGaps.with(gap{h.Objects, now})
	err = db.Ascend(nil, func(key, value []byte) bool {
		if k := string(key); k != headerKey && !r.resume(k, value) {
			(&record{archive: a, key: k, stored: true}).delete()
		}
		return true
	})
	a.outdated = err != nil
	return a
}

// restorer attaches saved series to the objects that still exist.
type restorer struct {
	*Archive
	view      *meta.View
	nodeNames map[string]string // by ID; a node may be renamed across a restart
	now       int64             // Unix time of the first sample
}

// resume restores one series and reports whether its object exists.
func (r *restorer) resume(key string, value []byte) bool {
	s, rest := r.s, key[1:]
	switch key[:1] {
	case totalKey:
		old, ok := r.decode(key, value, retainGlobal)
		if ok {
			old.resume(retainGlobal, r.now, s.total)
			s.total = &old
		}
		return ok
	case nodePrefix:
		name, exists := r.nodeNames[rest]
		return exists && resumeIn(r, s.nodes, name, retainGlobal, key, value)
	case vhostPrefix:
		_, exists := r.view.Vhost(rest)
		if !exists {
			r.forget(key)
		}
		return exists && resumeIn(r, s.vhosts, rest, retainGlobal, key, value)
	case queuePrefix:
		if len(rest) != 8 {
			return false
		}
		id := binary.BigEndian.Uint64([]byte(rest))
		_, exists := r.view.QueueByID(id) // IDs are never reused
		return exists && resumeIn(r, s.queues, id, retainBasic, key, value)
	case exchangePrefix:
		name, ok := parseExchangeKey(rest)
		x, exists := r.view.Exchange(name.vhost, name.name)
		if !exists {
			r.forget(key)
		}
		if ok = ok && exists && resumeIn(r, s.exchanges, name, retainBasic, key, value); ok {
			s.exchanges[name].exchange = x
		}
		return ok
	}
	return false
}

// forget notes in the week's file that an object was deleted while the node was down.
func (r *restorer) forget(key string) { (&record{archive: r.Archive, key: key}).forget() }

// decode decodes a saved series. If the week's open step ended while the node was down, it also summarizes that step. The
// minutes before a crash would otherwise be missing from the charts.
func (r *restorer) decode(key string, value []byte, keep retention) (series, bool) {
	s, ok := decodeSeries(value, keep)
	if ok && r.week.hasEnded(r.now) {
		r.week.add(key, &s, keep, r.s.totalGaps)
	}
	return s, ok
}

// resumeIn replaces the series under name in b with a saved one. Nodes are saved with the totals, so their series
// get no record.
func resumeIn[K comparable](r *restorer, b seriesMap[K], name K, keep retention, key string, value []byte) bool {
	old, ok := r.decode(key, value, keep)
	if !ok {
		return false
	}
	o := &objectSeries{series: old}
	changed := o.resume(keep, r.now, b.find(name))
	b[name] = o
	if key[:1] != nodePrefix {
		o.record = &record{archive: r.Archive, key: key, series: &o.series, stored: true, hasHistory: o.hasHistory()}
		if changed {
			o.record.markDirty()
		}
	}
	return true
}
