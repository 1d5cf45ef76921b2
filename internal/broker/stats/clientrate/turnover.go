package clientrate

import (
	"slices"
	"time"

	"amqpd/queue"
)

const (
	maxWatched = 8       // returned messages of one queue
	watchFor   = 600_000 // ms without a return, after which another message may take the place
	minHoard   = 100     // deliveries
)

// Loop describes a message that clients keep returning.
type Loop struct {
	Returns     int
	First, Last int64
	Gap         int64    // between the last two returns
	User        string   // of the last client
	By          Identity // that client
	Closed      bool     // that client closed its channel or connection, and did not requeue the message
	Size        uint32   // of the message's body
}

// Hoarding describes successive consumers without a prefetch limit that have each left with many messages.
type Hoarding struct {
	Times       int
	First, Last int64
	Held        int      // by the last one
	By          Identity // the last one
}

type watched struct {
	Loop
	seq        uint64
	connection string
}

// Turnover records how the consumers of one queue leave, and what they return. It starts anew with each leader. The
// zero value is ready for use.
type Turnover struct {
	TookOver     int64     // when this leader replaced another, or 0
	Left         int64     // when a consumer last left, or 0
	LastConsumer Identity  // that consumer
	Hoarding     *Hoarding // nil, or a value that does not change

	Rejections *Rejections // nil until a client rejects a message
	Getters    *Getters    // nil until a client uses basic.get

	watched []watched
}

// Return notes that a client has given back a message. exists reports whether the queue still has one.
//
// A further return counts only if it comes from the same connection, or from one that was opened since. Workers that
// stop one after the other pass a message along, and none of them has failed at it.
func (t *Turnover) Return(now int64, seq uint64, by Client, closed bool, exists func(seq uint64) bool) {
	i := slices.IndexFunc(t.watched, func(w watched) bool { return w.seq == seq })
	if i < 0 {
		t.watched = slices.DeleteFunc(t.watched, func(w watched) bool {
			return !exists(w.seq) || len(t.watched) == maxWatched && now-w.Last > watchFor
		})
		if len(t.watched) < maxWatched {
			t.watched = append(t.watched, watched{Loop{Returns: 1, First: now, Last: now}, seq, by.Connection})
		}
		return
	}
	w := &t.watched[i]
	if by.follows(w.connection, w.Last, now) {
		w.Loop = Loop{Returns: w.Returns + 1, First: w.First, Last: now, Gap: now - w.Last, User: by.User, By: by.Identity, Closed: closed}
		w.connection = by.Connection
	}
}

// LeaveUnlimited notes that a consumer without a prefetch limit has left with deliveries. As in Return, it counts only if
// its connection was opened after the previous one had left.
func (t *Turnover) LeaveUnlimited(now int64, held int, by Client) {
	switch h := t.Hoarding; {
	case held < minHoard:
	case h == nil || now-h.Last > watchFor:
		t.Hoarding = &Hoarding{Times: 1, First: now, Last: now, Held: held, By: by.Identity}
	case time.Since(by.Opened).Milliseconds() <= now-h.Last:
		t.Hoarding = &Hoarding{Times: h.Times + 1, First: h.First, Last: now, Held: held, By: by.Identity}
	}
}

// SeqOf returns the sequence number of the message that Loop has just described.
func (t *Turnover) SeqOf(l *Loop) uint64 {
	return t.watched[slices.IndexFunc(t.watched, func(w watched) bool { return w.Loop == *l })].seq
}

// Renumber follows the messages that have got new sequence numbers.
func (t *Turnover) Renumber(moved []queue.Renumbered) {
	for _, m := range moved {
		for i := range t.watched {
			if t.watched[i].seq == m.Old {
				t.watched[i].seq = m.New
			}
		}
	}
}

// Loop returns the message in the queue that was returned most often, or nil if none was returned twice.
func (t *Turnover) Loop(exists func(seq uint64) bool) (most *Loop) {
	for _, w := range t.watched {
		if w.Returns > 1 && (most == nil || w.Returns > most.Returns) && exists(w.seq) {
			most = new(w.Loop)
		}
	}
	return most
}
