package age

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"amqpd/internal/plumbing/kv"
	"amqpd/queue"
)

const (
	// Interval is the time between rounds.
	Interval = 5 * time.Second
	// perRound limits the timelines that one round saves or asks for. The others wait for a later one.
	perRound = 2000
	// backlogAge is the age in ms from which a timeline is worth that, so queues that keep up cause no writes.
	backlogAge = 2000
	// sweepEvery is the number of rounds in which each unchanged timeline is visited once, as its replica may be gone.
	sweepEvery = 60
)

// Round frees the timelines of empty replicas, and corrects and saves those of backlogs that have changed. It must
// not run concurrently with itself or Close.
func (b *Book) Round(now int64) {
	backlogs, changes := b.review(now, now-backlogAge, perRound)
	b.mu.Lock()
	for id := range b.loaded { // not in Close, which also follows a failed start
		changes = append(changes, kv.Pair{Key: keyOf(id)})
	}
	b.loaded = nil
	b.mu.Unlock()
	b.askLeaders(backlogs, now)
	b.save(backlogs, changes)
}

// Close saves all changed timelines.
func (b *Book) Close(now int64) {
	if b.db != nil {
		b.save(b.review(now, math.MaxInt64, math.MaxInt))
		b.db.Close()
	}
}

func keyOf(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

// review returns up to limit changed records with messages from before the given time, and the deletions for the file.
func (b *Book) review(now, before int64, limit int) (backlogs map[uint64]*record, deletions []kv.Pair) {
	due, turn := map[uint64]*record{}, uint64(now/Interval.Milliseconds())
	b.mu.Lock()
	for id, r := range b.records {
		if r.changed.Load() || r.missed || (id+turn)%sweepEvery == 0 {
			due[id] = r
		}
	}
	b.mu.Unlock()

	backlogs = map[uint64]*record{}
	for id, r := range due {
		if len(backlogs) == limit { // the order is random, so each gets its turn
			break
		}
		drop := func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			delete(b.records, id)
			if r.saved {
				deletions = append(deletions, kv.Pair{Key: keyOf(id)})
			}
		}
		found := b.host.WithReplica(id, func(h *Handle, q *queue.Queue) {
			if q.Empty() {
				*h = Handle{}
				drop()
				return
			}
			old := func(s span) bool { return s.From < before && q.HasBetween(s.First, s.Last) }
			if slices.ContainsFunc(r.line, old) && r.changed.Swap(false) {
				backlogs[id] = r
			}
		})
		if !found && r.missed { // one miss may be a change of roles
			drop()
		}
		r.missed = !found
	}
	return backlogs, deletions
}

// askLeaders corrects the timelines of followers. A follower sees when an entry reached it, which is too late for
// one that it caught up on.
func (b *Book) askLeaders(backlogs map[uint64]*record, now int64) {
	byNode := map[string][]uint64{}
	for id := range backlogs {
		if node := b.host.LeaderOf(id); node != "" {
			byNode[node] = append(byNode[node], id)
		}
	}
	for node, ids := range byNode {
		lines, err := b.host.Ask(node, ids)
		for _, id := range ids {
			r := backlogs[id]
			if err != nil {
				r.changed.Store(true)
				continue
			}
			b.host.WithReplica(id, func(*Handle, *queue.Queue) {
				r.line.adopt(decode(lines[id]))
				r.line.thin(now, thinnedSpans)
			})
		}
	}
}

// save writes the timelines of durable queues, together with other changes.
func (b *Book) save(backlogs map[uint64]*record, changes []kv.Pair) {
	if b.db == nil {
		return
	}
	for id, r := range backlogs {
		b.host.WithReplica(id, func(_ *Handle, q *queue.Queue) {
			if q.Stats().Persistent > 0 {
				r.saved = true
				changes = append(changes, kv.Pair{Key: keyOf(id), Value: r.line.encode(q)})
			}
		})
	}
	if len(changes) > 0 && b.db.Write(changes) != nil {
		for _, r := range backlogs {
			r.changed.Store(true)
		}
	}
}
