package broker

import (
	"fmt"
	"math"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/api/archive"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/limits/alarm"
	"amqpd/internal/broker/sessions/retained"
	"amqpd/internal/broker/stats/diskuse"
	"amqpd/internal/plumbing/budget"
	"amqpd/queue/way"
)

// This file is the broker's side of package bin. bin_leave.go, bin_keep.go and bin_deletion.go put messages into the bin.
// bin_change.go puts definitions there. bin_list.go, bin_undo.go, bin_restore.go and bin_forget.go have what users do with the bin.

// BinStats has the totals of this node's bin.
type BinStats = bin.Stats

// BinStats returns the totals of this node's bin.
func (b *Broker) BinStats() BinStats { return b.bin.Stats() }

// BinTime returns for how long this node keeps a removal. It is 0 if the bin is off.
func (b *Broker) BinTime() time.Duration { return b.options.Load().BinTime }

// The entries in the bin take at most binMemory, and at most 1/binMemoryShare of the memory limit. If a memory alarm lasts, the
// bin shrinks to 1/binMemoryShareInAlarm.
const (
	binMemory             = 1 << 30
	binMemoryShare        = 16
	binMemoryShareInAlarm = 256
)

// openBin loads the bin, before any queue starts.
func (b *Broker) openBin() {
	b.bin = bin.Open(b.node, binHost{b}, b.store)
	b.addKeptDirectories()
}

// binHost implements bin.Host.
type binHost struct{ b *Broker }

func (h binHost) Now() int64 { return h.b.clock() }

func (h binHost) Bounds() bin.Bounds {
	b := h.b
	bounds := bin.Bounds{Time: b.BinTime().Milliseconds(), Memory: int64(budget.Fit(binMemory, binMemoryShare))}
	own, since := b.alarms.Own()
	bounds.NoTransient = own&alarm.Memory != 0
	if bounds.NoTransient && time.Since(since) >= alarmGrace {
		bounds.Memory = int64(budget.Fit(binMemory, binMemoryShareInAlarm))
	}
	bounds.DiskFull = own&alarm.Disk != 0 || b.store.Full()
	if bounds.Time == 0 {
		return bounds
	}
	volume := diskuse.MeasureVolume(b.initial.DataDir)
	bounds.Volume = binVolume(volume.Used+volume.Free, int64(b.store.Free()), int64(b.options.Load().DiskLeft))
	bounds.Volume.Reserved += reservedSegments * b.store.SegmentSize()
	if b.store.Full() {
		bounds.Volume.Reserved = math.MaxInt64
	}
	return bounds
}

// reservedSegments is the free space that the bin leaves above the disk limit, because the log grows by whole segments.
const reservedSegments = 4

// binVolume describes a volume whose alarm begins at a limit of free bytes. A limit beyond the volume's size is a typing error or
// a way to block publishers. Emptying the bin would not end that alarm, so the bin ignores such a limit.
func binVolume(total, free, limit int64) bin.Volume {
	if total > 0 && limit >= total {
		limit = 0
	}
	return bin.Volume{Total: total, Free: free, Reserved: limit}
}

func (h binHost) QuotaLeft(of bin.Tenant) (bytes int64, isLimited bool) {
	v, err := h.vhostOf(bin.Target{Vhost: of.Vhost, Birth: of.Birth})
	if err != nil {
		return 0, false
	}
	return v.space().Left()
}

func (h binHost) Evicted(r *bin.Record, messages int64) {
	evicted := &removal{Removal: api.Removal{ID: r.ID, Kind: r.Kind, Vhost: r.Vhost, Queue: r.Name}}
	if r.InVhost {
		evicted.Kind, evicted.Queue = api.RemovedVhost, ""
	}
	h.b.auditBin(nodeActor, "bin.evict", evicted, messages, "")
}

func (h binHost) Outlook(of bin.Target) api.Outlook {
	r, err := h.queueOf(of)
	if err != nil || r.here() == nil {
		return ""
	}
	q := r.here()
	q.mu.Lock()
	var size bin.Size
	if q.led != nil {
		size.Bodies = q.led.log.Stats().Bytes
	} else if !q.gone {
		size = q.size()
	}
	q.mu.Unlock()
	switch {
	case !q.binsMessages():
		return api.KeepsNothing
	case !h.b.bin.HasRoomFor(size):
		return api.HasNoRoom
	}
	return api.HasRoom
}

func (h binHost) ReturnRetained(deleted bin.Tenant, to bin.Target) (int64, error) {
	return h.b.table.Revive(retained.Vhost{Name: deleted.Vhost, Birth: deleted.Birth}, retained.Vhost{Name: to.Vhost, Birth: to.Birth})
}

// vhostOf returns the virtual host of a target.
func (h binHost) vhostOf(to bin.Target) (*vhost, error) {
	v := h.b.vhost(to.Vhost)
	if v == nil || v.birth != to.Birth {
		return nil, fmt.Errorf("vhost '%s' was deleted", to.Vhost)
	}
	return v, nil
}

