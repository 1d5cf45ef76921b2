package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sort"

	"amqpd/internal/plumbing/disk"
)

// replaySegment applies the records of one segment to the index and finds the segment's end.
func (r *recovery) replaySegment(f *logFile, last bool) error {
	r.s.stats.segments++
	file, err := openWhole(r.s.o.FS, r.s.files.path(segmentName(f.segment)))
	if err != nil {
		return err
	}
	defer file.Close()
	end, known := r.knownEnd(f)
	sc := r.s.scan(file, f.segment, end)
	for {
		rec, err := sc.next()
		switch {
		case err == nil:
			r.take(f, rec)
			continue
		case errors.Is(err, errReading):
			return err
		case sc.off == sc.end:
			f.end = sc.off
			if !known {
				r.checkLength(f)
			}
			return nil
		}
		if !last && !known {
			if over, err := r.restHoldsNothing(sc); err != nil || over {
				f.end = sc.off
				return err
			}
		}
		if last && !known {
			torn, err := r.torn(file, f, sc.off)
			if err != nil {
				return err
			}
			if torn {
				f.end = sc.off
				r.checkLength(f)
				return nil
			}
		}
		r.applyGroup()
		if err := r.s.skipDamage(sc); err != nil {
			return err
		}
	}
}

// checkLength reports damage if the last segment's file is shorter than its allocated size. The size
// is synced with the first records.
func (r *recovery) checkLength(f *logFile) {
	if f.length < int64(f.size) && r.synced > f.base {
		r.s.damage(Damage{File: inLog(segmentName(f.segment)), From: f.length, To: int64(f.size),
			What: "the end of the file is missing"})
	}
}

// checkIndexed reports damage if the file of an already indexed segment is truncated.
func (r *recovery) checkIndexed(f *logFile) {
	if _, known := r.knownEnd(f); known && f.length < int64(f.end) {
		r.s.damage(Damage{File: inLog(segmentName(f.segment)), From: f.length, To: int64(f.end),
			What: "the end of the file is missing, along with its messages", remedy: blankOut})
	}
}

// knownEnd returns the end of f's records if the next segment's header or the root records it.
// Otherwise it returns the end of the file.
func (r *recovery) knownEnd(f *logFile) (end uint32, known bool) {
	later := sort.Search(len(r.logs), func(i int) bool { return r.logs[i].segment > f.segment })
	for _, next := range r.logs[later:] {
		if next.previous == f.segment && !next.bad {
			return next.prevEnd, true
		}
	}
	if end, known := r.root.ends[f.segment]; known {
		return end, true
	}
	return uint32(min(f.length, int64(f.size))), false
}

// torn reports whether the invalid data at off in the last segment is a torn write, one that was in
// progress at the crash and never synced. If a later mark says that it was synced, it is damage
// instead.
func (r *recovery) torn(file disk.File, f *logFile, off uint32) (bool, error) {
	sc := r.s.scan(file, f.segment, uint32(min(f.length, int64(f.size))))
	sc.off = off
	_, synced, err := sc.marksLater()
	return f.base+LSN(off) >= synced || r.s.o.off(guardMark), err
}

// take applies a record to the index, or buffers it until the end of its group.
func (r *recovery) take(f *logFile, rec record) {
	r.s.stats.records++
	if rec.more && r.group == (groupStart{}) && !r.s.o.off(guardGroup) {
		r.group = groupStart{f.segment, rec.off}
	}
	if r.group == (groupStart{}) {
		r.apply(pendingRecord{rec, f.segment, f.base})
		return
	}
	if rec.kind != kindMessage {
		rec.payload = slices.Clone(rec.payload)
	} else {
		rec.payload = nil
	}
	r.pending = append(r.pending, pendingRecord{rec, f.segment, f.base})
	if !rec.more {
		r.applyGroup()
	}
}

// pendingRecord is a buffered record and its segment.
type pendingRecord struct {
	record
	segment uint32
	base    LSN
}

// applyGroup applies the buffered records of a group. It is called when the group is complete, and
// also after damage, where keeping as much data as possible matters more than atomicity.
func (r *recovery) applyGroup() {
	for _, p := range r.pending {
		r.apply(p)
	}
	r.pending, r.group = nil, groupStart{}
}

func (r *recovery) apply(p pendingRecord) {
	if p.kind == kindMark {
		if lsn, err := parseMark(p.payload); err == nil {
			r.synced = max(r.synced, lsn)
		}
	}
	lsn := p.base + LSN(p.off) + LSN(p.size())
	if err := r.s.index.apply(p.record, p.segment, lsn); err != nil {
		from := int64(p.off)
		r.s.damage(Damage{File: inLog(segmentName(p.segment)), From: from, To: from + int64(p.size()),
			What: fmt.Sprintf("%v: %v", p.kind, err), remedy: blankOut})
	}
}

// dropTail truncates the log at the start of an unfinished group. Later files hold only records of
// that group.
func (r *recovery) dropTail() {
	for i, f := range r.logs {
		r.highest = max(r.highest, f.segment)
		if f.segment == r.group.segment {
			f.end = r.group.off
			for _, later := range r.logs[i+1:] {
				r.cutOff = append(r.cutOff, segmentName(later.segment))
				r.highest = max(r.highest, later.segment)
			}
			r.logs = r.logs[:i+1]
		}
	}
	r.pending, r.group = nil, groupStart{}
}

