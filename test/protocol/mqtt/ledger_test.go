package mqtt

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// nodeChoice draws the node to which a client connects.
var nodeChoice = testseed.New()

// ledger follows numbered messages from a publisher to a subscriber. Both keep their sessions as the
// standard says, and reconnect to any address.
type ledger struct {
	t         *testing.T
	qos       int
	addresses *atomic.Pointer[[]string]
	stop      atomic.Bool // the publisher sends no new message

	mu           sync.Mutex
	conns        [2]*wire
	acknowledged int // the publisher has completed the messages before this one
	arrivals     map[int]int
	done         bool
	sent         bool // the publisher has stopped
}

// ledgerWindow is the number of the publisher's unfinished messages.
const ledgerWindow = 20

func (l *ledger) hello(role int) hello {
	return hello{id: fmt.Sprint("ledger-", l.qos, "-", role), resume: true, expiry: 3600}
}

// run reconnects one of the two clients until the ledger is done.
func (l *ledger) run(role int, converse func(*wire) error) {
	for ; ; time.Sleep(10 * time.Millisecond) {
		all := *l.addresses.Load()
		w, present, err := greet(all[nodeChoice.IntN(len(all))], l.hello(role))
		l.mu.Lock()
		done := l.done
		l.conns[role] = w
		l.mu.Unlock()
		if err == nil {
			if !present {
				l.t.Errorf("the session of %s is lost", w.id)
			}
			done = done || converse(w) == nil
			w.conn.Close()
		}
		if done {
			return
		}
	}
}

func (l *ledger) publish() {
	type unfinished struct {
		message
		released bool
	}
	var window []*unfinished
	next := 0
	l.run(0, func(w *wire) error {
		for _, u := range window {
			if u.dup = true; u.released {
				_ = w.write(packet(pubrel, u.id)) // errors show in the read
			} else {
				_ = w.write(w.packetOf(u.message))
			}
		}
		for !l.stop.Load() || len(window) > 0 {
			for ; len(window) < ledgerWindow && !l.stop.Load(); next++ {
				m := message{topic: fmt.Sprint("ledger/", l.qos), qos: l.qos, id: uint16(next%100 + 1), payload: strconv.Itoa(next)}
				if slices.ContainsFunc(window, func(u *unfinished) bool { return u.id == m.id }) {
					break
				}
				window = append(window, &unfinished{message: m})
				_ = w.write(w.packetOf(m))
			}
			first, body, err := w.read()
			if err != nil || first == disconnect || first != pubcomp && len(body) > 2 && body[2] >= 0x80 {
				return fmt.Errorf("got %#x %q: %w", first, body, err)
			}
			i := slices.IndexFunc(window, func(u *unfinished) bool { return u.id == binary.BigEndian.Uint16(body) })
			if first == pubrec {
				window[i].released = true
				_ = w.write(packet(pubrel, window[i].id))
				continue
			}
			window = slices.Delete(window, i, i+1)
			l.mu.Lock()
			l.acknowledged = next - len(window)
			l.mu.Unlock()
		}
		return nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = true
}

func (l *ledger) consume() {
	received := map[uint16]bool{}
	l.run(1, func(w *wire) error {
		for {
			first, body, err := w.read()
			switch {
			case err != nil || first == disconnect:
				return fmt.Errorf("got %#x: %w", first, err)
			case first == pubrel:
				id := binary.BigEndian.Uint16(body)
				delete(received, id)
				_ = w.write(packet(pubcomp, id))
				continue
			}
			m := w.parse(first, body)
			if n, _ := strconv.Atoi(m.payload); !received[m.id] {
				l.mu.Lock()
				l.arrivals[n]++
				l.mu.Unlock()
			}
			received[m.id] = l.qos == 2
			_ = w.write(packet([]int{1: puback, 2: pubrec}[l.qos], m.id))
		}
	})
}

// progress waits until the subscriber has some more messages.
func (l *ledger) progress() {
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.arrivals)
	}
	before := count()
	must.Eventually(l.t, fmt.Sprint("deliveries with QoS ", l.qos), func() bool { return count() >= before+3*ledgerWindow })
}

func (l *ledger) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.conns {
		if w != nil {
			w.conn.Close()
		}
	}
}

