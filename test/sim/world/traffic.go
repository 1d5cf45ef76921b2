package world

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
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

	opened        time.Duration   // when its consumers began
	interruptions []time.Duration // when one of them ended
	purged        time.Duration   // when a leader last purged its queue, or counted messages for a deletion
	atomic        bool            // no fault can leave a message in two of its queues
	rereading     bool            // its stream is being read once more

	hurried       chan struct{}       // closed to end the pauses of the publishers
	burst         int                 // messages to send without a pause
	rate          int                 // the deliveries a second that its queue allows; 0 means any number
	lastConfirmed time.Duration       // when the newest confirmed message was sent
	check         func() error        // the flow's own check at the end, or nil
	afterRound    func() error        // likewise after each round
	mayRemove     func(*message) bool // whether what the clients did allows the broker to remove a message; nil means never
}

// message is what the clients know about one.
type message struct {
	ledger.Message
	traffic         *traffic
	size            int
	sent, confirmed time.Duration // confirmed is 0 until it is
	delivered       time.Duration // when a consumer last worked on it
	delay           time.Duration // the least time that it takes
	exposed         time.Duration // when a removal took it, unless it has become safe in a bin since
	hasProperties   bool          // it was published with those of traffic.publishing
	transient       bool          // it is not persistent
	waiting         bool          // its publisher is still connected, and has no answer
	arrived         bool          // a consumer has processed it
	withdrawn       bool          // it was rolled back or purged, and that was confirmed
	mayBeLost       bool          // the manual does not promise that it arrives
	damaged         bool          // on one node
	seen            bool          // a consumer has got it
	committed       bool          // a consumer has accepted it in a transaction
	resent          bool          // its publisher has sent it again, and the broker need not notice
	removedInStop   bool          // a stopping leader has removed it before its disk had it in the next queue
	failures        int           // how often consumers have requeued it in a way that counts
	publishingID    uint64        // in the stream protocol; 0 means one above its number
	bare            []byte        // what must arrive unchanged, if it was published over AMQP 1.0
	transaction     []*message    // all that were published in the same

	synced  disks    // those that have ever had it
	entries []*entry // all that it has had, on any node

	hasStaleCopy bool // a consumer removes a copy from a bin, which is no step on the way of the message. The message must still arrive
}

func (m *message) String() string {
	return fmt.Sprintf("message %d of %s (sent at %.3f s)", m.Number, m.Queue, m.sent.Seconds())
}

// label is the beginning of the body, by which the message is recognised in any encoding.
func (m *message) label() []byte { return fmt.Appendf(nil, "<<%s#%d>>", m.Queue, m.Number) }

func (m *message) body() []byte {
	const letters = "abcdefghijklmnopqrstuvw" // a prime number of them, so that a misplaced block shows
	return append(m.label(), bytes.Repeat([]byte(letters), m.size/len(letters)+2)[m.Number%len(letters):][:m.size]...)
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
		if f.route != nil {
			w.connect(f)
		}
		if f.onward {
			w.declareOut(f)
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
	return with(all, arguments)
}

// declareOut declares the second queue of a flow.
func (w *World) declareOut(f *flow) {
	var arguments object
	if f.refuses {
		arguments = refusing
	}
	if !f.toOneNode {
		w.declare(f.name+".out", "quorum", arguments)
		return
	}
	// Beside the first queue, the two share a log, whose order says nothing about the mirrors of the first.
	home := cmp.Or(w.leaderOf(f.name), w.anyNode())
	w.must(home.request("PUT", queuePath(f.name+".out"), object{"durable": true, "arguments": w.queueArguments("classic", arguments)}, nil))
}

func (w *World) trafficNamed(name string) *traffic {
	for _, t := range w.traffic {
		if t.name == name {
			return t
		}
	}
	return nil
}

// newMessage records a message that is about to be sent. The messages of one publisher must arrive in order.
func (t *traffic) newMessage(publisher string) *message {
	m := &message{
		Message: ledger.Message{Queue: t.name, Publisher: publisher, Number: len(t.messages)},
		size:    cmp.Or(t.bodySize, t.w.plan.bodySize), sent: t.w.now(), waiting: true, traffic: t, delay: t.delay, transient: t.transient,
	}
	m.size += m.Number % 5
	if t.large != 0 && m.Number%32 == 31 {
		m.size = t.large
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

func (w *World) hurryAll() {
	for _, t := range w.traffic {
		w.hurry(t.name)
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

// surge makes the publishers send many messages now, and again after random times of up to longest.
func (t *traffic) surge(messages int, longest time.Duration) {
	go func() {
		for !t.w.ending {
			t.burst = max(t.burst, messages)
			time.Sleep(rand.N(longest))
		}
	}()
}

// pause waits until the next message is due.
func (t *traffic) pause() {
	for t.outrunsRate() {
		time.Sleep(pollInterval)
	}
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
			if len(t.speaks) > 1 && rand.N(40) == 0 && !slices.ContainsFunc(own, func(m *message) bool { return m.waiting }) {
				break // for another protocol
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
	switch {
	case confirmed:
		t.confirm(m)
		t.lastConfirmed = max(t.lastConfirmed, m.sent)
	case t.refuses && t.w.calmSince(m.sent): // only a full queue explains that
		m.withdrawn = true
		if m.seen {
			t.w.violate("a withdrawn message stays so", "%v is refused after its delivery", m)
		}
	}
}

func (t *traffic) confirm(m *message) {
	t.checkSynced(m)
	t.w.checkOpen(m)
	m.confirmed = t.w.now()
	t.w.report.Confirmed++
}

// labelled yields the messages whose labels are in data.
func (w *World) labelled(data []byte) iter.Seq[*message] {
	const longest = 40 // bytes of a label
	return func(yield func(*message) bool) {
		for part := range bytes.SplitSeq(data, []byte("<<")) {
			label, _, closed := bytes.Cut(part[:min(len(part), longest)], []byte(">>"))
			name, digits, _ := bytes.Cut(bytes.TrimPrefix(label, []byte("<")), []byte("#"))
			t := w.trafficNamed(string(name))
			if t == nil || !closed {
				continue
			}
			number, err := strconv.ParseUint(string(digits), 10, 31)
			if err == nil && int(number) < len(t.messages) && !yield(t.messages[number]) {
				return
			}
		}
	}
}

// identify returns the message whose body is in data.
func (w *World) identify(data []byte) *message {
	for m := range w.labelled(data) {
		if bytes.Contains(data, m.body()) {
			return m
		}
	}
	w.violate("messages arrive as they were sent", "%.100q", data)
	return nil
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
	if t.late && !w.ending {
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
		m.arrived = t.kind == "stream" && w.cameAfter(rewinds, m.sent) && !w.confirmedInForcedEra(m) &&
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

func (t *traffic) auditRound() error {
	if t.afterRound == nil {
		return nil
	}
	return t.afterRound()
}

// settle gives a subscriber or a link the time to declare its queue, before the first publish.
func (w *World) settle() { time.Sleep(time.Second) }
