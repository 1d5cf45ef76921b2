package timeseries

import (
	"context"
	"errors"
	"slices"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/kv"
)

// Limits on the cost of saving, however many objects there are.
const (
	saveObjects = 2000    // objects per save
	saveBytes   = 1 << 20 // encoded bytes per save
	// archiveBytes limits the size of the file. Above it, the series of a changed object is deleted
	// instead of saved.
	archiveBytes = 64 << 20
	// idleSave is the number of seconds between saves while only machine metrics change.
	idleSave = 60
	// lastSaves is how long Stop keeps saving objects.
	lastSaves = time.Second
)

// Archive saves the sampler's series so that charts survive a restart. After each sample, its
// goroutine writes the totals, the nodes, and the virtual hosts, durable queues and durable exchanges
// whose changes have waited longest. Connections and channels end with the process and are not saved.
//
// Series are encoded under Sampler.sampling, which also guards the fields here, and are written
// without any lock. The methods that the sampler calls accept a nil Archive.
type Archive struct {
	s    *Sampler
	db   *kv.DB
	week *week  // nil if only db is saved
	node string // this node's ID; queue IDs mean nothing on another node

	unsaved       []*record // ordered by their first change since the last save
	totalsChanged bool      // since the last save
	outdated      bool      // the file's contents are useless and must be cleared
	sampled       int64     // Unix time of the last sample
	saved         int64     // Unix time of the last saved sample

	wake     chan struct{} // holds a token when a save is due
	stopping chan struct{}
	ended    chan struct{}
}

// record tracks the save state of one object's series.
type record struct {
	archive    *Archive
	key        string
	series     *series // nil if the object was deleted
	since      int64   // while dirty: the file is complete up to this Unix time
	dirty      bool    // the record is in Archive.unsaved
	stored     bool    // the file may contain the key
	hasHistory bool    // the saved series includes history, not only values
}

// markDirty queues the series for saving.
func (r *record) markDirty() {
	if !r.dirty {
		r.dirty, r.since = true, r.archive.sampled
		r.archive.unsaved = append(r.archive.unsaved, r)
	}
}

// delete queues the series for deletion. r may be nil.
func (r *record) delete() {
	if r != nil {
		r.series = nil
		r.markDirty()
	}
}

// shrink notes that the series no longer has any history. r may be nil.
func (r *record) shrink() {
	if r != nil && r.hasHistory {
		r.markDirty()
	}
}

// changed marks o as dirty. If o has no record yet, it gets one under key(), unless that returns "". o
// may be nil.
func (a *Archive) changed(o *objectSeries, key func() string) {
	if a == nil || o == nil {
		return
	}
	if o.record == nil {
		k := key()
		if k == "" {
			return
		}
		o.record = &record{archive: a, key: k, series: &o.series}
	}
	o.record.markDirty()
}

func (a *Archive) vhostChanged(name string, o *objectSeries) {
	a.changed(o, func() string { return vhostPrefix + name })
}

func (a *Archive) queueChanged(view *meta.View, id uint64, o *objectSeries) {
	a.changed(o, func() string {
		if q, exists := view.QueueByID(id); exists && !q.Durable {
			return ""
		}
		return queueKey(id)
	})
}

func (a *Archive) exchangeChanged(o *objectSeries) {
	a.changed(o, func() string {
		if o.exchange == nil || !o.exchange.Durable {
			return ""
		}
		return exchangeKey(objectName{o.exchange.Vhost, o.exchange.Name})
	})
}

func (a *Archive) totalChanged() {
	if a != nil {
		a.totalsChanged = true
	}
}

// sampledAt notes that the sample for Unix time now is complete.
func (a *Archive) sampledAt(now int64) {
	if a == nil {
		return
	}
	if a.sampled = now; a.totalsChanged || len(a.unsaved) > 0 || now-a.saved >= idleSave {
		a.saveSoon()
	}
}

// clear notes that the sampler was reset.
func (a *Archive) clear() {
	if a != nil {
		a.unsaved, a.outdated = nil, true
		if a.week != nil {
			a.week.begin(a.s.nextSample())
		}
		a.saveSoon()
	}
}

