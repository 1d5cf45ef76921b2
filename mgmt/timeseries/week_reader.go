package timeseries

import (
	"maps"
	"slices"
)

// past is what the week's file has about the sum of the objects of one reader. The objects are added up while they are read,
// so its size does not depend on their number.
type past struct {
	now          int64                      // Unix milliseconds
	since, until int64                      // the Unix times that the file covers
	steps        map[Metric]map[int64]*step // by the Unix time of their end
	last         map[Metric]int64           // the newest value of each gauge; nil for several objects
}

// step is what one metric of all objects did during one step.
type step struct {
	change int64
	peaks  minutes // the highest of the objects' peaks
}

// pastObject is the state of one object while the file is read from its newest step to its oldest.
type pastObject struct {
	gauges  map[Metric]int64 // the values before the oldest step so far
	deleted bool             // older steps belong to an earlier object of the same name
}

// add adds an object's summary, which is older than the object's other summaries so far.
func (p *past) add(o *pastObject, s summary) {
	if s.metric >= numMetrics {
		return
	}
	if s.metric.gauge() {
		if next, ok := o.gauges[s.metric]; ok {
			s.after = next // differs if the gauge changed in a step that was not recorded
		} else if p.last != nil {
			p.last[s.metric] = s.after
		}
		o.gauges[s.metric] = s.before
	}
	if p.steps[s.metric] == nil {
		p.steps[s.metric] = map[int64]*step{}
	}
	sum := p.steps[s.metric][s.end]
	if sum == nil {
		sum = &step{peaks: noMinutes}
		p.steps[s.metric][s.end] = sum
	}
	sum.change += s.after - s.before
	for slot, value := range s.peaks {
		s.metric.raise(sum.peaks[:], slot, value)
	}
}

// withPast returns r with the summaries of the objects that the archive saves under the keys, if its windows need them.
// Without keys, r only learns where its samples begin. The caller holds no lock, because this reads from disk.
func (r Reader) withPast(keys func() []string) Reader {
	if !r.Past {
		return r
	}
	now := r.sampler.clock() // r.Now stands still while the object's node is down, but samples still expire
	from, needsFile := r.oldestCoarse(now)
	if !needsFile && !r.WithPeaks {
		return r
	}
	r.past = &past{now: now}
	if w := r.sampler.week.Load(); w != nil && needsFile {
		r.gaps = slices.Concat(r.gaps, w.read(r.past, keys(), from))
	}
	began := r.sampler.firstSample()
	inMemory := max(r.past.now/1000-r.keep.age()-r.keep[len(r.keep)-1].step, began)
	inFile := r.past.since
	if began < inFile+weekStep { // the file's first step may have begun before the node
		inFile = max(inFile, began)
	}
	r.gaps = append(slices.Clip(r.gaps), gap{To: min(inFile, inMemory)}, gap{r.past.until, inMemory})
	return r
}

// firstSample returns the Unix time since which the node has taken samples, or 0 if that is unknown.
func (s *Sampler) firstSample() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.began
}

// oldestCoarse returns the earliest time that a window needs from the week's file, and false if no window needs the file.
func (w *Windows) oldestCoarse(now int64) (from int64, needed bool) {
	from = now / 1000
	for _, one := range []*Window{w.Lengths, w.Messages, w.Data, w.Node} {
		if one != nil && (one.step > Interval || one.isOlderThan(retainBasic.age(), now)) {
			from, needed = min(from, one.first()-one.step), true
		}
	}
	return from, needed
}

// read fills p with the steps that end after Unix time from, and returns the gaps between them. If the file cannot be read,
// which the database logs, p stays empty.
func (w *week) read(p *past, keys []string, from int64) gaps {
	if len(keys) == 0 {
		return nil
	}
	h, ok, err := w.readHeader()
	if !ok || err != nil {
		return nil
	}
	var wanted [weekShards]map[string]*pastObject
	for _, key := range keys {
		name := weekName(key)
		shard := shardOf(name)
		if wanted[shard] == nil {
			wanted[shard] = map[string]*pastObject{}
		}
		wanted[shard][name] = &pastObject{gauges: map[Metric]int64{}}
	}
	sum := past{now: p.now, since: h.Since, until: h.Until, steps: map[Metric]map[int64]*step{}}
	if len(keys) == 1 {
		sum.last = map[Metric]int64{}
	}
	for shard, byName := range wanted {
		if byName != nil && w.readShard(&sum, byte(shard), byName, max(from, h.Since)) != nil {
			return nil
		}
	}
	*p = sum
	return h.Gaps
}

// readSpan is the number of seconds whose steps are read in one call of the database. The pages that a call reads count as
// resident memory until it returns.
const readSpan = 6 * 3600

// readShard adds the steps that end after from to p. It reads the newest first, so that it learns of an object's deletion
// before it has added the steps of the deleted object.
func (w *week) readShard(p *past, shard byte, byName map[string]*pastObject, from int64) error {
	for until := p.until + weekStep; until > from; until -= readSpan { // the open step has the latest deletions
		if err := w.readChunks(p, shard, byName, max(from, until-readSpan), until); err != nil {
			return err
		}
	}
	return nil
}

