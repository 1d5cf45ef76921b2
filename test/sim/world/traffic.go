package world

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"amqpd/test/internal/ledger"
)

// idleQueue has no messages. It is there to be moved.
const idleQueue = "idle"

// traffic is a flow that is running.
type traffic struct {
	*flow
	w        *World
	ledger   *ledger.Ledger
	messages []*message

	hurried       chan struct{}       // closed to end the pauses of the publishers
	burst         int                 // messages to send without a pause
	lastConfirmed time.Duration       // when the newest confirmed message was sent
	check         func() error        // the flow's own check at the end, or nil
	mayRemove     func(*message) bool // whether what the clients did allows the broker to remove a message; nil means never
}

// message is what the clients know about one.
type message struct {
	ledger.Message
	size            int
	sent, confirmed time.Duration // confirmed is 0 until it is
	delivered       time.Duration // when a consumer last worked on it
	hasProperties   bool          // it was published with those of traffic.publishing
	waiting         bool          // its publisher is still connected, and has no answer
	arrived         bool          // a consumer has processed it
	withdrawn       bool          // it was rolled back or purged, and that was confirmed
	mayBeLost       bool          // the manual does not promise that it arrives
	damaged         bool          // on one node
}

func (m *message) String() string {
	return fmt.Sprintf("message %d of %s (sent at %.3f s)", m.Number, m.Queue, m.sent.Seconds())
}

// label is the beginning of the body, by which the message is recognised in any encoding.
func (m *message) label() []byte { return fmt.Appendf(nil, "<<%s#%d>>", m.Queue, m.Number) }

func (m *message) body() []byte {
	return append(m.label(), bytes.Repeat([]byte{'a' + byte(m.Number%26)}, m.size)...)
}

func (w *World) startTraffic() {
	w.put("policies/%2F/"+idleQueue, mirrorPolicy(idleQueue, "exactly", 2, 1))
	w.declare(idleQueue, "classic", nil)
	for _, f := range w.plan.flows {
		if f.policy != nil {
			w.put("policies/%2F/"+f.policy["pattern"].(string)[1:], f.policy)
		}
		if !f.temporary {
			w.declare(f.name, f.kind, f.arguments)
		}
	}
	w.verify(afterRepair) // a new queue confirms with fewer replicas until it has all
	for _, f := range w.plan.flows {
		t := &traffic{flow: f, w: w, hurried: make(chan struct{})}
		t.ledger = ledger.New(func(format string, args ...any) {
			w.violate("deliveries are in order, and repeats flagged", format, args...)
		}, f.rules)
		w.traffic = append(w.traffic, t)
		w.report.Flows = append(w.report.Flows, f.name)
		f.start(t)
	}
}

func (w *World) put(path string, body object) { w.must(w.anyNode().request("PUT", path, body, nil)) }

func (w *World) declare(queue, kind string, arguments object) {
	w.put(queuePath(queue), object{"durable": true, "arguments": w.queueArguments(kind, arguments)})
}

// queueArguments adds those for a kind of queue, by default quorum.
func (w *World) queueArguments(kind string, arguments object) object {
	kind = cmp.Or(kind, "quorum")
	all := object{"x-queue-type": kind}
	if kind == "quorum" && w.plan.generation != "3" { // the default limit would drop a message whose consumers often fail
		all["x-delivery-limit"] = -1
	}
	for name, value := range arguments {
		all[name] = value
	}
	return all
}

func (w *World) bind(exchange, key, queue string) {
	w.must(w.anyNode().request("POST", "bindings/%2F/e/"+exchange+"/q/"+queue, object{"routing_key": key}, nil))
}

func (w *World) trafficNamed(name string) *traffic {
	for _, t := range w.traffic {
		if t.name == name {
			return t
		}
	}
	return nil
}

