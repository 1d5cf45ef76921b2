package age

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"amqpd/queue"
)

const (
	// A timeline gets a span for each millisecond with arrivals, because a message often waits for only a few. When it has maxSpans,
	// it is thinned to thinnedSpans, so that the cost of thinning is shared by many arrivals.
	maxSpans     = 128
	thinnedSpans = 96
	// encodedSpans is the most that the file has, and that another node accepts.
	encodedSpans = 63

	youngest = 10 // ms; thinning treats a span as at least this old
	// encodedYoungest is added to the ages when a timeline is thinned to encodedSpans, because those spans are used only later.
	encodedYoungest = 500
)

// span says that the messages numbered First to Last arrived between From and To.
type span struct {
	First, Last uint64
	From, To    int64
}

// arrival estimates when a message of the span arrived, assuming a steady rate.
func (s span) arrival(seq uint64) int64 {
	if seq <= s.First {
		return s.From
	}
	return s.From + int64(float64(s.To-s.From)*float64(seq-s.First)/float64(s.Last-s.First))
}

func (s span) join(next span) span {
	return span{s.First, next.Last, min(s.From, next.From), max(s.To, next.To)}
}

// timeline holds disjoint spans in order of their numbers. Their times need not ascend, because a quorum queue gives
// a requeued message a new number.
type timeline []span

// end returns the first number after all spans.
func (t timeline) end() uint64 {
	if len(t) == 0 {
		return 0
	}
	return t[len(t)-1].Last + 1
}

// extend records that the numbers from end up to but excluding next arrived at the given time.
func (t *timeline) extend(next uint64, at int64) {
	if next <= t.end() {
		return
	}
	if n := len(*t); n > 0 && (*t)[n-1].From == at && (*t)[n-1].To == at {
		(*t)[n-1].Last = next - 1
		return
	}
	*t = append(*t, span{t.end(), next - 1, at, at})
}

// cut forgets the numbers from next on, which the queue will use again.
func (t *timeline) cut(next uint64) {
	*t = slices.DeleteFunc(*t, func(s span) bool { return s.First >= next })
	if t.end() > next {
		(*t)[len(*t)-1].Last = next - 1
	}
}

// arrival returns when a message arrived, or unknown if no span has it.
func (t timeline) arrival(seq uint64, unknown int64) int64 {
	i := sort.Search(len(t), func(i int) bool { return t[i].Last >= seq })
	if i == len(t) || seq < t[i].First {
		return unknown
	}
	return t[i].arrival(seq)
}

// update records the entries that q has added. Those in moved keep the time of their old numbers.
func (t *timeline) update(q *queue.Queue, now int64, moved []queue.Renumbered) {
	if t.end() > q.NextSeq() {
		t.cut(q.NextSeq())
	}
	before, room := len(*t), min(cap(*t), maxSpans)
	for _, m := range moved {
		t.extend(m.New, now)
		t.extend(m.New+1, t.arrival(m.Old, now))
		if added := (*t)[before:]; len(added) > maxSpans { // the earlier spans are still needed for lookups
			added.thin(now, thinnedSpans)
			*t = (*t)[:before+len(added)]
		}
	}
	t.extend(q.NextSeq(), now)
	if len(*t) > before && len(*t) >= room {
		t.prune(q)
		t.thin(now, thinnedSpans)
		*t = slices.Grow(*t, len(*t)/4+2) // so that the next arrivals need no pruning
	}
}

// prune drops the spans whose messages have all left, except the last, which holds the end.
func (t *timeline) prune(q *queue.Queue) {
	end := t.end()
	*t = slices.DeleteFunc(*t, func(s span) bool { return s.Last+1 < end && !q.HasBetween(s.First, s.Last) })
	if len(*t) > 0 && (*t)[0].First == 0 { // numbers start far above 0, which would distort arrival
		for e := range q.Browse(0) {
			(*t)[0].First = min(e.Seq, (*t)[0].Last)
			break
		}
	}
}

// thin joins neighbours until at most the given number of spans is left, beginning with those whose period is shortest for their age.
func (t *timeline) thin(now int64, most int) {
	for share := 1.0 / 64; len(*t) > most; share *= 1.25 {
		kept := (*t)[:1]
		for _, s := range (*t)[1:] {
			last := &kept[len(kept)-1]
			if both := last.join(s); float64(both.To-both.From) <= share*float64(max(now-both.To, youngest)) {
				*last = both
			} else {
				kept = append(kept, s)
			}
		}
		*t = kept
	}
}

// oldest returns when q's oldest ready or unacknowledged message arrived or became due, or 0 if there is none.
func (t timeline) oldest(q *queue.Queue) (at int64) {
	for _, s := range t {
		if at != 0 && s.From >= at {
			continue
		}
		if seq, due, ok := q.FirstActive(s.First, s.Last); ok {
			at = Earlier(at, max(s.arrival(seq), due))
		}
	}
	return at
}

// Earlier returns the earlier of two times, of which 0 means none.
func Earlier(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// adopt replaces the spans for the numbers that the leader's timeline covers.
func (t *timeline) adopt(leader timeline) {
	leader.cut(t.end())
	for _, s := range *t {
		if s.Last >= leader.end() {
			s.First = max(s.First, leader.end())
			leader = append(leader, s)
		}
	}
	*t = leader
}

// encode returns four varints for each span, each the difference from the number or time before it. q is the timeline's replica.
func (t timeline) encode(q *queue.Queue) (b []byte) {
	t = slices.Clone(t)
	t.prune(q)
	if len(t) > encodedSpans {
		t.thin(slices.MaxFunc(t, func(x, y span) int { return cmp.Compare(x.To, y.To) }).To+encodedYoungest, encodedSpans)
	}
	var last span
	for _, s := range t {
		for _, n := range [...]int64{int64(s.First - last.Last), int64(s.Last - s.First), s.From - last.To, s.To - s.From} {
			b = binary.AppendVarint(b, n)
		}
		last = s
	}
	return b
}

// decode reverses encode. It returns nil for malformed input.
func decode(b []byte) (t timeline) {
	var s span
	for len(b) > 0 {
		var d [4]int64
		for i := range d {
			n, size := binary.Varint(b)
			if size <= 0 {
				return nil
			}
			d[i], b = n, b[size:]
		}
		s.First, s.From = s.Last+uint64(d[0]), s.To+d[2]
		s.Last, s.To = s.First+uint64(d[1]), s.From+d[3]
		if s.First < t.end() || s.Last < s.First || len(t) > encodedSpans {
			return nil
		}
		t = append(t, s)
	}
	return t
}
