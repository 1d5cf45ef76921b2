package mgmt

import (
	"context"
	"errors"
	"slices"
	"time"

	"amqpd/cluster/meta"
	"amqpd/kv"
)

// Bounds on what saving costs, however many objects there are.
const (
	saveObjects = 2000    // of one save
	saveBytes   = 1 << 20 // of their series
	// archiveBytes bounds all saved series. Beyond it an object that changes is deleted and not saved.
	archiveBytes = 64 << 20
	// idleSave is the seconds between two saves while nothing moves but the figures of the machine.
	idleSave = 60
	// lastSaves is how long a stop goes on saving objects.
	lastSaves = time.Second
)

// archive saves the sampler's series, so that charts survive a restart. After each sample its
// goroutine writes the totals, the nodes, and those virtual hosts, durable queues and durable
// exchanges whose changes have waited longest. Connections and channels end with the process.
//
// The series are encoded under sampler.sampling, which guards the fields here too, and written
// without any lock. The methods that the sampler calls accept a nil archive.
type archive struct {
	s    *sampler
	db   *kv.DB
	node string // the ID of this node: queue IDs mean nothing on another

	unsaved  []*record // in the order of their first change since they were saved
	moved    bool      // the totals have changed since the last save
	outdated bool      // nothing in the file is of use
	sampled  int64     // unix second of the last sample
	saved    int64     // of the last sample that was saved

	wake     chan struct{} // has a token when a save is due
	stopping chan struct{}
	ended    chan struct{}
}

// record is the place of an object's series in the archive.
type record struct {
	archive *archive
	key     string
	series  *series // nil: the object is gone
	waits   bool    // it is in archive.unsaved
	since   int64   // while it waits: the file has its past up to this unix second
	stored  bool    // the file may have it
	hasPast bool    // with a past, not only with values
}

// touch notes that the series has changed.
func (r *record) touch() {
	if !r.waits {
		r.waits, r.since = true, r.archive.sampled
		r.archive.unsaved = append(r.archive.unsaved, r)
	}
}

// delete notes that the object is gone. r may be nil.
func (r *record) delete() {
	if r != nil {
		r.series = nil
		r.touch()
	}
}

// shrink notes that the series has no past any more. r may be nil.
func (r *record) shrink() {
	if r != nil && r.hasPast {
		r.touch()
	}
}

// changed notes a change of o, which gets a record under key() if that is not "". o may be nil.
func (a *archive) changed(o *sampled, key func() string) {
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
	o.record.touch()
}

func (a *archive) vhostChanged(name string, o *sampled) {
	a.changed(o, func() string { return vhostPrefix + name })
}

func (a *archive) queueChanged(view *meta.View, id uint64, o *sampled) {
	a.changed(o, func() string {
		if q, there := view.QueueByID(id); there && !q.Durable {
			return ""
		}
		return queueKey(id)
	})
}

func (a *archive) exchangeChanged(o *sampled) {
	a.changed(o, func() string {
		if o.exchange == nil || !o.exchange.Durable {
			return ""
		}
		return exchangeKey(objectName{o.exchange.Vhost, o.exchange.Name})
	})
}

func (a *archive) totalChanged() {
	if a != nil {
		a.moved = true
	}
}

// sampledAt notes that the sample of unix second now is complete.
func (a *archive) sampledAt(now int64) {
	if a == nil {
		return
	}
	if a.sampled = now; a.moved || len(a.unsaved) > 0 || now-a.saved >= idleSave {
		a.saveSoon()
	}
}

// clear notes that the sampler has forgotten everything.
func (a *archive) clear() {
	if a != nil {
		a.unsaved, a.outdated = nil, true
		a.saveSoon()
	}
}

func (a *archive) saveSoon() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// run saves until stop is called, and then once more with a last sample.
func (a *archive) run() {
	defer close(a.ended)
	defer a.db.Close()
	for {
		select {
		case <-a.wake:
			a.save()
		case <-a.stopping:
			a.s.sample(a.s.nextSample())
			for end := time.Now().Add(lastSaves); a.save() && time.Now().Before(end); {
			}
			return
		}
	}
}

// stop tells the goroutine to end.
func (a *archive) stop() {
	if a != nil {
		close(a.stopping)
	}
}

// wait waits for the end of the goroutine until ctx is done: a disk that hangs must not hold up a stop.
func (a *archive) wait(ctx context.Context) {
	if a == nil {
		return
	}
	select {
	case <-a.ended:
	case <-ctx.Done():
	}
}

// save writes one batch, and reports whether another is worth trying. What fails is tried again
// after the next sample; the DB logs why.
func (a *archive) save() (more bool) {
	full := a.db.Size() > archiveBytes
	a.s.sampling.Lock()
	outdated := a.outdated
	taken, changes := a.take(full)
	a.outdated, a.moved, a.saved, more = false, false, a.sampled, len(a.unsaved) > 0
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

// unsavedSince is a record that was taken for a save, with its field since of that time.
type unsavedSince struct {
	*record
	from int64
}

// take encodes the next batch. REQUIRES sampling.
func (a *archive) take(full bool) (taken []unsavedSince, changes []kv.Pair) {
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
		r.waits, r.stored = false, true
		r.hasPast = value != nil && r.series.hasPast()
		taken, changes = append(taken, unsavedSince{r, r.since}), append(changes, kv.Pair{Key: []byte(r.key), Value: value})
		size += len(value)
	}
	a.unsaved = slices.Delete(a.unsaved, 0, len(taken))

	h := archiveHeader{Layout: archiveLayout(), Node: a.node, Totals: a.sampled, Objects: a.sampled, TotalGaps: a.s.totalGaps, ObjectGaps: a.s.objectGaps}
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

// retry puts a batch that was not written back in front. With all, the file is to be begun anew.
func (a *archive) retry(taken []unsavedSince, all bool) {
	a.s.sampling.Lock()
	defer a.s.sampling.Unlock()
	if a.outdated { // the sampler was reset meanwhile
		return
	}
	front := make([]*record, len(taken))
	for i, t := range taken {
		front[i], t.waits = t.record, false // some have changed again, and wait further behind
	}
	a.unsaved = append(front, slices.DeleteFunc(a.unsaved, func(r *record) bool { return !r.waits })...)
	for _, t := range taken {
		t.waits, t.since = true, t.from
	}
	if a.outdated, a.moved = all, true; all {
		a.s.vhosts.touchAll()
		a.s.queues.touchAll()
		a.s.exchanges.touchAll()
	}
}

// touchAll has every series saved again that has a record.
func (b book[K]) touchAll() {
	for _, s := range b {
		if s.record != nil {
			s.record.touch()
		}
	}
}
