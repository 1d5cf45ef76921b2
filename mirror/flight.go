package mirror

import (
	"slices"

	"amqpd/store"
)

// Flight tracks, on the leader's node, the batches that were sent on a connection and are not
// acknowledged yet.
type Flight struct {
	last uint64
	sent []sentPart // in batch order
}

type sentPart struct {
	n, queue uint64
	join     uint32
	at       Place
}

// Next starts a batch and returns its number.
func (f *Flight) Next() uint64 {
	f.last++
	return f.last
}

// Note adds a part to the current batch, with the place returned by Leader.Part.
func (f *Flight) Note(p *Part, at Place) {
	f.sent = append(f.sent, sentPart{f.last, p.Queue, p.Join, at})
}

// Synced calls synced for each part that s acknowledges.
func (f *Flight) Synced(s *Synced, synced func(queue uint64, join uint32, at Place)) {
	n := 0
	for ; n < len(f.sent) && f.sent[n].n <= s.N; n++ {
		if p := &f.sent[n]; !slices.Contains(s.Refused, Refusal{p.queue, p.join}) {
			synced(p.queue, p.join, p.at)
		}
	}
	f.sent = slices.Delete(f.sent, 0, n)
}

// Intake tracks, on the mirror's node, the batches of a connection that are logged but not yet
// durable.
type Intake struct{ noted []intake }

type intake struct {
	n       uint64
	end     store.LSN
	refused []Refusal
}

// Note records that batch n, except for the refused parts, was logged before LSN end.
func (i *Intake) Note(n uint64, end store.LSN, refused []Refusal) {
	i.noted = append(i.noted, intake{n, end, refused})
}

// Synced returns the acknowledgement to send now that the log is durable up to durable. some is false
// if there is nothing to acknowledge.
func (i *Intake) Synced(durable store.LSN) (s Synced, some bool) {
	n := 0
	for ; n < len(i.noted) && i.noted[n].end <= durable; n++ {
		s.N = i.noted[n].n
		for _, r := range i.noted[n].refused {
			if !slices.Contains(s.Refused, r) {
				s.Refused = append(s.Refused, r)
			}
		}
	}
	i.noted = slices.Delete(i.noted, 0, n)
	return s, n > 0
}
