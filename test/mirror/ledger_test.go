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
	messages  map[string][]message // guarded by mu; by publisher and number. Millions of pointers would pause the test's clients
	published int                  // guarded by mu
	watches   map[string]*watch    // guarded by mu; by queue
	last      map[string]int       // guarded by mu; by publisher, the last number delivered without the redelivered flag
	confirmed int                  // guarded by mu
	nacked    int                  // guarded by mu
	repeated  int                  // guarded by mu; deliveries with the redelivered flag
	open      map[string]int       // guarded by mu; confirmed but undelivered messages by queue
	faults    map[string]int       // guarded by mu; violations by kind
	tolerant  bool                 // log violations instead of failing the test
}

type message struct {
	confirmed, delivered bool
	deliveredFresh       bool // was delivered without the redelivered flag
}

func newLedger(t testing.TB, tolerant bool) *ledger {
	return &ledger{
		t: t, tolerant: tolerant,
		messages: map[string][]message{}, watches: map[string]*watch{}, last: map[string]int{}, open: map[string]int{}, faults: map[string]int{},
	}
}

// find returns the record of a message, or nil. An ID is "queue.node@attempt/number". The caller holds mu.
func (l *ledger) find(id string) *message {
	publisher, n := splitID(id)
	if all := l.messages[publisher]; n >= 1 && n <= len(all) {
		return &all[n-1]
	}
	return nil
}

func splitID(id string) (publisher string, number int) {
	publisher, text, _ := strings.Cut(id, "/")
	number, _ = strconv.Atoi(text)
	return publisher, number
}

// sent records a message that is about to be published. A publisher numbers its messages from 1.
func (l *ledger) sent(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	publisher, _ := splitID(id)
	l.messages[publisher] = append(l.messages[publisher], message{})
	l.published++
}

// answered records the ack or nack of a publish.
func (l *ledger) answered(id string, ack bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !ack {
		l.nacked++
		return
	}
	m := l.find(id)
	m.confirmed = true
	if !m.delivered {
		l.open[queueOf(id)]++
	}
	l.confirmed++
	if w := l.watches[queueOf(id)]; w != nil {
		w.confirmed(id)
	}
}

// queueOf returns the queue that a message was published to.
func queueOf(id string) string { return id[:strings.LastIndexByte(id, '.')] }

// got records a delivery.
func (l *ledger) got(id string, redelivered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.find(id)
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
		publisher, n := splitID(id)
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

// watch collects the confirms of the messages that were published to a queue after it began.
type watch struct {
	before map[string]int // number of earlier messages, by publisher
	first  [3]time.Time   // first confirm, by the publisher's node
	count  int
}

func (w *watch) confirmed(id string) {
	if publisher, n := splitID(id); n > w.before[publisher] {
		w.count++
		if node := id[len(queueOf(id))+1] - '0'; w.first[node].IsZero() {
			w.first[node] = time.Now()
		}
	}
}

// resumed waits until a queue steadily confirms messages that are published from now on. It returns
// the time by which the publisher on each of nodes had the first such confirm or, without nodes, any
// publisher. ok is false on timeout.
func (l *ledger) resumed(queue string, nodes []int) (at time.Time, ok bool) {
	w := &watch{before: map[string]int{}}
	l.mu.Lock()
	for publisher, all := range l.messages {
		w.before[publisher] = len(all)
	}
	l.watches[queue] = w
	l.mu.Unlock()
	for began := time.Now(); time.Since(began) < timeout; time.Sleep(5 * time.Millisecond) {
		l.mu.Lock()
		first, count := w.first, w.count
		l.mu.Unlock()
		if count < 2*window || slices.ContainsFunc(nodes, func(i int) bool { return first[i].IsZero() }) {
			continue
		}
		at = slices.MinFunc(slices.DeleteFunc(slices.Clone(first[:]), time.Time.IsZero), time.Time.Compare)
		for _, i := range nodes {
			if first[i].After(at) {
				at = first[i]
			}
		}
		return at, true
	}
	return at, false
}

// progress waits until a queue confirms new publishes, and returns false on timeout.
func (l *ledger) progress(queue string) bool {
	_, ok := l.resumed(queue, nil)
	return ok
}

// close reports the confirmed messages that were never delivered.
func (l *ledger) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for publisher, all := range l.messages {
		for i, m := range all {
			if m.confirmed && !m.delivered {
				l.fault("lost", fmt.Sprint(publisher, "/", i+1))
			}
		}
	}
}

func (l *ledger) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := fmt.Sprintf("%d messages, %d confirmed, %d nacked, %d redelivered", l.published, l.confirmed, l.nacked, l.repeated)
	for _, kind := range slices.Sorted(maps.Keys(l.faults)) {
		text += fmt.Sprintf(", %d %s", l.faults[kind], kind)
	}
	return text
}
