package ledger

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Message identifies a message in a queue. A publisher numbers its messages without large gaps, from 0 or 1.
type Message struct {
	Queue, Publisher string
	Number           int
}

// Parse returns the message whose body is "publisher/number", or just a number. Any other body gives a message that
// was never sent.
func Parse(queue, body string) Message {
	at := strings.LastIndexByte(body, '/')
	number, err := strconv.Atoi(body[at+1:])
	if err != nil {
		return Message{queue, body, -1}
	}
	return Message{queue, body[:max(at, 0)], number}
}

func (m Message) String() string { return fmt.Sprintf("%s/%d of %s", m.Publisher, m.Number, m.Queue) }

// Rules is a set of further guarantees to check.
type Rules uint8

const (
	// InOrder means that a publisher's messages arrive in order, except those that are flagged as redelivered.
	InOrder Rules = 1 << iota
	// FlaggedInOrder adds that no new message arrives after a later one that was flagged, as when a queue is drained.
	FlaggedInOrder
	// RepeatsFlagged means that no message arrives twice without the redelivered flag.
	RepeatsFlagged
)

// Totals counts what a ledger has recorded.
type Totals struct {
	Sent, Confirmed, Nacked int
	Redelivered             int // deliveries with that flag
	Doubled                 int // deliveries of a message after its first
}

// Ledger records what clients know about their messages. It is safe for concurrent use.
type Ledger struct {
	report func(format string, args ...any)
	rules  Rules

	mu         sync.Mutex
	series     map[source]*series // guarded by mu
	missing    map[string]int     // guarded by mu; by queue
	violations map[string]int     // guarded by mu; by kind
	totals     Totals             // guarded by mu
}

type source struct{ queue, publisher string }

// series holds the messages of a source.
type series struct {
	states []state // by number. Millions of pointers would pause the test's clients
	last   int     // the number that the next new message must not fall below
}

type state struct {
	sent, confirmed, delivered bool
	unflagged                  bool // it was delivered without the redelivered flag
}

// New returns a ledger that passes violations to report, which is usually a test's Errorf.
func New(report func(format string, args ...any), rules Rules) *Ledger {
	return &Ledger{report: report, rules: rules, series: map[source]*series{}, missing: map[string]int{}, violations: map[string]int{}}
}

// Sent records a message that is about to be published.
func (l *Ledger) Sent(m Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := source{m.Queue, m.Publisher}
	s := l.series[from]
	if s == nil {
		s = &series{}
		l.series[from] = s
	}
	for len(s.states) <= m.Number {
		s.states = append(s.states, state{})
	}
	s.states[m.Number].sent = true
	l.totals.Sent++
}

// find returns nil if the message was never sent. REQUIRES mu.
func (l *Ledger) find(m Message) (*series, *state) {
	s := l.series[source{m.Queue, m.Publisher}]
	if s == nil || m.Number < 0 || m.Number >= len(s.states) || !s.states[m.Number].sent {
		return nil, nil
	}
	return s, &s.states[m.Number]
}

// Answered records the ack or nack of a message that was Sent.
func (l *Ledger) Answered(m Message, ack bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !ack {
		l.totals.Nacked++
		return
	}
	_, st := l.find(m)
	if !st.confirmed && !st.delivered {
		l.missing[m.Queue]++
	}
	st.confirmed = true
	l.totals.Confirmed++
}

// Settled records a delivery to which no Rules apply.
func (l *Ledger) Settled(m Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.arrive(m)
}

// arrive is find for a message that has been delivered. REQUIRES mu.
func (l *Ledger) arrive(m Message) (s *series, st *state, again bool) {
	s, st = l.find(m)
	switch {
	case st == nil:
		l.violate("invented", m)
		return nil, nil, false
	case st.delivered:
		l.totals.Doubled++
	case st.confirmed:
		l.missing[m.Queue]--
	}
	again, st.delivered = st.delivered, true
	return s, st, again
}

// Delivered records a delivery, and checks the Rules.
func (l *Ledger) Delivered(m Message, redelivered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, st, again := l.arrive(m)
	switch {
	case st == nil:
	case redelivered:
		l.totals.Redelivered++
		if l.rules&FlaggedInOrder != 0 {
			s.last = max(s.last, m.Number)
		}
	case again && l.rules&RepeatsFlagged == 0:
	case st.unflagged:
		l.violate("twice without the redelivered flag", m)
	default:
		if l.rules&InOrder != 0 && m.Number < s.last {
			l.violate("out of order", fmt.Sprintf("%v after number %d; redelivered earlier: %t", m, s.last, again))
		}
		st.unflagged, s.last = true, m.Number
	}
}

// violate counts a violation, and reports the first five of each kind. REQUIRES mu.
func (l *Ledger) violate(kind string, which any) {
	l.violations[kind]++
	if l.violations[kind] <= 5 {
		l.report("%s: %v", kind, which)
	}
}

// Arrived reports whether a message has been delivered.
func (l *Ledger) Arrived(m Message) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, st := l.find(m)
	return st != nil && st.delivered
}

// Missing counts the messages of queues that are confirmed but not yet delivered.
func (l *Ledger) Missing(queues ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range queues {
		n += l.missing[q]
	}
	return n
}

// ReportLost reports the confirmed messages that were never delivered.
func (l *Ledger) ReportLost() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for from, s := range l.series {
		for number, st := range s.states {
			if st.confirmed && !st.delivered {
				l.violate("lost", Message{from.queue, from.publisher, number})
			}
		}
	}
}

// Totals returns the counts so far.
func (l *Ledger) Totals() Totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totals
}

func (l *Ledger) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.totals
	text := fmt.Sprintf("%d messages, %d confirmed, %d nacked, %d redelivered, %d doubled", t.Sent, t.Confirmed, t.Nacked, t.Redelivered, t.Doubled)
	for _, kind := range slices.Sorted(maps.Keys(l.violations)) {
		text += fmt.Sprintf(", %d %s", l.violations[kind], kind)
	}
	return text
}
