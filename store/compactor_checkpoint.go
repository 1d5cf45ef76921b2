package store

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"amqpd/internal/plumbing/disk"
)

// This file decides when the compactor writes a checkpoint and what the checkpoint contains.

// sealed returns the segments that are ready for indexing: sealed, synced and not yet indexed. Synced
// records have already been applied to the index. The caller holds mu.
func (k *compactor) sealed() []*segment {
	var gs []*segment
	synced := k.synced()
	k.s.segments.each(func(_ uint32, g *segment) bool {
		if g.sealed.Load() && !g.indexed && g.base+LSN(g.end.Load()) <= synced {
			gs = append(gs, g)
		}
		return true
	})
	return gs
}

// checkpointDue reports whether it is time for a checkpoint, because enough segments are sealed, space
// is tight, the log is quiet, the last one failed, or runs wait to be merged. The caller holds mu.
func (k *compactor) checkpointDue() bool {
	n := len(k.sealed())
	wanted := n >= indexAfter || (n > 0 && (k.s.Tight() || k.quiet)) || k.rooted < k.replay || k.mergesLeft
	if !wanted {
		return false
	}
	if wait := k.pause - time.Since(k.last); wait > 0 {
		k.wakeAfter(wait)
		return false
	}
	return true
}

// checkpoint indexes the sealed segments and writes a new root. It does so even if a run cannot be
// read for merging, since otherwise no segment could ever be reclaimed again. The caller holds mu.
func (k *compactor) checkpoint(clean bool) error {
	defer func() { k.last = time.Now() }() // a failed attempt is followed by a pause too
	for some := range slices.Chunk(k.sealed(), indexAtOnce) {
		if err := k.indexSegments(some); err != nil {
			return err
		}
		k.replay = some[len(some)-1].id + 1
	}
	unread := k.compact()
	if unread != nil && !isReadError(unread) {
		return unread
	}
	if err := k.writeRoot(&checkpoint{replay: k.replay, base: k.baseOf(k.replay), clean: clean}); err != nil {
		return err
	}
	return errors.Join(unread, k.removeRuns())
}

// baseOf returns the base LSN of segment id, or the end of the log if the segment has not been
// started.
func (k *compactor) baseOf(id uint32) LSN {
	if g := k.s.segments.get(id); g != nil {
		return g.base
	}
	return k.s.log.end()
}

// writeRoot fills in c from the current state and writes it as the new root.
func (k *compactor) writeRoot(c *checkpoint) error {
	err := k.s.definitions.fold(k.synced())
	if err != nil {
		return err
	}
	c.folded = k.s.definitions.table.position()
	k.serial++
	c.serial = k.serial
	c.runs = k.runs
	c.ends = map[uint32]uint32{}
	k.s.segments.each(func(id uint32, g *segment) bool {
		if id < c.replay && !g.gone.Load() {
			c.ends[id] = g.end.Load()
		}
		return true
	})
	k.pruneDropped()
	bytes, err := c.write(k.s.o.FS, k.s.files.dir, k.s.index, k.s.eachMoved, k.approveRoot)
	k.s.stats.indexed.Add(bytes)
	if err != nil {
		return fmt.Errorf("writing checkpoint: %w", err)
	}
	k.rooted = c.replay
	k.publish()
	k.s.stats.checkpoints.Add(1)
	return nil
}

// approveRoot calls catchUp before a checkpoint is installed. See guardApproved.
func (k *compactor) approveRoot() error {
	if k.s.o.off(guardApproved) {
		return nil
	}
	return k.catchUp()
}

// finish shuts down cleanly: it indexes everything, so that nothing is left to replay, and marks the
// root as clean. The committer has exited, so the log no longer changes. After a crash the root stays
// unclean until RecoveryDone has been called, because until then the caller has not dealt with the
// records that may be missing.
func (k *compactor) finish() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	last := k.s.log.finish()
	return disk.Retry(func() error { return k.finishAt(last) })
}

// finishAt is the part of finish that can be repeated.
func (k *compactor) finishAt(last *segment) error {
	if err := k.withSpace(func() error { return k.checkpoint(!k.s.unclean || !k.pinned) }); err != nil {
		return err
	}
	if err := k.reclaim(); err != nil {
		return err
	}
	if err := k.s.files.cut(last); err != nil {
		return err
	}
	if err := k.copyRuns(); err != nil {
		return err
	}
	return k.sortRest()
}
