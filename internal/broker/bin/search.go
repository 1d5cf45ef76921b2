package bin

import (
	"cmp"

	"amqpd/internal/stream"
	"amqpd/store"
)

// Match is a message that a search has found in the bin.
type Match struct {
	Entry    *store.Entry
	Payload  []byte // valid during the call; nil if the search only counts
	Name     string // of its queue or exchange
	Fate     string
	LeftAt   int64
	Consumer Consumer
}

// Search is one step of a search in this node's share of a removal.
type Search struct {
	ID string
	Selection
	// Name, unless it is "", limits the search to the queue or exchange with that name. A deleted virtual host has many.
	Name string
	// Erases takes the matches out of the bin for good. The caller waits for the store after the last step.
	Erases bool
	// Visit gets each match, and returns false to end the step after that one. With NeedsPayload it gets the match's bytes too.
	Visit        func(m *Match) bool
	NeedsPayload bool
	// Stream does the step in the replica of a deleted stream, from an offset on. It returns where to go on, or 0 at the end.
	Stream func(r *Record, l *stream.Log, from uint64) (next uint64, err error)
}

// Search does one step from a cursor on, which it advances. It returns the number of the messages that the step has looked at, and
// whether that was the last step.
func (b *Bin) Search(s *Search, at *Cursor) (examined int, isDone bool, err error) {
	b.mu.Lock()
	x := b.removals[s.ID]
	if x == nil || at.Part >= len(x.parts) {
		b.mu.Unlock()
		return 0, true, nil
	}
	p, l := x.parts[at.Part], x.parts[at.Part].replica()
	at.Before = cmp.Or(at.Before, b.next)
	b.mu.Unlock()
	selector, err := b.newSelector(s.Selection, p.Vhost, at.Before)
	isLast := true
	switch {
	case err != nil, s.Name != "" && s.Name != p.Name:
	case l == nil:
		examined, isLast, err = b.searchBlocks(p, s, selector, at)
	case selector.allowsFate(string(p.Reason)) && selector.allowsTimes(p.At, p.At):
		at.LastExpired, err = s.Stream(&p.Record, l, at.LastExpired)
		isLast = at.LastExpired == 0
	}
	if isLast {
		at.Part, at.LastExpired = at.Part+1, 0
	}
	if s.Erases {
		b.dropIfSpent(x)
	}
	return examined, false, err
}

// searchBlocks is Search in a part without files.
func (b *Bin) searchBlocks(p *part, s *Search, selector *selector, at *Cursor) (examined int, isLast bool, err error) {
	w := b.windowAfter(p, selector, at.LastExpired)
	defer b.store.ReleaseAll(positionsOf(w.entries))
	var erased []store.Entry
	err = selector.eachMatch(b.store.NewReader(), w.entries, s.NeedsPayload, func(e *store.Entry, payload []byte) bool {
		m := Match{Entry: e, Payload: payload, Name: p.Name, Fate: p.fateOf(e), LeftAt: p.timeOf(e), Consumer: Consumer{User: p.User}}
		if p.isHistory() && s.NeedsPayload {
			b.mu.Lock()
			m.Consumer = p.consumerOf(e)
			b.mu.Unlock()
		}
		if s.Erases {
			erased = append(erased, *e)
		}
		if s.Visit(&m) {
			return true
		}
		w.upTo, w.isLast = e.Seq, false
		return false
	})
	b.take(p, erased)
	at.LastExpired = w.upTo
	return len(w.entries), w.isLast, err
}
