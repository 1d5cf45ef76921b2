package broker

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/browse"
	"amqpd/internal/message/xdeath"
	"amqpd/internal/stream"
	"amqpd/store"
)

// This file does one step of a search, on the node that has the place. The asking node has checked the user's rights.

const (
	serviceSearch = "search"
	// searchTimeout covers one step on a slow disk.
	searchTimeout = time.Minute
	// placeErased stands in a count for the place of the messages that an erasure has taken out of the bin.
	placeErased = "erased"
)

// Found is a message that a search has found.
type Found struct {
	Browsed
	Place string // one of the places of package api
	Queue string // the name of its queue, stream or exchange

	// Offset is set for the message of a stream, which has no Position.
	Offset   uint64
	InStream bool

	// These are set in the bin. The last three may be empty.
	Removal, Fate                 string
	LeftAt                        time.Time
	User, Connection, ConsumerTag string
}

// Time returns when the message has left, or else when it has arrived.
func (f *Found) Time() time.Time {
	if f.Removal != "" {
		return f.LeftAt
	}
	return f.Arrived
}

// placeCursor is how far the search of one place has come. The zero value is the beginning.
type placeCursor struct {
	// From is the next sequence number or offset. End keeps out the messages that have come since the search of the place began.
	From, End uint64
	Bin       bin.Cursor
}

// placeRequest asks for one step in a place, which is a removal, a node's own queue of a delayed exchange, or else a queue.
type placeRequest struct {
	Vhost             string
	Removal, Exchange string
	QueueID           uint64

	Selection      bin.Selection // outside the bin, only Content counts
	Name           string        // see bin.Search
	At             placeCursor
	Limit, MaxBody int
	Counts, Erases bool

	DismissesTransfers bool // instead of a step; see Broker.dismissTransfers
}

// placeAnswer is the result of a step.
type placeAnswer struct {
	Messages []Found
	Counts   []api.Matches
	Examined int
	At       placeCursor
	IsDone   bool
	Problem  string
}

// searchOn is searchHere on the node with an ID.
func (b *Broker) searchOn(node string, r placeRequest) placeAnswer {
	switch {
	case node == b.node.ID():
		return b.searchHere(r)
	case node == "" || !peer.IsUp(b.state.View(), node):
		return placeAnswer{Problem: "its node is down"}
	}
	answer, err := peer.AskWhileUp[placeAnswer](b.node, node, serviceSearch, searchTimeout, r)
	if err != nil {
		return placeAnswer{Problem: fmt.Sprintf("node '%s' did not answer: %v", b.node.NameOf(node), err)}
	}
	return answer
}

// placeSearch is the state of one step.
type placeSearch struct {
	placeRequest
	answer placeAnswer
	b      *Broker
	filter MessageFilter
	bytes  int
}

func (b *Broker) searchHere(r placeRequest) placeAnswer {
	if r.DismissesTransfers {
		b.transfers.dismissFiltered(r.Vhost)
		return placeAnswer{}
	}
	s := placeSearch{placeRequest: r, answer: placeAnswer{At: r.At}, b: b}
	var err error
	if len(r.Selection.Content) > 0 {
		err = json.Unmarshal(r.Selection.Content, &s.filter)
	}
	switch {
	case err != nil:
	case r.Removal != "":
		err = s.inBin()
	default:
		err = s.inQueue()
	}
	if err != nil {
		s.answer.Problem = err.Error()
	}
	return s.answer
}

// add takes in a match, and reports whether the answer has room for more.
func (s *placeSearch) add(f *Found) bool {
	a := &s.answer
	if s.Counts {
		a.Counts = api.AddMatches(a.Counts, api.Matches{Place: f.Place, Queue: f.Queue, Removal: f.Removal, Messages: 1})
		return true
	}
	a.Messages, s.bytes = append(a.Messages, *f), s.bytes+len(f.Body)
	return len(a.Messages) < s.Limit && s.bytes < browseMaxBytes
}

// localPlace returns the queue that the request names.
func (s *placeSearch) localPlace() (q *localQueue, exists bool) {
	if s.Exchange == "" {
		r := s.b.queueByID(s.QueueID)
		if r == nil {
			return nil, false
		}
		return r.here(), true
	}
	if v := s.b.vhost(s.Vhost); v != nil {
		if d := v.delayedExchange(s.Exchange); d != nil {
			return d.own, true
		}
	}
	return nil, false
}