// finish waits for all acknowledged messages, and returns the number of duplicates.
func (l *ledger) finish() (duplicates int) {
	l.stop.Store(true)
	must.Eventually(l.t, fmt.Sprintf("no acknowledged message with QoS %d is missing", l.qos), func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.sent && len(l.arrivals) == l.acknowledged
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	for n := range l.acknowledged {
		if duplicates += l.arrivals[n] - 1; l.arrivals[n] == 0 {
			l.t.Errorf("message %d with QoS %d is lost", n, l.qos)
		}
	}
	l.t.Logf("QoS %d: %d messages, %d duplicates", l.qos, l.acknowledged, duplicates)
	return duplicates
}

// runLedgers runs a ledger with QoS 1 and one with QoS 2 through faults, and returns the duplicates of QoS 2.
func runLedgers(t *testing.T, addresses []string, faults int, fault func(round int, ledgers []*ledger) []string) int {
	var at atomic.Pointer[[]string]
	at.Store(&addresses)
	var ledgers []*ledger
	var clients sync.WaitGroup
	defer clients.Wait()
	for qos := 1; qos <= 2; qos++ {
		l := &ledger{t: t, qos: qos, addresses: &at, arrivals: map[int]int{}}
		ledgers = append(ledgers, l)
		dial(t, addresses[0], l.hello(0)).bye()
		dial(t, addresses[0], l.hello(1)).subscribe(fmt.Sprint("ledger/", qos), qos).bye()
		clients.Go(l.publish)
		clients.Go(l.consume)
		defer func() {
			l.mu.Lock()
			l.done = true
			l.mu.Unlock()
			l.cut()
		}()
	}
	for round := range faults {
		for _, l := range ledgers {
			l.progress()
		}
		at.Store(new(fault(round, ledgers)))
	}
	ledgers[0].finish()
	return ledgers[1].finish()
}

func faults(t *testing.T, usual uint64) int { return int(node.Setting(t, "MQTT_FAULTS", usual)) }

// Lost connections alone repeat no message with QoS 2, whichever node the clients come back to. The manual makes an exception
// for a node that needs over a second to answer, which happens on a busy machine. The other nodes log that.
func TestLedger_LostConnections(t *testing.T) {
	nodes, at := startCluster(t)
	rounds := faults(t, 15)
	duplicates := runLedgers(t, at, rounds, func(_ int, ledgers []*ledger) []string {
		for _, l := range ledgers {
			l.cut()
		}
		return at
	})
	stalled := slices.ContainsFunc(nodes, func(n *node.Node) bool {
		return strings.Contains(n.Log(), "a node is slow to store retained messages and sessions")
	})
	if !stalled {
		same(t, "duplicates with QoS 2", duplicates, 0)
		return
	}
	t.Log("a node has stalled, so a reconnect may have repeated its window")
	if duplicates > rounds*ledgerWindow {
		t.Errorf("%d duplicates with QoS 2 are more than a window per reconnect", duplicates)
	}
}

func TestLedger_Crashes(t *testing.T) {
	n, address := start(t)
	rounds := faults(t, 1)
	duplicates := runLedgers(t, []string{address}, rounds, func(int, []*ledger) []string {
		n.Kill()
		n.Restart()
		return []string{addressOf(t, n, "mqtt")}
	})
	if duplicates > rounds*ledgerWindow {
		t.Errorf("%d duplicates with QoS 2 are more than a window per crash", duplicates)
	}
}

// With replicated queues the sessions go on while a node is down.
func TestLedger_Failover(t *testing.T) {
	nodes, at := startCluster(t, "--mqtt-queue-type", "quorum")
	runLedgers(t, at, faults(t, 1), func(round int, ledgers []*ledger) []string {
		i := round % len(nodes)
		nodes[i].Kill()
		for _, l := range ledgers {
			l.progress()
		}
		nodes[i].Restart()
		at = slices.Clone(at)
		at[i] = addressOf(t, nodes[i], "mqtt")
		for _, queue := range []string{"ledger-1-1qos1", "ledger-2-1qos2"} {
			awaitReplicas(t, nodes[i], "mqtt-subscription-"+queue)
		}
		return at
	})
}

func awaitReplicas(t *testing.T, n *node.Node, queue string) {
	must.Eventually(t, "the replicas of "+queue, func() bool {
		var q struct {
			Copies []struct {
				InSync bool `json:"in_sync"`
			}
		}
		get(t, n, "/api/queues/%2F/"+queue, &q)
		return len(q.Copies) == 3 && q.Copies[0].InSync && q.Copies[1].InSync && q.Copies[2].InSync
	})
}
