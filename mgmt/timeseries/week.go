package timeseries

import (
	"encoding/json"
	"errors"
	"slices"

	"amqpd/internal/plumbing/kv"
)

const (
	weekStep = 300       // seconds that one summary covers
	weekAge  = 8 * 86400 // seconds for which summaries are kept
	// weekBytes limits the chunks in the file, so that the file stays below 512 MiB. Above the limit, the oldest steps are
	// deleted before they are eight days old.
	weekBytes = 320 << 20
	// weekBacklog limits the bytes that wait in memory while the file cannot be written.
	weekBacklog = 4 << 20
	// expireSteps limits the steps that one save deletes, which matters after a long downtime.
	expireSteps = 256
	// clockPatience is how many seconds recording waits for a clock that is behind the file; see rewind.
	clockPatience = 3600
)

// week is the coarsest span of the saved series. It is kept only on disk, so it costs no memory for each object: when a
// step has ended, the samples in memory are summarized and appended to the file.
//
// It has its own file, beside the archive's.
// Sampler.sampling guards the fields. Readers use only db and node, which never change.
type week struct {
	db   *kv.DB
	node string

	header   weekHeader         // includes the unsaved chunks
	open     [weekShards][]byte // the chunks of the step after header.Until
	unsaved  []kv.Pair
	saved    int64 // header.Until as of the last save
	dirty    bool  // the header or the open step has changed since the last save
	outdated bool  // the file must be cleared
	// behindSince is the Unix time since which the clock has been over clockPatience behind header.Until, or 0.
	behindSince int64
}

// readHeader returns the header in the file, and false if the file has nothing that this node can use.
func (w *week) readHeader() (h weekHeader, ok bool, err error) {
	err = w.db.Ascend([]byte(headerKey), func(_, value []byte) bool {
		ok = json.Unmarshal(value, &h) == nil
		return false
	})
	return h, ok && h.Layout == weekLayout && h.Node == w.node, err
}

// openWeek continues the file in db at Unix time now. It returns nil if db is nil.
func (s *Sampler) openWeek(db *kv.DB, node string, now int64) *week {
	if db == nil {
		return nil
	}
	w := &week{db: db, node: node}
	h, ok, err := w.readHeader()
	switch {
	case err != nil && !errors.Is(err, kv.ErrDamaged):
		// The file may be readable later, so it is not cleared. Its steps then count as the eight days before now.
		w.begin(now)
		w.outdated = false
		w.header.Since -= weekAge
	case !ok:
		w.begin(now)
	default:
		if h.Until > now+clockSlack {
			s.log.Warn("pausing the chart history of the last days, which is dated in the future; check the clock", "seconds_ahead", h.Until-now)
		}
		w.header, w.saved = h, h.Until
		w.loadOpen()
	}
	return w
}

// loadOpen reads the chunks of the open step, which have the deletions that forget noted before the node stopped.
func (w *week) loadOpen() {
	for shard := range byte(weekShards) {
		wanted := chunkKey(shard, w.header.Until+weekStep)
		_ = w.db.Ascend(wanted, func(key, chunk []byte) bool { // the database logs an error
			if slices.Equal(key, wanted) {
				w.open[shard] = slices.Clone(chunk)
			}
			return false
		})
	}
}

// close closes the database. w may be nil.
func (w *week) close() {
	if w != nil {
		w.db.Close()
	}
}

// begin discards everything, and starts with the step of the sample at Unix time now.
func (w *week) begin(now int64) {
	start := (now - 1) / weekStep * weekStep
	w.header = weekHeader{Layout: weekLayout, Node: w.node, Since: start, Until: start}
	w.saved = start
	w.open, w.unsaved, w.dirty, w.outdated = [weekShards][]byte{}, nil, true, true
}

// rewind gives up the steps after Unix time now if the clock has been far behind them for clockPatience, and reports whether
// it did. No step ends while the clock is behind the file. If the clock is wrong, it is usually corrected soon, and nothing is
// lost. If it stays behind, the file was written with a wrong clock, and waiting could take years.
func (w *week) rewind(now int64) bool {
	h := &w.header
	if h.Until <= now+clockPatience {
		w.behindSince = 0
		return false
	}
	if w.behindSince == 0 || now < w.behindSince {
		w.behindSince = now
	}
	if now-w.behindSince < clockPatience {
		return false
	}
	h.Until = (now - 1) / weekStep * weekStep
	h.Since = min(h.Since, h.Until)
	h.Gaps = slices.DeleteFunc(slices.Clone(h.Gaps), func(g gap) bool { return g.From >= h.Until })
	if last := len(h.Gaps) - 1; last >= 0 {
		h.Gaps[last].To = min(h.Gaps[last].To, h.Until+1)
	}
	w.unsaved = slices.DeleteFunc(w.unsaved, func(p kv.Pair) bool {
		end, _ := parseChunkKey(p.Key[0], p.Key)
		return end > h.Until
	})
	w.saved, w.dirty, w.behindSince = min(w.saved, h.Until), true, 0
	return true
}

// hasEnded reports whether the open step ended before Unix time now. w may be nil.
func (w *week) hasEnded(now int64) bool { return w != nil && now > w.header.Until+weekStep }

// add summarizes the open step of the series that the archive saves under key.
func (w *week) add(key string, s *series, keep retention, missing gaps) {
	var buffer [16]summary
	list := s.summarize(buffer[:0], keep, w.header.Until+weekStep, missing)
	if len(list) == 0 {
		return
	}
	name := weekName(key)
	shard := shardOf(name)
	w.open[shard] = appendSummaries(w.open[shard], name, list)
}