// inQueue does a step in a queue, a stream or a delay queue. The messages of one that was deleted meanwhile are in the bin.
func (s *placeSearch) inQueue() error {
	a := &s.answer
	q, exists := s.localPlace()
	switch {
	case !exists:
		a.IsDone = true
		return nil
	case q == nil:
		return errors.New("it has moved to another node; repeat the search")
	}
	t := s.b.acquire()
	defer s.b.release(t)
	t.tick()
	match, err := s.filter.compile(q.numbering(), q.vhost.hadConsumer, t.now)
	if err != nil {
		return err
	}
	if q.led != nil {
		a.At.End = cmp.Or(a.At.End, q.led.log.Stats().NextOffset)
		a.At.From, err = s.inStream(q.led.log, Found{Place: api.InStream, Queue: q.name}, &match, a.At.From, a.At.End)
		a.IsDone = a.At.From == 0
		return err
	}
	if a.At.End == 0 {
		a.At.End, _ = q.extent()
	}
	p := pager{t: t, q: q, numbering: q.numbering(), match: match, at: span{from: a.At.From, end: a.At.End}, maxBody: s.MaxBody, limit: s.Limit}
	if s.Counts {
		p.limit, p.maxBody = browseMaxMessages, 0
	}
	match.narrow(&p.at)
	p.fill()
	a.Examined, a.At.From, a.IsDone = p.page.Examined, p.page.Next, p.page.Next == 0
	for _, m := range p.page.Messages {
		if m.Unreadable && !match.indexOnly {
			return errors.New("a message cannot be read now")
		}
		f := Found{Browsed: m, Place: api.InQueue, Queue: q.def.Load().DeclaredName()}
		if q.delays != nil {
			f.Queue = q.delays.name
		}
		if q.delays != nil || m.Delayed {
			f.Place = api.Delayed
		}
		s.add(&f)
	}
	if q.deposed() {
		return errors.New("it has moved to another node; repeat the search")
	}
	return nil
}

// inStream does a step in the replica of a stream. Each match is a copy of like. It returns where to go on, or 0 at the end.
func (s *placeSearch) inStream(l *stream.Log, like Found, match *matcher, from, end uint64) (next uint64, err error) {
	scan := streamScan{log: l, name: like.Queue, match: match, from: from, end: end, maxBody: s.MaxBody}
	err = scan.run(func(m *StreamMessage) bool {
		f := like
		f.Message, f.Offset, f.InStream, f.Arrived = m.Message, m.Offset, true, time.UnixMilli(m.Time)
		return s.add(&f)
	})
	s.answer.Examined += scan.examined
	if scan.from >= end {
		return 0, err
	}
	return scan.from, err
}

// binNumbering gives the messages in this node's bin their positions.
func (b *Broker) binNumbering() browse.Numbering {
	return browse.NewNumbering(b.node.ID(), 0, "bin")
}

// inBin does a step in this node's share of a removal.
func (s *placeSearch) inBin() (err error) {
	b, a, numbering := s.b, &s.answer, s.b.binNumbering()
	search := bin.Search{ID: s.Removal, Selection: s.Selection, Name: s.Name, Erases: s.Erases, NeedsPayload: !s.Counts}
	search.Visit = func(m *bin.Match) bool {
		f := Found{Place: api.InBin, Queue: m.Name, Removal: s.Removal, Fate: m.Fate, LeftAt: wallTime(m.LeftAt)}
		if s.Erases {
			f.Place = placeErased
		}
		if !s.Counts {
			f.Message, f.Position, f.Deliveries = copyMessage(m.Payload, s.MaxBody), numbering.Position(m.Entry.Seq), int(m.Entry.Deliveries)
			f.Redelivered = m.Entry.Flags&store.FlagRedelivered != 0
			f.User, f.Connection, f.ConsumerTag = m.Consumer.User, m.Consumer.Connection, m.Consumer.Tag
		}
		return s.add(&f)
	}
	search.Stream = func(r *bin.Record, l *stream.Log, from uint64) (uint64, error) {
		match, err := s.filter.compile(numbering, b.hadConsumerIn(r.Vhost), b.clock())
		if err != nil {
			return 0, err
		}
		like := Found{Place: api.InBin, Queue: r.Name, Removal: r.ID, Fate: string(r.Reason), LeftAt: wallTime(r.At), User: r.User}
		return s.inStream(l, like, &match, from, l.Stats().NextOffset)
	}
	var examined int
	examined, a.IsDone, err = b.bin.Search(&search, &a.At.Bin)
	a.Examined += examined
	if s.Erases && (a.IsDone || err != nil) {
		b.awaitDurable(b.store.End())
	}
	return err
}

// hadConsumerIn is vhost.hadConsumer for a virtual host that may be deleted.
func (b *Broker) hadConsumerIn(vhost string) xdeath.HadConsumer {
	if v := b.vhost(vhost); v != nil {
		return v.hadConsumer
	}
	return func(string) bool { return true }
}

func (h binHost) Compile(vhost string, content []byte) (bin.Matcher, error) {
	var filter MessageFilter
	if err := json.Unmarshal(content, &filter); err != nil {
		return nil, err
	}
	match, err := filter.compile(h.b.binNumbering(), h.b.hadConsumerIn(vhost), h.b.clock())
	return binMatcher{&match}, err
}

// binMatcher implements bin.Matcher.
type binMatcher struct{ *matcher }

func (m binMatcher) Entry(e *store.Entry) bool   { return m.entry(&peeked{Entry: *e}) }
func (m binMatcher) Reads() bool                 { return !m.indexOnly }
func (m binMatcher) Payload(payload []byte) bool { return m.payload(payload) }
