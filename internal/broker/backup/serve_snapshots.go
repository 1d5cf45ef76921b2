package backup

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"amqpd/internal/api/archive"
	"amqpd/internal/plumbing/seqset"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// roundEntries limits the entries that one queue adds to an increment.
const roundEntries = 1 << 16

// taking is a snapshot that has been begun.
type taking struct {
	queue    Queue
	held     archive.Held
	selected queue.Selection
	need     int64 // an estimate of the bytes that the standby lacks
	snapshot *queue.Snapshot
}

// isWanted reports whether the request asks for a queue.
func (r *request) isWanted(q Identity, exclude *regexp.Regexp) bool {
	if r.Vhost != "" && q.Vhost != r.Vhost {
		return false
	}
	return exclude == nil || q.Name == "" || !exclude.MatchString(q.Name)
}

// exclusion returns the pattern of the queues that an increment leaves out, or nil.
func (r *request) exclusion() *regexp.Regexp {
	if r.Increment == nil || r.Increment.Exclude == "" {
		return nil
	}
	pattern, _ := regexp.Compile(r.Increment.Exclude) // the coordinator has checked the request
	return pattern
}

// copyKey returns archive.Copy.Key for the entries that a node has under an ID.
func copyKey(id uint64, leads bool, node string) string {
	if leads {
		return strconv.FormatUint(id, 10)
	}
	return fmt.Sprintf("%d@%s", id, node)
}

// newTakings returns a taking for each wanted queue of the node, and gives each a share of an increment's budget. Those in
// begun are reused, and removed from that map.
func (s *server) newTakings(begun map[Queue]*taking) (all []*taking) {
	var added []*taking
	exclude := s.exclusion()
	for _, q := range s.host.Queues() {
		if !s.isWanted(q.Identity(), exclude) {
			continue
		}
		t := begun[q]
		delete(begun, q)
		if t == nil {
			t = &taking{queue: q}
			added = append(added, t)
		}
		all = append(all, t)
	}
	if s.Increment != nil {
		for _, t := range added {
			s.compare(t)
		}
		shareBudget(added, s.Increment.Budget)
	}
	for _, t := range added {
		t.snapshot = queue.NewSnapshot(t.selected)
	}
	return all
}

// compare finds out what the standby holds of a queue, and estimates what the standby lacks.
func (s *server) compare(t *taking) {
	id := t.queue.Identity()
	t.held = s.Increment.Held[copyKey(id.ID, id.Leads, s.node.ID())]
	if l := t.queue.StreamLog(); l != nil {
		t.need = streamNeed(l, t.held.Stream)
		return
	}
	entries, _ := seqset.Unpack(t.held.Entries, archive.MaxHeldWords) // the coordinator has checked the request
	notes, _ := seqset.Unpack(t.held.Notes, archive.MaxHeldWords)
	t.queue.WithCore(func(core *queue.Queue) {
		arrived, bytes, next := core.Arrived(entries.Last())
		t.need = bytes + max(t.held.Lacking-arrived, 0)
		// Another process has given the standby these numbers. If that process ended before its disk had all entries, this one
		// may have used their numbers again, but only in its current epoch.
		if t.held.Run != s.run {
			epochStart := mirror.FirstNumber(uint32(mirror.EpochOf(next))) - 1
			entries, notes = entries.Below(epochStart), notes.Below(epochStart)
			t.need++
		}
	})
	t.selected = queue.Selection{Held: entries, Notes: notes, Entries: roundEntries}
}

// shareBudget limits the bytes of each queue. The queues that need less than an equal share leave the rest to the others, so
// that neither a flood nor thousands of idle queues keep a queue behind.
func shareBudget(list []*taking, budget int64) {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b *taking) int { return cmp.Compare(a.need, b.need) })
	idle := 0
	for idle < len(list) && list[idle].need == 0 {
		idle++
	}
	for i, t := range list {
		sharing := len(list) - max(i, idle-1)
		t.selected.Bytes = max(budget/int64(sharing), 1)
		budget -= min(t.need, t.selected.Bytes)
	}
}

// fill takes all steps of a snapshot but the last.
func (s *server) fill(t *taking) {
	for more := true; more; {
		more = false
		t.queue.WithCore(func(core *queue.Queue) {
			var positions []store.Pos
			positions, more = core.FillSnapshot(t.snapshot)
			s.store.RetainAll(positions)
		})
	}
}

// beginSnapshots does most of the work of the snapshots, before the gate closes.
func (s *server) beginSnapshots() {
	s.begun = map[Queue]*taking{}
	for _, t := range s.newTakings(nil) {
		s.fill(t)
		s.begun[t.queue] = t
	}
}

// endSnapshots sets s.snapshots. The gate is closed.
func (s *server) endSnapshots() {
	for _, t := range s.newTakings(s.begun) {
		s.fill(t)
		parts := t.queue.EndSnapshot(t.snapshot)
		if len(parts) == 0 { // the queue is gone, so nothing of this snapshot will be sent
			s.begun[t.queue] = t
			continue
		}
		s.ended = append(s.ended, t.snapshot)
		for i := range parts {
			if s.Increment != nil {
				s.describeCopy(&parts[i], t)
			}
		}
		s.snapshots = append(s.snapshots, parts...)
	}
}

// describeCopy completes a part for an increment.
func (s *server) describeCopy(part *Snapshot, t *taking) {
	c := archive.Copy{Key: copyKey(part.ID, part.Leads, s.node.ID()), Run: s.run}
	if !part.Leads {
		c.Node = s.node.ID()
	}
	switch {
	case part.stream != nil:
		c.First = part.stream.first
		part.stream.held, part.stream.budget = t.held.Stream, t.selected.Bytes
	case part.Queued != nil:
		c.Entries, c.Kept, c.Notes = part.Queued.Entries, part.Queued.Kept.Pack(), part.Queued.KeptNotes.Pack()
	default: // several delayed exchanges may have messages for the same queue
		c.Key += "/" + strconv.FormatUint(t.queue.Identity().ID, 10)
		c.Entries = int64(len(part.Routed))
	}
	part.Copy = c
}

// releaseUnsent releases the references of the entries that a step has copied, and that will not be sent.
func (s *server) releaseUnsent() {
	for _, t := range s.begun {
		for positions := range t.snapshot.Positions() {
			s.store.ReleaseAll(positions)
		}
	}
	for _, snapshot := range s.ended {
		for positions := range snapshot.Dropped() {
			s.store.ReleaseAll(positions)
		}
	}
	s.begun, s.ended = nil, nil
}
