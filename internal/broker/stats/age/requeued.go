package age

import (
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// Requeued lets the requeued messages that a part has added to a follower keep their times. The part does not say
// which entries they replace, so each is paired with one that looks the same and is about to be dropped. The next
// round corrects a wrong guess, but would come too late for a leader that requeues as it stops. REQUIRES the
// replica's lock.
func (b *Book) Requeued(p *mirror.Part, q *queue.Queue, now int64) {
	type look struct {
		size   uint32
		expiry int64
	}
	leaving := map[look][]uint64{}
	var entries []store.Entry
	for word, set := range p.Gone.Words() {
		if set &= q.LiveAt(word); set == 0 {
			continue
		}
		entries = q.AppendEntries(entries[:0], word, set)
		for i := range entries {
			l := look{entries[i].Size, entries[i].Expiry}
			leaving[l] = append(leaving[l], entries[i].Seq)
		}
	}
	var moved []queue.Renumbered
	for i := range p.Entries {
		e := &p.Entries[i]
		l := look{e.Size, e.Expiry}
		if old := leaving[l]; len(old) > 0 && e.Deliveries > 0 && e.Body != mirror.NoBody {
			moved, leaving[l] = append(moved, queue.Renumbered{Old: old[0], New: e.Seq}), old[1:]
		}
	}
	b.recordOf(p.Queue).line.update(q, now, moved)
}
