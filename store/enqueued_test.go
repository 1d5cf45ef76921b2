package store

import (
	"bytes"
	"testing"

	"amqpd/internal/plumbing/disk"
)

// Damage to a segment that is not indexed yet loses only the messages whose own bytes it hits, if the store stops cleanly.
func TestEnumeratedReads_DamageWhileRunning(t *testing.T) {
	name, cases := "/data/"+inLog(segmentName(1)), 0
	for _, kind := range []string{"bit", "zeros"} {
		for at, end := 0, 1; at < end; at++ {
			cases++
			if at > 0 && !sampled(cases, 13) {
				continue
			}
			m, x := disk.NewMemoryFS(), &readFixture{queues: map[uint64][]Entry{}}
			s := openHurried(t, readOptions(t, m))
			s.WriteDefinitions([]Change{{"a", []byte("1")}, {"b", []byte("2")}})
			for seq := range uint64(12) {
				e := Entry{Seq: seq, Size: 40}
				e.Pos = s.PutDurable(fixtureBody(e), nil, nil)
				x.queues[1] = append(x.queues[1], e)
			}
			s.Enqueue(1, x.queues[1])
			s.Wait(s.End())
			end = int(s.End())
			before := m.Content(name)
			after := lastingDamage[kind](bytes.Clone(before), at)
			m.Edit(name, func([]byte) []byte { return after })
			closeStore(t, s)
			x.wantLost(t, readOptions(t, m), 1, x.hit(name, before, m.Content(name)))
			if left := s.index.enqueued; left.bytes != 0 || len(left.segments) > 0 {
				t.Fatalf("after indexing, there is still %+v", left)
			}
		}
	}
}

func TestEnqueuedCopies_AreCompleteOrAbsent(t *testing.T) {
	x := newIndex()
	for segment := range uint32(2) {
		x.enqueued.add(segment, []byte("first"))
	}
	x.enqueued.add(1, make([]byte, maxEnqueued))
	x.enqueued.add(1, []byte("last"))
	if x.enqueuedIn(0) == nil || x.enqueuedIn(1) != nil || x.enqueued.bytes != enqueuedBlock {
		t.Errorf("got %+v", x.enqueued)
	}
}