func (a *Archive) saveSoon() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// Run saves until Stop is called, then takes a final sample and saves once more. It closes the
// databases.
func (a *Archive) Run() {
	defer close(a.ended)
	defer a.db.Close()
	defer a.week.close()
	for {
		select {
		case <-a.wake:
			a.Save()
		case <-a.stopping:
			a.s.Sample(a.s.nextSample())
			for end := time.Now().Add(lastSaves); a.Save() && time.Now().Before(end); {
			}
			return
		}
	}
}

// Stop tells Run to finish.
func (a *Archive) Stop() {
	if a != nil {
		close(a.stopping)
	}
}

// Wait waits until Run has returned or ctx is done, so that a hung disk cannot block shutdown.
func (a *Archive) Wait(ctx context.Context) {
	if a == nil {
		return
	}
	select {
	case <-a.ended:
	case <-ctx.Done():
	}
}

// Save writes one batch and reports whether another is worth trying. A failed batch is retried after
// the next sample; the database logs the cause.
func (a *Archive) Save() (more bool) {
	a.saveWeek()
	full := a.db.Size() > archiveBytes
	a.s.sampling.Lock()
	outdated := a.outdated
	taken, changes := a.take(full)
	a.outdated, a.totalsChanged, a.saved, more = false, false, a.sampled, len(a.unsaved) > 0
	a.s.sampling.Unlock()

	if outdated && a.db.Clear() != nil {
		a.retry(taken, true)
		return false
	}
	if err := a.db.Write(changes); err != nil {
		lost := errors.Is(err, kv.ErrDamaged)
		a.retry(taken, lost)
		return lost
	}
	return more
}

// unsavedSince is a record taken for a save, with the value that its since field had then.
type unsavedSince struct {
	*record
	from int64
}

// take encodes the next batch. The caller holds Sampler.sampling.
func (a *Archive) take(full bool) (taken []unsavedSince, changes []kv.Pair) {
	a.unsaved = slices.DeleteFunc(a.unsaved, func(r *record) bool { return r.series == nil && !r.stored })
	size := 0
	for _, r := range a.unsaved {
		if len(taken) == saveObjects || size >= saveBytes {
			break
		}
		var value []byte
		if r.series != nil && !full {
			value = r.series.encode()
		}
		r.dirty, r.stored = false, true
		r.hasHistory = value != nil && r.series.hasHistory()
		taken, changes = append(taken, unsavedSince{r, r.since}), append(changes, kv.Pair{Key: []byte(r.key), Value: value})
		size += len(value)
	}
	a.unsaved = slices.Delete(a.unsaved, 0, len(taken))

	h := archiveHeader{
		Layout: archiveLayout(), Node: a.node, Totals: a.sampled, Objects: a.sampled,
		TotalGaps: a.s.totalGaps, ObjectGaps: a.s.objectGaps, Began: a.s.began,
	}
	if len(a.unsaved) > 0 {
		h.Objects = a.unsaved[0].since
	}
	for _, n := range a.s.all.Nodes() {
		if s := a.s.nodes.find(n.Name); s != nil {
			changes = append(changes, kv.Pair{Key: []byte(nodePrefix + n.ID), Value: s.encode()})
		}
	}
	return taken, append(changes, kv.Pair{Key: []byte(totalKey), Value: a.s.total.encode()}, kv.Pair{Key: []byte(headerKey), Value: h.encode()})
}

// retry puts an unwritten batch back at the front of the list. If all is set, the whole file is
// rewritten.
func (a *Archive) retry(taken []unsavedSince, all bool) {
	a.s.sampling.Lock()
	defer a.s.sampling.Unlock()
	if a.outdated { // the sampler was reset in the meantime
		return
	}
	front := make([]*record, len(taken))
	for i, t := range taken {
		front[i], t.dirty = t.record, false // some changed again and are also further down the list
	}
	a.unsaved = append(front, slices.DeleteFunc(a.unsaved, func(r *record) bool { return !r.dirty })...)
	for _, t := range taken {
		t.dirty, t.since = true, t.from
	}
	if a.outdated, a.totalsChanged = all, true; all {
		a.s.vhosts.markAllDirty()
		a.s.queues.markAllDirty()
		a.s.exchanges.markAllDirty()
	}
}

// markAllDirty queues every series that has a record for saving.
func (b seriesMap[K]) markAllDirty() {
	for _, s := range b {
		if s.record != nil {
			s.record.markDirty()
		}
	}
}
