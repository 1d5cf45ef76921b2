package mgmt

import (
	"encoding/binary"
	"encoding/json"

	"amqpd/cluster/meta"
	"amqpd/kv"
)

// clockSlack is how many seconds the saved samples may lie ahead of the clock. Beyond that one of
// the two is wrong, and charts would stand still until the clock has caught up.
const clockSlack = 60

// restore continues the series that db has, and returns the archive, which is not running yet. node is
// this node's ID. The sampler has taken no sample yet.
func (s *sampler) restore(db *kv.DB, node string) *archive {
	s.sampling.Lock()
	defer s.sampling.Unlock()
	now := s.nextSample()
	a := &archive{s: s, db: db, node: node, sampled: now - tick, saved: now, wake: make(chan struct{}, 1), stopping: make(chan struct{}), ended: make(chan struct{})}
	s.archive = a

	var h archiveHeader
	err := db.Ascend([]byte(headerKey), func(_, value []byte) bool {
		_ = json.Unmarshal(value, &h) // then h.Layout is wrong
		return false
	})
	switch {
	case err != nil || h.Layout != archiveLayout() || h.Node != node:
		a.outdated = true
		return a
	case h.Totals > now+clockSlack:
		s.log.Warn("the saved history of rates is from the future and is dropped; is the clock right?", "seconds_ahead", h.Totals-now)
		a.outdated = true
		return a
	}
	r := restorer{archive: a, view: s.all.Definitions(), now: now, nodeNames: map[string]string{}}
	for _, n := range s.all.Nodes() {
		r.nodeNames[n.ID] = n.Name
	}
	s.mu.Lock()
	defer s.mu.Unlock()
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

// restorer hands saved series to the objects that still exist.
type restorer struct {
	*archive
	view      *meta.View
	nodeNames map[string]string // by ID; a node may have another name after a restart
	now       int64             // unix second of the first sample
}

// resume continues one series, and reports whether its object exists.
func (r *restorer) resume(key string, value []byte) bool {
	s, rest := r.s, key[1:]
	switch key[:1] {
	case totalKey:
		old, ok := decodeSeries(value, retainGlobal)
		if ok {
			old.resume(retainGlobal, r.now, s.total)
			s.total = &old
		}
		return ok
	case nodePrefix:
		name, there := r.nodeNames[rest]
		return there && resumeIn(r, s.nodes, name, retainGlobal, "", value)
	case vhostPrefix:
		_, there := r.view.Vhost(rest)
		return there && resumeIn(r, s.vhosts, rest, retainGlobal, key, value)
	case queuePrefix:
		if len(rest) != 8 {
			return false
		}
		id := binary.BigEndian.Uint64([]byte(rest))
		_, there := r.view.QueueByID(id) // an ID is never given again
		return there && resumeIn(r, s.queues, id, retainBasic, key, value)
	case exchangePrefix:
		name, ok := parseExchangeKey(rest)
		x, there := r.view.Exchange(name.vhost, name.name)
		if ok = ok && there && resumeIn(r, s.exchanges, name, retainBasic, key, value); ok {
			s.exchanges[name].exchange = x
		}
		return ok
	}
	return false
}

// resumeIn puts a saved series in the place of what a book has under name. It gets a record unless key is "".
func resumeIn[K comparable](r *restorer, b book[K], name K, keep retention, key string, value []byte) bool {
	old, ok := decodeSeries(value, keep)
	if !ok {
		return false
	}
	o := &sampled{series: old}
	changed := o.resume(keep, r.now, b.find(name))
	if b[name] = o; key != "" {
		o.record = &record{archive: r.archive, key: key, series: &o.series, stored: true, hasPast: o.hasPast()}
		if changed {
			o.record.touch()
		}
	}
	return true
}
