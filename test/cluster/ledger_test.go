package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// ledger records what the clients know about their messages. A message's body is "connection/number":
// the name of its publisher's connection and a sequence number.
type ledger struct {
	mu        sync.Mutex
	confirmed map[string]string // maps each confirmed message to its queue
	settled   map[string]bool   // the broker may have received an ack
	found     map[string]bool   // found by the latest audit
	groups    map[string]int    // messages per queue, by transaction name
	last      map[string]int    // highest number found, by connection and queue
	total     int               // messages confirmed in all rounds
	twice     int
}

func newLedger() *ledger {
	l := &ledger{}
	l.clear()
	return l
}

// clear forgets all messages. It is called when the queues are empty.
func (l *ledger) clear() {
	l.confirmed, l.settled, l.found = map[string]string{}, map[string]bool{}, map[string]bool{}
	l.groups, l.last = map[string]int{}, map[string]int{}
}

// confirm records that messages were confirmed.
func (l *ledger) confirm(queue string, messages ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range messages {
		l.confirmed[m] = queue
	}
	l.total += len(messages)
}

// settle records that a message is about to be acknowledged.
func (l *ledger) settle(message string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.settled[message] = true
}

// group records that the named transaction publishes n messages to each queue.
func (l *ledger) group(name string, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.groups[name] = n
}

// find records a message found in a queue. Unless it is redelivered or dead-lettered, it must arrive
// after the earlier messages of its connection.
func (l *ledger) find(t testing.TB, queue, message string, redelivered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.found[message+" "+queue] {
		l.twice++
		return
	}
	l.found[message+" "+queue], l.found[message] = true, true
	connection, number, _ := strings.Cut(message, "/")
	n, _ := strconv.Atoi(number)
	connection += " " + queue
	if last, ok := l.last[connection]; ok && !redelivered && n < last && queue != dying[1] {
		t.Errorf("order: %s arrived after number %d in %s", message, last, queue)
	}
	l.last[connection] = max(l.last[connection], n)
}

// missing returns the number of confirmed messages that were neither found nor acknowledged, and an
// example.
func (l *ledger) missing() (n int, one string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for m, queue := range l.confirmed {
		if !l.found[m] && !l.settled[m] {
			n++
			one = m + " of " + queue
		}
	}
	return n, one
}

// torn describes a broken transaction, or returns "". On each node a transaction must be complete or
// absent, and complete if its commit was answered.
func (l *ledger) torn() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, n := range l.groups {
		for _, queue := range paired {
			found := 0
			for i := range n {
				if l.found[fmt.Sprintf("%s/%d %s", name, i, queue)] {
					found++
				}
			}
			if _, committed := l.confirmed[name+"/0"]; found != n && (found != 0 || committed) {
				return fmt.Sprintf("%d of the %d messages of transaction %s are in %s", found, n, name, queue)
			}
		}
	}
	return ""
}