// startLog registers the recovered segments and starts a new segment after them.
func (r *recovery) startLog() error {
	s := r.s
	next := segmentHeader{segment: 1, size: uint32(s.o.SegmentSize), base: max(r.root.base, r.folded)}
	for _, f := range r.logs {
		g := newSegment(f.segmentHeader)
		g.indexed, g.sorted, g.trimmed = r.indexed(f.segment), f.sorted, f.sorted
		g.end.Store(f.end)
		g.sealed.Store(true)
		s.segments.set(g.id, g)
		next.previous, next.prevEnd = f.segment, f.end
		next.base = max(next.base, f.base+LSN(f.end))
	}
	next.segment = max(next.segment, r.highest+1, r.root.replay)
	if len(r.logs) > 0 && s.files.free() < uint64(next.size) {
		s.files.punchRest(r.logs[len(r.logs)-1])
		s.segments.get(next.previous).trimmed = true
	}
	size, err := s.files.claim(next.segment, next.size)
	if err != nil {
		return fmt.Errorf("creating log segment %d: %w", next.segment, err)
	}
	next.size = size
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	s.log.startSegment(next)
	s.began, s.log.takenEnd = next.base, next.base
	s.committer.written.Store(uint64(next.base))
	s.committer.synced.Store(uint64(next.base))
	s.committer.durable.Store(uint64(next.base))
	return nil
}

// indexReplayed writes the entries of the replayed segments to runs.
func (r *recovery) indexReplayed() error {
	k := r.s.compactor
	if r.scanned {
		if err := r.indexGaps(); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(k.sealed(), indexAtOnce) {
		if err := k.withSpace(func() error { return k.indexSegments(some) }); err != nil {
			return err
		}
	}
	k.replay = r.s.log.seg.id
	return nil
}

// count reads every run, to locate each queue's entries and count the references that they hold.
func (r *recovery) count() error {
	r.s.restoreMoves(r.moved)
	progress := NewProgress(r.s.logger, "index")
	done, total := 0, r.s.compactor.entries()
	for i := 0; i < len(r.s.compactor.runs); i++ {
		run := r.s.compactor.runs[i]
		progress.Tell(Count{"entries", done, total})
		err := r.s.countRun(run)
		if destroyed(err) {
			r.s.damage(Damage{File: inLog(run.name()), remedy: setAside,
				What: fmt.Sprintf("%v; rebuilding it from the remaining segments, without the up to %d messages that were compacted",
					err, r.keepCarried(run))})
			if err = r.rebuild(i); err == nil {
				i-- // count the replacement run
				continue
			}
		}
		if err != nil {
			return err
		}
		done += run.entries
	}
	r.s.settleMoves()
	r.s.noteQueues()
	return nil
}

// entries returns the number of entries in all runs, including settled ones.
func (k *compactor) entries() (n int) {
	for _, r := range k.runs {
		n += r.entries
	}
	return n
}

// keepCarried keeps the files with the messages whose entries are lost with a run, and returns the number of those
// messages, of which some may have been settled.
func (r *recovery) keepCarried(lost *run) (n int) {
	r.s.segments.eachIn(lost.first, lost.last, func(_ uint32, g *segment) bool {
		if g.gone.Load() {
			for _, host := range g.moved.Load().hostCounts() {
				r.s.keepSegment(host.segment)
				n += int(host.messages)
			}
		}
		return true
	})
	r.s.stats.missing += n
	return n
}

// rebuild replaces run i, of which both files are damaged, with a run built from its remaining segments. The entries and
// notes of the segments that no longer exist are lost.
func (r *recovery) rebuild(i int) error {
	k := r.s.compactor
	bad := k.runs[i]
	var gs []*segment
	r.s.segments.eachIn(bad.first, bad.last, func(_ uint32, g *segment) bool {
		if !g.gone.Load() {
			gs = append(gs, g)
		}
		return true
	})
	behind := slices.Clone(k.runs[i+1:])
	k.runs = k.runs[:i]
	if err := k.withSpace(func() error { return k.indexSegments(gs) }); err != nil {
		return err
	}
	k.runs = append(k.runs, behind...)
	bad.damaged = true
	k.garbage = append(k.garbage, bad)
	return nil
}

// finish writes the checkpoint from which the next start will recover, and reclaims the dead segments.
func (r *recovery) finish() error {
	k := r.s.compactor
	c := &checkpoint{replay: k.replay, base: r.s.log.seg.base}
	names, err := r.s.o.FS.List(r.s.o.Dir)
	if err != nil {
		return err
	}
	r.s.recovered.doubtful = r.s.damageCount() > 0 || slices.Contains(names, repairedName)
	onDamage := r.s.o.OnDamage
	repaired := onDamage.Key != "" && slices.Contains(names, repairedName)
	if repaired || onDamage.Key != "" && (r.s.damageCount() > 0 || r.returned) {
		r.s.definitions.recovered(c.base, []Change{onDamage}) // folded before the checkpoint is written
	}
	if err := k.withSpace(func() error { return k.writeRoot(c) }); err != nil {
		return err
	}
	if repaired {
		if err := r.s.o.FS.Remove(filepath.Join(r.s.o.Dir, repairedName)); err != nil {
			return err
		}
	}
	if err := errors.Join(k.removeRuns(), k.reclaim(), k.copyRuns()); err != nil {
		return err
	}
	k.started = true
	return nil
}