// readChunks adds the summaries of the steps that end after from, and not after until.
func (w *week) readChunks(p *past, shard byte, byName map[string]*pastObject, from, until int64) error {
	return w.db.Descend(chunkKey(shard, until+weekStep), func(key, chunk []byte) bool {
		end, ok := parseChunkKey(shard, key)
		if !ok || end <= from {
			return false
		}
		var deleted []*pastObject // summaries that follow a deletion in the same chunk are those of the new object
		for len(chunk) > 0 {
			var name, summaries, others []byte
			name, summaries, others, chunk = cutObject(chunk)
			switch object := byName[string(name)]; {
			case object == nil || object.deleted:
			case len(summaries) == 0:
				deleted = append(deleted, object)
			case end <= p.until:
				decodeSummaries(summaries, others, end, func(s summary) { p.add(object, s) })
			}
		}
		for _, object := range deleted {
			object.deleted = true
		}
		return true
	})
}

// has reports whether f changed in the steps that were read. p may be nil.
func (p *past) has(f Metric) bool { return p != nil && p.steps[f] != nil }

// extend replaces the samples of f, which come from memory, where the week's file knows better, and adds the peaks. The caller
// holds the sampler's lock.
func (r *Reader) extend(f Metric, p *samples) {
	row, s := &metricTable[f], r.series
	if s == nil {
		s = &series{}
	}
	if r.past.until != 0 && (p.step >= weekStep || p.isOlderThan(retainBasic.age(), r.past.now)) {
		if row.per == 0 {
			r.replace(s, f, &p.Window, p.values)
		} else {
			r.replace(s, row.sum[0], &p.Window, p.values)
			r.replace(s, row.per, &p.Window, p.divisor)
		}
	}
	if row.per == 0 && (p.step > Interval || r.WithPeaks) {
		p.peaks, p.counter = r.peaks(s, f, p), !f.gauge()
	}
}

// replace sets the values of f in w from the week's file, and those that are newer than the file from the finest samples.
func (r *Reader) replace(s *series, f Metric, w *Window, values []int64) {
	p, sum := r.past, metricTable[f].sum
	from, to := w.indexAfter(p.since-1), w.indexAfter(p.until)
	if to < w.n {
		copy(values[to:], s.values(r.keep, sum, &Window{last: w.last, step: w.step, n: w.n - to}, r.past.now))
	}
	// A summary says how far a value was from the object's last one in the file, which the samples in memory still have.
	last := s.values(r.keep, sum, &Window{last: p.until, step: Interval, n: 1}, r.past.now)[0]
	if saved, ok := p.last[f]; ok { // also right if those samples were lost
		last = saved
	}
	ends := slices.Sorted(maps.Keys(p.steps[f]))
	for i, next := to-1, len(ends)-1; i >= from; i-- {
		for ; next >= 0 && ends[next] > w.timeOf(i); next-- {
			last -= p.steps[f][ends[next]].change
		}
		values[i] = last
	}
	if f.gauge() {
		for i := range values {
			values[i] = max(values[i], 0)
		}
		return
	}
	// A counter that was idle for long has restarted at 0 in memory. Its samples must still rise, and not be negative.
	for i := w.n - 2; i >= 0; i-- {
		values[i] = min(values[i], values[i+1])
	}
	lowest := min(values[0], 0)
	for i := range values {
		values[i] -= lowest
	}
}

// peaks returns the peak of f in the step before each sample. The file has the peak of each minute, so a period of whole
// minutes has the same peak however old it is.
func (r *Reader) peaks(s *series, f Metric, p *samples) []int64 {
	peaks := slices.Repeat([]int64{noPeak}, p.n)
	note := func(one peak) {
		i := p.indexAfter(one.at - 1)
		if i < p.n && one.at > p.first()-p.step {
			f.raise(peaks, i, one.value)
		}
	}
	fine, _ := NewWindow(r.keep[0].age, Interval, r.past.now)
	if p.step >= peakSlot && r.past.until != 0 {
		r.savedPeaks(s, f, &p.Window, note)
		fine.n = int(min(max(fine.last-r.past.until, 0)/Interval+1, int64(fine.n)))
	}
	s.peaksOf(r.keep, f, fine, r.past.now, r.gaps, note)
	return peaks
}

// savedPeaks calls note with the peak of each minute that the file has around w. For a sum of virtual hosts, the file has only
// the peaks of each one, and the sum at the end of each step.
func (r *Reader) savedPeaks(s *series, f Metric, w *Window, note func(peak)) {
	from := max(w.first()-min(w.step, weekAge), r.past.since) / weekStep * weekStep
	ends := &Window{last: min(r.past.until, stepOf(w.last, weekStep)*weekStep), step: weekStep}
	ends.n = int(max(ends.last-from, 0) / weekStep)
	values := make([]int64, ends.n)
	if f.gauge() && ends.n > 0 {
		r.replace(s, f, ends, values)
	}
	missing := r.gaps.within(from, ends.last)
	for i, last := range values {
		peaks := minutes{last, last, last, last, last} // a step without a summary had no change
		if changed := r.past.steps[f][ends.timeOf(i)]; changed != nil {
			peaks = changed.peaks
		}
		if f.gauge() && !missing.cover(ends.timeOf(i)) {
			f.raise(peaks[:], peakSlots-1, last)
		}
		for slot, value := range peaks {
			end := ends.timeOf(i) - weekStep + int64(slot+1)*peakSlot
			if !missing.cover(end-peakSlot+Interval) || !missing.cover(end) {
				note(peak{end, value})
			}
		}
	}
}
