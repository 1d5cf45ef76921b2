package store

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/varint"
)

// Recovery without a checkpoint
//
// Everything is reached from the checkpoint, so Open fails without one. repairDir can continue:
// Options.rebuild makes recovery replay every segment and accept the index runs that it finds. Settle
// records in reclaimed segments are lost, so settled messages may reappear, but no live message is
// lost.

// readRoot reads the checkpoint or, in rebuild mode, reconstructs a missing or damaged one.
func (r *recovery) readRoot() (err error) {
	s := r.s
	r.root, err = s.readCheckpoint()
	if err == nil && r.root != nil {
		err = r.mustBeNewest()
	}
	if s.o.rebuild && (errors.Is(err, ErrCorrupt) || err == nil && r.root == nil) {
		r.scanned = true
		r.root, err = r.rootFromRuns()
	}
	if err != nil {
		return err
	}
	if r.root == nil {
		r.fresh = true
		r.root = &checkpoint{}
	}
	r.from = r.root.replay
	if s.o.rebuild {
		r.from = 0
	}
	s.unclean = !r.root.clean
	r.moved = r.root.moved
	k := s.compactor
	k.runs, k.replay, k.serial = r.root.runs, r.root.replay, r.root.serial
	for _, run := range k.runs {
		k.nextRun = max(k.nextRun, run.number+1)
	}
	return nil
}

// mustBeNewest rejects a stale checkpoint. A run is removed only after a newer checkpoint lists its
// replacements, so a missing run together with an unlisted one proves that a newer checkpoint existed.
func (r *recovery) mustBeNewest() error {
	files := r.s.files
	names, err := files.fs.List(files.dir)
	if err != nil {
		return err
	}
	slices.Sort(names)
	others := slices.ContainsFunc(names, r.unlistedRuns())
	missing := slices.ContainsFunc(r.root.runs, func(o *run) bool {
		_, first := slices.BinarySearch(names, o.name())
		_, second := slices.BinarySearch(names, o.copyName())
		return !first && !second
	})
	if !others || !missing {
		return nil
	}
	r.s.damage(Damage{File: inLog(checkpointNames[0]), What: "older than the rest of the log"})
	r.s.index.queues, r.s.index.dropped = newIndex().queues, newIndex().dropped
	return fmt.Errorf("%w: log/%s is older than the rest of the log: restore the directory from a backup, "+
		"or run amqpd check --repair", ErrCorrupt, checkpointNames[0])
}

// mustBeFresh rejects a used directory that has no checkpoint. The first checkpoint is written before
// any other data.
func (r *recovery) mustBeFresh(runs int) error {
	if !r.fresh || r.s.o.rebuild {
		return nil
	}
	used, err := r.used(runs)
	if used {
		return fmt.Errorf("%w: log/%s is missing: restore the directory from a backup, "+
			"or run amqpd check --repair", ErrCorrupt, checkpointNames[0])
	}
	return err
}

// used reports whether the directory has ever had a checkpoint. If an operator mistook the segments
// for text logs and deleted them all, the definitions are the only evidence.
func (r *recovery) used(runs int) (bool, error) {
	if len(r.logs) > 0 || runs > 0 {
		return true, nil
	}
	t := newDefinitionsTable(r.s.o.FS, r.s.o.Dir)
	if err := t.read(everything); errors.Is(err, disk.ErrUnreadable) {
		return false, err
	}
	return t.files[0].reach() > 0 || t.files[1].reach() > 0, nil // any intact run is proof
}

// rootFromRuns builds a checkpoint from the intact index runs. If two runs cover the same segments,
// the newer one wins, because the older one was merged into it. The other runs are set aside like
// damaged files.
func (r *recovery) rootFromRuns() (*checkpoint, error) {
	files := r.s.files
	names, err := files.fs.List(files.dir)
	if err != nil {
		return nil, err
	}
	for i := range names {
		names[i] = strings.TrimSuffix(names[i], copySuffix)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	slices.Reverse(names)
	root := &checkpoint{ends: map[uint32]uint32{}, replay: 1}
	for _, name := range names {
		if !strings.HasSuffix(name, runSuffix) {
			continue
		}
		found, err := r.scanRun(name, "")
		if destroyed(err) {
			found, err = r.scanRun(name, copySuffix)
		}
		if errors.Is(err, disk.ErrUnreadable) {
			return nil, err
		}
		if err == nil && coversAny(root.runs, found.first, found.last) {
			err = errors.New("a newer run covers the same segments")
		}
		if err != nil {
			r.s.damage(Damage{File: inLog(name), What: err.Error(), remedy: setAside})
			continue
		}
		root.runs = slices.Insert(root.runs, firstRunFrom(root.runs, found.first), found)
		root.replay = max(root.replay, found.last+1)
	}
	return root, nil
}

// coversAny reports whether one of the sorted runs covers a segment from first to last.
func coversAny(runs []*run, first, last uint32) bool {
	i := firstRunFrom(runs, first)
	return i < len(runs) && runs[i].first <= last
}

// scanRun reads a run that no checkpoint lists and adds its queues to the index. Every sequence number
// up to a queue's last entry counts as used. suffix chooses between the run and its copy.
func (r *recovery) scanRun(name, suffix string) (*run, error) {
	found := &run{}
	if _, err := fmt.Sscanf(name, "%08x"+runSuffix, &found.number); err != nil || name != found.name() {
		return nil, errors.New("not the name of an index run")
	}
	b, f, err := openBlocks(r.s.o.FS, r.s.files.path(name+suffix))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errReading, err)
	}
	defer f.Close()
	found.bytes = b.size
	if ok, err := b.next(); err != nil || !ok || b.typ != blockRun {
		return nil, orCorrupt(err)
	}
	d := varint.NewReader(b.payload)
	if found.first, found.last = d.Uint32(), d.Uint32(); !d.Done() || found.last < found.first {
		return nil, ErrCorrupt
	}
	next := map[uint64]uint64{}
	err = b.each(func(int64) error {
		found.entries += int(b.count)
		return readEntries(varint.NewReader(b.payload), int(b.count), func(e *Entry) { next[b.queue] = e.Seq + 1 })
	})
	if err != nil {
		return nil, err
	}
	x := r.s.index
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, seq := range next {
		if q := x.queue(id, unknownSegment); q != nil {
			q.next = max(q.next, seq)
		}
	}
	return found, nil
}

// indexed reports whether every entry enqueued in a segment is either in a run or settled.
func (r *recovery) indexed(segment uint32) bool {
	if !r.scanned {
		return segment < r.root.replay
	}
	return coversAny(r.root.runs, segment, segment)
}

// indexGaps indexes the segments that lie between existing runs.
func (r *recovery) indexGaps() error {
	k := r.s.compactor
	known := slices.Clone(k.runs)
	gs := k.sealed()
	for len(gs) > 0 {
		n := 1
		for n < min(len(gs), indexAtOnce) && !coversAny(known, gs[0].id, gs[n].id) {
			n++
		}
		if err := k.withSpace(func() error { return k.indexSegments(gs[:n]) }); err != nil {
			return err
		}
		gs = gs[n:]
	}
	slices.SortFunc(k.runs, func(a, b *run) int { return cmp.Compare(a.first, b.first) })
	return nil
}

// restHoldsNothing reports whether the segment has no more records after sc's offset. It is used when
// the next segment, whose header gave the end, no longer exists. It does not move sc.
func (r *recovery) restHoldsNothing(sc *scanner) (bool, error) {
	at := sc.off
	err := sc.resync()
	nothing := sc.off >= sc.end
	sc.off = at
	return nothing, err
}