// visit runs work on a connection to the node. A timeout other than 0 closes the connection.
func (n *node) visit(port int, timeout time.Duration, work func(net.Conn) error) error {
	c, err := net.DialTimeout("tcp", n.address(port), 2*time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	if timeout > 0 {
		defer time.AfterFunc(timeout, func() { c.Close() }).Stop()
	}
	return work(c)
}

// client runs work on a random node, and again whenever it returns. It has no timeout, so a client that the broker
// leaves hanging stays so, and an invariant notices.
func (w *World) client(name string, port int, work func(net.Conn) error) {
	go func() {
		for {
			n := w.anyNode()
			_ = n.visit(port, 0, func(c net.Conn) error {
				w.logf("  %s connects to %v from %v", name, n, c.LocalAddr())
				w.logf("  %s ends: %v", name, work(c))
				return nil
			})
			time.Sleep(200*time.Millisecond + rand.N(600*time.Millisecond))
		}
	}()
}

// newMessage records a message that is about to be sent. The messages of one publisher must arrive in order.
func (t *traffic) newMessage(publisher string) *message {
	m := &message{
		Message: ledger.Message{Queue: t.name, Publisher: publisher, Number: len(t.messages)},
		size:    cmp.Or(t.bodySize, t.w.plan.bodySize), sent: t.w.now(), waiting: true, mayBeLost: t.unread,
	}
	if t.large && m.Number%32 == 31 {
		m.size = largeBody
	}
	t.messages = append(t.messages, m)
	t.ledger.Sent(m.Message)
	t.tracef(m, "is sent")
	return m
}

// hurry sometimes makes a queue's publisher send a few messages now. Most rules matter only to a message that is on its
// way while something changes, and a high steady rate would cost too much.
func (w *World) hurry(queue string) {
	t := w.trafficNamed(queue)
	if t != nil && rand.N(3) == 0 {
		t.wake()
	}
}

// wake ends the pauses of the publishers.
func (t *traffic) wake() {
	close(t.hurried)
	t.hurried = make(chan struct{})
}

// keepBusy hurries random publishers for some time.
func (w *World) keepBusy(span time.Duration) {
	for end := w.now() + span; w.now() < end; time.Sleep(rand.N(400 * time.Millisecond)) {
		w.hurry(w.traffic[rand.N(len(w.traffic))].name)
	}
}

// pause waits until the next message is due.
func (t *traffic) pause() {
	if t.burst > 0 {
		t.burst--
		time.Sleep(time.Duration(rand.N(2)) * time.Millisecond)
		return
	}
	select {
	case <-time.After(rand.N(1100 * time.Millisecond)):
	case <-t.hurried:
		t.burst += rand.N(5)
	}
}

// outgoing yields the messages for one connection, at the flow's pace.
func (t *traffic) outgoing() iter.Seq[*message] {
	return func(yield func(*message) bool) {
		var own []*message
		publisher := t.w.now().String()
		for {
			t.pause()
			if t.w.ending {
				continue
			}
			own = append(own, t.newMessage(publisher))
			if !yield(own[len(own)-1]) {
				break
			}
		}
		for _, m := range own {
			m.waiting = false
		}
	}
}

// oneByOne sends messages until send fails, each after the answer to the previous one.
func (t *traffic) oneByOne(send func(*message) (confirmed bool, err error)) error {
	for m := range t.outgoing() {
		confirmed, err := send(m)
		if err != nil {
			return err
		}
		t.answer(m, confirmed)
	}
	return nil
}

func (t *traffic) answer(m *message, confirmed bool) {
	t.tracef(m, "is confirmed: %t", confirmed)
	m.waiting = false
	if confirmed {
		m.confirmed = t.w.now()
		t.lastConfirmed = max(t.lastConfirmed, m.sent)
		t.w.report.Confirmed++
	}
}

// identify returns the message whose body is in data.
func (w *World) identify(data []byte) *message {
	label, _, _ := bytes.Cut(data[bytes.LastIndex(data, []byte("<<"))+1:], []byte(">>"))
	name, digits, _ := bytes.Cut(bytes.TrimPrefix(label, []byte("<")), []byte("#"))
	t := w.trafficNamed(string(name))
	number, err := strconv.Atoi(string(digits))
	if t == nil || err != nil || number >= len(t.messages) || !bytes.Contains(data, t.messages[number].body()) {
		w.violate("messages arrive as they were sent", "%.100q", data)
	}
	return t.messages[number]
}

// deliver checks a delivery, and returns its message when the consumer has worked on it.
func (t *traffic) deliver(data []byte, redelivered bool) *message {
	w := t.w
	m := w.identify(data)
	t.tracef(m, "is delivered, flagged: %t", redelivered)
	switch {
	case m.Queue != t.name:
		w.violate("messages arrive as they were sent", "%v arrives in %s", m, t.name)
	case m.withdrawn && w.remembers(m.sent):
		w.violate("a withdrawn message stays so", "%v", m)
	case t.seamless && w.round.has(handsOver) && m.sent > w.roundBegan && t.ledger.Arrived(m.Message):
		w.violate("a handover repeats no delivery", "%v", m)
	case m.arrived && t.kind != "stream" && !w.mayRepeat(m):
		w.violate("a message returns only near a fault", "%v was last delivered at %.3f s", m, m.delivered.Seconds())
	case w.early(m, t.delay):
		w.violate("no message is early", "%v", m)
	}
	if w.remembers(m.sent) {
		t.ledger.Delivered(m.Message, redelivered)
	}
	if !w.ending && rand.N(4) == 0 {
		time.Sleep(rand.N(100 * time.Millisecond))
	}
	for w.stalls > 0 {
		time.Sleep(pollInterval)
	}
	m.delivered = w.now()
	return m
}

// early reports whether less than delay has passed since m was sent.
func (w *World) early(m *message, delay time.Duration) bool {
	return w.now() < m.sent+delay-w.clockError-time.Millisecond // the broker counts whole milliseconds
}

// mayRepeat reports whether a message that a consumer has processed may come again. A fault can undo a recent
// acknowledgement, and the repeat may arrive in the next round. A lost disk can undo any.
func (w *World) mayRepeat(m *message) bool {
	const recent = 15 * time.Second
	return m.delivered > w.previousBegan-recent || w.cameAfter(losesDisk, m.sent)
}

func (t *traffic) tracef(m *message, format string, args ...any) {
	if t.name == t.w.options.follow {
		t.w.logf("  message %d %s", m.Number, fmt.Sprintf(format, args...))
	}
}

func (t *traffic) confirmsAgain() error {
	if !t.w.ending && t.lastConfirmed <= t.w.repaired {
		return errors.New("no new message was confirmed")
	}
	return nil
}

func (t *traffic) allAnswered() error {
	for _, m := range t.messages {
		if m.waiting && m.sent <= t.w.repaired {
			return errors.New(m.String())
		}
	}
	return nil
}

func (t *traffic) allArrived() error {
	w := t.w
	if t.backlog && !w.ending {
		return nil
	}
	var missing []*message
	setAside := sync.OnceValue(w.setAside)
	for _, m := range t.messages {
		if m.confirmed == 0 || m.arrived || m.mayBeLost || m.sent > w.repaired {
			continue
		}
		if t.mayRemove != nil && t.mayRemove(m) {
			m.mayBeLost = true
			continue
		}
		m.arrived = t.kind == "stream" && w.cameAfter(rewinds, m.sent) &&
			slices.ContainsFunc(setAside(), func(file []byte) bool { return bytes.Contains(file, m.label()) })
		missing = append(missing, m)
	}
	if len(missing) > 0 {
		return fmt.Errorf("%d are missing, first %v", len(missing), missing[0])
	}
	return nil
}

func (t *traffic) audit() error {
	if t.check == nil {
		return nil
	}
	return t.check()
}

// settle gives a subscriber or a link the time to declare its queue, before the first publish.
func (w *World) settle() { time.Sleep(time.Second) }
