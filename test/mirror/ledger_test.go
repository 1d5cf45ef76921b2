package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// ledger records, for every message, whether it was confirmed and whether it was delivered.
type ledger struct {
	t testing.TB

	mu        sync.Mutex
	messages  map[string]*message // guarded by mu; by ID
	last      map[string]int      // guarded by mu; by publisher, the last number delivered without the redelivered flag
	confirmed int                 // guarded by mu
	safe      map[string]int      // guarded by mu; confirmed messages by queue
	nacked    int                 // guarded by mu
	repeated  int                 // guarded by mu; deliveries with the redelivered flag
	open      map[string]int      // guarded by mu; confirmed but undelivered messages by queue
	faults    map[string]int      // guarded by mu; violations by kind
	tolerant  bool                // log violations instead of failing the test
}

type message struct {
	confirmed, delivered bool
	deliveredFresh       bool // was delivered without the redelivered flag
}

func newLedger(t testing.TB, tolerant bool) *ledger {
	return &ledger{
		t: t, tolerant: tolerant,
		messages: map[string]*message{}, last: map[string]int{}, safe: map[string]int{}, open: map[string]int{}, faults: map[string]int{},
	}
}

// sent records a message that is about to be published.
func (l *ledger) sent(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages[id] = &message{}
}

// answered records the ack or nack of a publish.
func (l *ledger) answered(id string, ack bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !ack {
		l.nacked++
		return
	}
	m := l.messages[id]
	m.confirmed = true
	if !m.delivered {
		l.open[queueOf(id)]++
	}
	l.confirmed++
	l.safe[queueOf(id)]++
}

// queueOf returns the queue that a message was published to.
func queueOf(id string) string { return id[:strings.LastIndexByte(id, '.')] }

// got records a delivery.
func (l *ledger) got(id string, redelivered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.messages[id]
	switch {
	case m == nil:
		l.fault("invented", id)
		return
	case redelivered:
		l.repeated++
	case m.deliveredFresh:
		l.fault("twice without the redelivered flag", id)
	default:
		m.deliveredFresh = true
		publisher, number, _ := strings.Cut(id, "/")
		n, _ := strconv.Atoi(number)
		if last, has := l.last[publisher]; has && last > n {
			l.fault("out of order", fmt.Sprintf("%s after number %d; redelivered earlier: %t", id, last, m.delivered))
		}
		l.last[publisher] = n
	}
	if m.confirmed && !m.delivered {
		l.open[queueOf(id)]--
	}
	m.delivered = true
}

// fault counts a violation, and reports the first five of each kind. The caller holds mu.
func (l *ledger) fault(kind, which string) {
	l.faults[kind]++
	switch {
	case l.faults[kind] > 5:
	case l.tolerant:
		l.t.Logf("%s: %s", kind, which)
	default:
		l.t.Errorf("%s: %s", kind, which)
	}
}

// missing counts the messages of queues that are confirmed but not yet delivered.
func (l *ledger) missing(queues ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range queues {
		n += l.open[q]
	}
	return n
}

// confirmedCount returns the number of confirmed messages.
func (l *ledger) confirmedCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.confirmed
}

// progress waits until a queue confirms new publishes, and returns false on timeout.
func (l *ledger) progress(queue string) bool {
	l.t.Helper()
	confirmed := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.safe[queue]
	}
	was := confirmed()
	for began := time.Now(); confirmed() <= was+4*window; time.Sleep(5 * time.Millisecond) { // more than can have been in flight
		if time.Since(began) > timeout {
			return false
		}
	}
	return true
}

// close reports the confirmed messages that were never delivered.
func (l *ledger) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, m := range l.messages {
		if m.confirmed && !m.delivered {
			l.fault("lost", id)
		}
	}
}

func (l *ledger) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := fmt.Sprintf("%d messages, %d confirmed, %d nacked, %d redelivered", len(l.messages), l.confirmed, l.nacked, l.repeated)
	for _, kind := range slices.Sorted(maps.Keys(l.faults)) {
		text += fmt.Sprintf(", %d %s", l.faults[kind], kind)
	}
	return text
}