// queueOf returns the queue, or the delay queue, that gets the messages for a target.
func (h binHost) queueOf(to bin.Target) (*queueRef, error) {
	v, err := h.vhostOf(to)
	if err != nil {
		return nil, err
	}
	what := resource(string(to.Kind), to.Vhost, to.Name)
	if to.Kind == api.RemovedExchange {
		d := v.delayedExchange(to.Name)
		if d == nil {
			return nil, fmt.Errorf("%s is not a delayed exchange, so choose a queue for the messages", what)
		}
		return d.queue(), nil
	}
	r := v.queue(to.Name)
	switch {
	case r == nil:
		return nil, fmt.Errorf("%s does not exist", what)
	case r.stream == nil && to.Kind == api.RemovedStream:
		return nil, fmt.Errorf("%s is a queue now, so choose a stream for the messages", r.resource())
	case r.stream != nil && to.Kind != api.RemovedStream:
		return nil, fmt.Errorf("%s is a stream, so choose a queue for the messages", what)
	case r.def.Load().Exclusive:
		return nil, fmt.Errorf("%s is exclusive to a connection, so choose another queue for the messages", what)
	case r.minority():
		return nil, fmt.Errorf("%s has too few replicas in sync", what)
	}
	return r, nil
}

func (h binHost) LeaderOf(to bin.Target) (string, error) {
	if isRerouted(to) {
		_, _, err := h.exchangeOf(to)
		return h.b.node.ID(), err
	}
	r, err := h.queueOf(to)
	switch {
	case err != nil:
		return "", err
	case r.here() != nil:
		return h.b.node.ID(), nil
	case !r.home().led:
		return "", fmt.Errorf("the node of %s is down", r.resource())
	}
	return r.home().node, nil
}

func (h binHost) DropsExpired(to bin.Target) bool {
	r, err := h.queueOf(to)
	if err != nil || r.delays != nil { // the step of the undo reports the error
		return false
	}
	settings, _ := r.settings()
	return !settings.DeadLetter
}

func (h binHost) Return(to bin.Target, list []archive.Message) bin.Outcome {
	b := h.b
	publish, err := h.publisherFor(to, list)
	if reason, _, isOn := b.alarms.Wait(); err == nil && isOn {
		err = fmt.Errorf("%w: %s", ErrAlarm, reason)
	}
	if err == nil {
		err = b.entrance.begin(to.Vhost)
	}
	if err != nil {
		return bin.Outcome{Problem: err.Error()}
	}
	defer b.entrance.end()
	b.store.Throttle()
	t := b.acquire()
	defer b.release(t)
	return publish(t)
}

// publisherFor returns the function that returns some messages to their target, or why this node cannot do that.
func (h binHost) publisherFor(to bin.Target, list []archive.Message) (func(*batch) bin.Outcome, error) {
	if isRerouted(to) {
		v, name, err := h.exchangeOf(to)
		return func(t *batch) bin.Outcome { return t.rerouteFromBin(v, name, list) }, err
	}
	r, err := h.queueOf(to)
	if err == nil && r.here() == nil {
		err = fmt.Errorf("%s has moved to another node", r.resource())
	}
	if err == nil {
		err = h.b.checkDetails(list, []*queueRef{r}, archive.Source{Vhost: to.Vhost, Name: to.Name, Exchange: r.delays != nil})
	}
	return func(t *batch) bin.Outcome { return t.returnFromBin(r, list, to.FromHistory) }, err
}

// returnFromBin publishes messages to a queue by way.Undo. It stops at a length limit or a quota, and the rest waits in the bin.
// With hasFreshTTL, the property expiration of a message counts from now.
func (t *batch) returnFromBin(r *queueRef, list []archive.Message, hasFreshTTL bool) (outcome bin.Outcome) {
	t.tick()
	for i := range list {
		if !r.vhost.takeRoom(way.Undo, 1, len(list[i].Payload)) {
			outcome.Problem = fmt.Sprintf("vhost '%s' has no room under its max-stored-bytes", r.vhost.name)
			break
		}
		t.addReturning(&list[i], []*queueRef{r}, way.Undo)
		if list[i].Time == 0 && r.delays == nil && !hasFreshTTL { // the message has no deadline, so its property expiration must not start a new one
			t.msgs[i].ttl = -1
		}
	}
	t.admit()
	t.publishToQueues()
	taken := 0
	for taken < len(t.msgs) && !t.msgs[taken].refused {
		taken++
	}
	if taken < len(t.msgs) {
		outcome.Problem = fmt.Sprintf("%s has no room: raise its length limit, or let its consumers work", r.resource())
	}
	t.awaitPeers(false)
	for outcome.Stored < taken && t.msgs[outcome.Stored].routed && !t.msgs[outcome.Stored].refused {
		outcome.Stored++
	}
	outcome.Duplicates, outcome.Skipped = duplicatesAmong(t.msgs[:outcome.Stored], r)
	if outcome.Stored < taken {
		outcome.Unknown, outcome.Problem = true, r.resource()+" did not confirm the messages"
	}
	return t.endReturn(outcome)
}

// endReturn ends a batch of messages from the bin, and returns their outcome once they are on this node's disk.
func (t *batch) endReturn(outcome bin.Outcome) bin.Outcome {
	t.reportOutcomes()
	t.reset()
	t.end()
	t.b.awaitDurable(t.b.store.End())
	if t.b.life.held.halting.Load() { // the wait for the disk may have been interrupted
		return bin.Outcome{Unknown: true, Problem: "the node is stopping"}
	}
	return outcome
}