// forget notes that an object was deleted, so that a new one of the same name starts without history. r may be nil.
func (r *record) forget() {
	if r == nil || r.archive.week == nil {
		return
	}
	w, name := r.archive.week, weekName(r.key)
	shard := shardOf(name)
	w.open[shard] = appendObject(w.open[shard], name, nil)
	w.dirty = true
}

// advance closes the open step, and opens that of the sample at Unix time now.
func (w *week) advance(now int64) {
	h, backlog := &w.header, 0
	for _, p := range w.unsaved {
		backlog += len(p.Value)
	}
	recorded := h.Until
	if backlog < weekBacklog {
		recorded += weekStep
		for shard, chunk := range w.open {
			if chunk != nil {
				w.unsaved = append(w.unsaved, kv.Pair{Key: chunkKey(byte(shard), recorded), Value: chunk})
			}
		}
	}
	h.Until = (now - 1) / weekStep * weekStep
	if recorded < h.Until {
		h.Gaps = h.Gaps.with(gap{recorded, h.Until + 1})
	}
	w.open, w.dirty = [weekShards][]byte{}, true
}

// closeStep summarizes the open step if it ended before Unix time now. That must happen before the sample for now is taken,
// which may expire the step's samples. The caller holds Sampler.sampling.
func (a *Archive) closeStep(now int64) {
	if a == nil || !a.week.hasEnded(now) {
		return
	}
	s, w := a.s, a.week
	missing := s.totalGaps.within(w.header.Until, now)
	w.add(totalKey, s.total, retainGlobal, missing)
	for _, n := range s.all.Nodes() {
		if sampled := s.nodes.find(n.Name); sampled != nil {
			w.add(nodePrefix+n.ID, sampled, retainGlobal, missing)
		}
	}
	s.vhosts.addTo(w, retainGlobal, missing)
	s.queues.addTo(w, s.basic, missing)
	s.exchanges.addTo(w, s.basic, missing)
	w.advance(now)
	a.saveSoon()
}

// addTo summarizes the series that are saved.
func (b seriesMap[K]) addTo(w *week, keep retention, missing gaps) {
	for _, o := range b {
		if o.record != nil && o.hasHistory() {
			w.add(o.record.key, &o.series, keep, missing)
		}
	}
}

// saveWeek writes the steps that have ended, and deletes the oldest ones. After a failure, which the database logs, the
// next save tries again.
func (a *Archive) saveWeek() {
	w := a.week
	if w == nil {
		return
	}
	a.s.sampling.Lock()
	if w.rewind(a.sampled) {
		a.s.log.Warn("deleting the chart history that is dated in the future, because the clock has stayed behind it for an hour")
	}
	h, saved, chunks, dirty, outdated := w.header, w.saved, slices.Clone(w.unsaved), w.dirty, w.outdated
	written := len(chunks)
	for shard, chunk := range w.open { // only deletions so far, of which readers must learn before the step ends
		if chunk != nil {
			chunks = append(chunks, kv.Pair{Key: chunkKey(byte(shard), h.Until+weekStep), Value: slices.Clone(chunk)})
		}
	}
	w.dirty, w.outdated = false, false
	a.s.sampling.Unlock()

	var err error
	if outdated {
		err = w.db.Clear()
		outdated = err != nil
	}
	if dirty && err == nil {
		chunks = slices.Concat(w.deleteAfter(saved), chunks, w.expire(&h))
		if w.db.Size() == 0 { // a read may have found the file damaged, and set it aside
			h.Since = max(h.Since, saved)
		}
		text, _ := json.Marshal(h) // cannot fail for numbers and a string
		err = w.db.Write(append(chunks, kv.Pair{Key: []byte(headerKey), Value: text}))
	}

	a.s.sampling.Lock()
	defer a.s.sampling.Unlock()
	switch {
	case w.outdated: // the sampler was reset in the meantime
	case errors.Is(err, kv.ErrDamaged):
		w.begin(a.sampled)
	case err != nil:
		w.dirty, w.outdated = w.dirty || dirty, outdated
	case dirty:
		w.header.Since, w.saved, w.unsaved = h.Since, h.Until, slices.Clone(w.unsaved[written:])
	}
}

// deleteAfter returns the deletions of the steps that end after Unix time at. Those are the open step, which is
// written again, and the steps that rewind has given up.
func (w *week) deleteAfter(at int64) (deletions []kv.Pair) {
	for shard := range byte(weekShards) {
		// The database logs an error, which the write that follows meets too.
		_ = w.db.Ascend(chunkKey(shard, at+weekStep), func(key, _ []byte) bool {
			_, ok := parseChunkKey(shard, key)
			if ok {
				deletions = append(deletions, kv.Pair{Key: slices.Clone(key)})
			}
			return ok
		})
	}
	return deletions
}

// expire advances h.Since, and returns the deletions of the steps before it.
func (w *week) expire(h *weekHeader) (deletions []kv.Pair) {
	oldest := h.Until - weekAge
	if w.db.Size() > weekBytes {
		oldest = max(oldest, min(h.Since+4*weekStep, h.Until-weekStep)) // more steps than arrive, so that the file shrinks
	}
	h.Since = max(h.Since, oldest)
	for shard := range byte(weekShards) {
		count := 0
		// After an error, which the database logs, a later save finds the same chunks.
		_ = w.db.Ascend([]byte{shard}, func(key, _ []byte) bool {
			end, ok := parseChunkKey(shard, key)
			if !ok || end > h.Since {
				return false
			}
			deletions = append(deletions, kv.Pair{Key: slices.Clone(key)})
			count++
			return count < expireSteps
		})
	}
	return deletions
}
