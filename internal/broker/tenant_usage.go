package broker

import (
	"math/rand/v2"
	"sync/atomic"

	"amqpd/internal/broker/limits/tenant"
	"amqpd/internal/broker/stats/diskuse"
	"amqpd/internal/message"
)

// tenantHost is the broker as a tenant.Host.
type tenantHost struct{ b *Broker }

func (h tenantHost) StoredBytes() map[string]int64 {
	h.b.updateQueueTotals()
	stored := map[string]int64{}
	for _, v := range h.b.allVhosts() {
		if n := v.diskUse(nil).Bytes(); n > 0 {
			stored[v.name] = n
		}
	}
	return stored
}

func (h tenantHost) Survey(vhost string, minBacklog int64) (u tenant.Usage) {
	v := h.b.vhost(vhost)
	if v == nil {
		return u
	}
	h.b.updateQueueTotals()
	visit := func(q *localQueue) {
		u.Counting = !q.countInherited() || u.Counting
		if q.survey.delivering.Load() && q.stored.Load() >= minBacklog {
			u.Backlogs = append(u.Backlogs, q.def.Load().Name)
		}
	}
	v.mu.RLock()
	defer v.mu.RUnlock()
	for _, r := range v.queues {
		if q := r.here(); q != nil && r.stream == nil {
			visit(q)
		}
	}
	for _, d := range v.delayed {
		for _, q := range d.local() {
			visit(q)
		}
	}
	return u
}

// queueSurvey is what Survey reads of a queue without its lock.
type queueSurvey struct {
	delivering        atomic.Bool // it had unacknowledged deliveries at its last report
	counting, counted atomic.Bool // see countInherited
}

// countInherited reports whether the stored bytes include the headers of the messages from a previous leader or an earlier
// run. Those are not in the index, so the first call has a sample read.
func (q *localQueue) countInherited() bool {
	s := &q.survey
	if q.inheritedBefore <= 1 || s.counted.Load() {
		return true
	}
	if !s.counting.Swap(true) {
		q.b.workers.samples.Add(q.sampleHeaders)
	}
	return false
}

// headerSamples is the number of messages that sampleHeaders reads at most.
const headerSamples = 64

// sampleHeaders estimates headerBytes from messages all over the queue.
func (q *localQueue) sampleHeaders(t *batch) {
	defer q.survey.counted.Store(true)
	var at span
	var sizes []int
	at.end, _ = q.extent()
	for left := uint64(headerSamples); left > 0; left-- {
		for _, e := range q.peek(&at, 1) {
			if payload, err := t.reader.Read(e.Pos); err == nil { // its delivery deals with an error
				_, header, _, _ := message.SplitWithBCC(payload)
				sizes = append(sizes, len(header))
			}
			t.reader.Done()
			q.b.store.Release(e.Pos)
		}
		if at.from == 0 {
			break
		}
		at.from += rand.N(2*((at.end-at.from)/left) + 1) // a fixed step could miss every second message
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.gone {
		var c QueueCounts
		q.countsLocked(&c)
		q.headerBytes = diskuse.HeadersLike(sizes, c.Messages())
		q.touchLocked()
	}
}
