package queue

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/policy"
	"amqpd/store"
)

// broker is a fake broker that performs the effects of one queue. It counts references, tracks logged
// entries and outstanding deliveries, and fails on any violation of the Effects contract. The scripts
// and the random test both use it.
type broker struct {
	q        *Queue
	settings policy.Settings
	now      int64
	fx       Effects

	names  map[store.Pos]string
	refs   map[store.Pos]int // reference count per position
	log    map[uint64]store.Entry
	logged uint64 // highest Seq ever logged
	upTo   uint64 // entries below it may have been delivered
	out    map[*Consumer][]store.Pos
	seqs   map[store.Pos]uint64 // sequence numbers of outstanding deliveries
	err    error

	letters []Dead // dead-lettered messages that are still entries
	mode    mode
}

// mode is the way in which a caller drives a queue.
type mode int

const (
	// plainMode is that of a new queue: each operation completes at once, and lists its dead letters.
	plainMode mode = iota
	// brokerMode is the one that package broker uses: DeferLimits, LimitSteps and KeepLetters.
	brokerMode
)

func newBroker(s policy.Settings, durable bool, m mode) *broker {
	b := &broker{
		settings: s, now: 1000, mode: m,
		names: map[store.Pos]string{}, refs: map[store.Pos]int{},
		log: map[uint64]store.Entry{}, out: map[*Consumer][]store.Pos{}, seqs: map[store.Pos]uint64{},
	}
	b.q = b.newQueue(durable)
	return b
}

// newQueue returns an empty queue in the mode of b.
func (b *broker) newQueue(durable bool) *Queue {
	q := New(7, durable, b.settings)
	if b.mode == brokerMode {
		q.DeferLimits()
		q.LimitSteps()
		q.KeepLetters()
	}
	return q
}

// completeOperation adds the effects of the calls that must follow each operation.
func (b *broker) completeOperation() {
	b.written()
	if b.mode == plainMode || b.q.Deleted() {
		return
	}
	b.q.EnforceLimits(b.now, &b.fx)
	for b.endStep(); b.q.Unfinished() || b.q.Purging(); b.endStep() {
		b.q.Tick(b.now, &b.fx)
		b.written()
		b.q.EnforceLimits(b.now, &b.fx)
	}
	b.q.NoteLetters(b.now, &b.fx)
	for b.q.MaySendOwed() {
		var window Effects
		b.q.SendOwed(nil, &window)
		b.fx.DeadLetter = append(b.fx.DeadLetter, window.DeadLetter...)
	}
}

// endStep checks the budget of a step, and gives the next step a new budget.
func (b *broker) endStep() {
	if err := b.q.VerifyStep(&b.fx); err != nil {
		b.fail("%w", err)
	}
	b.fx.used = stepUse{}
}

func (b *broker) fail(format string, args ...any) {
	if b.err == nil {
		b.err = fmt.Errorf(format, args...)
	}
}

// message allocates a position with one reference for a named message.
func (b *broker) message(name string) store.Pos {
	p := store.Pos(len(b.names) + 1)
	b.names[p] = name
	b.refs[p] = 1
	return p
}

// pos returns the position of the newest message with that name.
func (b *broker) pos(name string) store.Pos {
	for p := store.Pos(len(b.names)); p > 0; p-- {
		if b.names[p] == name {
			return p
		}
	}
	return 0
}

func (b *broker) release(p store.Pos) {
	if b.refs[p] != 1 {
		b.fail("%s is released and has %d references", b.names[p], b.refs[p])
	}
	delete(b.refs, p)
}

// handed records an outstanding delivery.
func (b *broker) handed(c *Consumer, d Delivery) {
	if d.Seq == 0 {
		b.fail("%s is outstanding under no number", b.names[d.Pos])
	}
	b.out[c] = append(b.out[c], d.Pos)
	b.seqs[d.Pos] = d.Seq
}

// take removes outstanding deliveries and returns their numbers as ranges.
func (b *broker) take(c *Consumer, ps []store.Pos) []store.Range {
	var f Effects
	for _, p := range ps {
		i := slices.Index(b.out[c], p)
		if i < 0 {
			b.fail("%s is not outstanding", b.names[p])
			return nil
		}
		b.out[c] = slices.Delete(b.out[c], i, i+1)
		f.settle(b.seqs[p])
	}
	return f.Settled
}

// leaving builds a Leaving from consumers and all their deliveries. A nil consumer stands for Get.
func (b *broker) leaving(cs []*Consumer, unsent []store.Pos) (l Leaving) {
	ranges := func(ps []store.Pos) []store.Range {
		var f Effects
		slices.SortFunc(ps, func(x, y store.Pos) int { return cmp.Compare(b.seqs[x], b.seqs[y]) })
		for _, p := range ps {
			f.settle(b.seqs[p])
		}
		return f.Settled
	}
	var held []store.Pos
	for _, c := range cs {
		held = append(held, b.out[c]...)
		delete(b.out, c)
		if c != nil {
			l.Consumers = append(l.Consumers, c)
		}
	}
	l.Held, l.Unsent = ranges(held), ranges(unsent)
	return l
}

// halt calls Halt. That ends the budget of steps because a node then stops, but the tests go on with the same queue.
func (b *broker) halt(l Leaving) {
	b.q.Halt(l, &b.fx)
	if b.mode == brokerMode {
		b.q.LimitSteps()
	}
}

// perform carries out the pending effects in the order that Effects requires and returns a
// line-by-line description. REQUIRES: completeOperation.
func (b *broker) perform() []string {
	var lines []string
	say := func(what string, items []string) {
		if len(items) > 0 {
			lines = append(lines, what+" "+strings.Join(items, " "))
		}
	}
	say("persist", b.performPersist())
	say("dead", b.performDead())
	say("settled", b.performSettled())
	if b.fx.Delivered != 0 {
		b.upTo = max(b.upTo, b.fx.Delivered)
		say("delivered", []string{fmt.Sprintf("<%d", b.fx.Delivered)})
	}
	say("deliver", b.performDeliver())
	var released, cancelled []string
	for _, p := range b.fx.Release {
		released = append(released, b.names[p])
		b.release(p)
	}
	say("release", released)
	for _, c := range b.fx.Cancelled {
		cancelled = append(cancelled, c.Tag)
	}
	say("cancelled", cancelled)
	if b.fx.Delete {
		lines = append(lines, "delete")
	}
	b.fx.Reset()
	if err := b.q.Verify(); err != nil {
		b.fail("%w", err)
	}
	b.verify()
	return lines
}

// written removes the no-ack deliveries that stayed in the queue.
func (b *broker) written() {
	for i := range b.fx.Deliver {
		b.end(&b.fx.Deliver[i])
	}
}

func (b *broker) end(d *Delivery) {
	if d.Stays {
		b.q.Remove([]store.Range{{From: d.Seq, To: d.Seq}}, &b.fx)
		d.Stays = false
	}
}

func (b *broker) performPersist() (items []string) {
	for _, e := range b.fx.Persist {
		if e.Seq <= b.logged {
			b.fail("seq %d is logged after %d", e.Seq, b.logged)
		}
		if !e.Note() && b.refs[e.Pos] == 0 {
			b.fail("%s is logged after its release", b.names[e.Pos])
		}
		b.logged = e.Seq
		b.log[e.Seq] = e
		items = append(items, b.entryText(e))
	}
	return items
}

// entryText formats an entry as name@seq, followed by its level, delivery count and deadline if they
// are not 0, and by ! if it may have been delivered. The note that makes messages dead letters is note@seq.
func (b *broker) entryText(e store.Entry) string {
	if e.Note() {
		return fmt.Sprintf("note@%d", e.Seq)
	}
	s := fmt.Sprintf("%s@%d", b.names[e.Pos], e.Seq)
	if e.Priority > 0 {
		s += fmt.Sprintf("/p%d", e.Priority)
	}
	if e.Deliveries > 0 {
		s += fmt.Sprintf("/x%d", e.Deliveries)
	}
	if e.Expiry > 0 {
		s += fmt.Sprintf("/until%d", e.Expiry)
	}
	if e.Flags&store.FlagRedelivered != 0 {
		s += "!"
	}
	return s
}

func (b *broker) performDead() (items []string) {
	for _, d := range b.fx.DeadLetter {
		_, inLog := b.log[d.Seq]
		if d.Persistent != inLog {
			b.fail("%s is dead-lettered with persistent %t, logged %t", b.names[d.Pos], d.Persistent, inLog)
		}
		items = append(items, fmt.Sprintf("%s:%s", b.names[d.Pos], d.Reason))
		if d.Stays {
			b.letters = append(b.letters, d)
		} else {
			b.release(d.Pos)
		}
	}
	return items
}

func (b *broker) performSettled() (items []string) {
	for _, r := range b.fx.Settled {
		for seq := r.From; seq <= r.To; seq++ {
			if _, ok := b.log[seq]; !ok && !b.q.logAll {
				b.fail("seq %d is settled and not in the log", seq)
			}
			delete(b.log, seq)
		}
		items = append(items, fmt.Sprintf("%d-%d", r.From, r.To))
	}
	return items
}

func (b *broker) performDeliver() (items []string) {
	for _, d := range b.fx.Deliver {
		items = append(items, d.Consumer.Tag+"<-"+b.deliveryText(d))
		if b.refs[d.Pos] == 0 {
			b.fail("%s is delivered after its release", b.names[d.Pos])
		}
		if !d.Consumer.NoAck {
			b.handed(d.Consumer, d)
		}
	}
	return items
}

// deliveryText formats a delivery as its name, ! if it is redelivered, and its delivery count.
func (b *broker) deliveryText(d Delivery) string {
	s := b.names[d.Pos]
	if d.Redelivered {
		s += "!"
	}
	if d.Count > 0 {
		s += fmt.Sprint(d.Count)
	}
	return s
}

// verify checks that every reference belongs to an entry and that every logged entry is in the log.
func (b *broker) verify() {
	n, logged := 0, 0
	for e := range b.q.Entries() {
		n++
		if b.refs[e.Pos] != 1 {
			b.fail("entry %s has %d references", b.names[e.Pos], b.refs[e.Pos])
		}
		if l, ok := b.log[e.Seq]; ok {
			logged++
			if l.Pos != e.Pos || l.Expiry != e.Expiry || l.Size != e.Size || l.Priority != e.Priority {
				b.fail("the log has %s as %+v, the queue as %+v", b.names[e.Pos], l, e)
			}
		}
	}
	if n != len(b.refs) {
		b.fail("%d references for %d entries", len(b.refs), n)
	}
	inLog := len(b.log) - b.loggedNotes()
	if st := b.q.Stats(); !b.q.Deleted() && (logged != inLog || logged != st.Persistent) {
		b.fail("%d entries are logged, the log has %d, the queue counts %d", logged, inLog, st.Persistent)
	}
	if st := b.q.Stats(); st.Unacked+st.Ready+b.q.Letters() != n {
		b.fail("%d entries, %d ready, %d unacknowledged", n, st.Ready, st.Unacked)
	}
}

func (b *broker) loggedNotes() (n int) {
	for _, e := range b.log {
		if e.Note() {
			n++
		}
	}
	return n
}

// restart rebuilds the queue from the log.
func (b *broker) restart() {
	entries, next := b.recovered()
	b.refs, b.out, b.letters = map[store.Pos]int{}, map[*Consumer][]store.Pos{}, nil
	for _, e := range entries {
		if !e.Note() {
			b.refs[e.Pos] = 1
		}
	}
	b.q = b.newQueue(b.q.Durable())
	for some := range slices.Chunk(entries, 7) {
		b.q.Restore(some, 0)
	}
	b.q.Restore(nil, next)
	b.q.Touch(b.now)
	if b.mode == brokerMode {
		b.q.Begin(b.now, &b.fx)
		b.q.ResumeOverflow()
	}
}

// recovered returns the entries that the store would recover after a crash.
func (b *broker) recovered() (entries []store.Entry, next uint64) {
	for _, e := range b.log {
		if e.Seq < b.upTo {
			e.Flags |= store.FlagRedelivered
		}
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b store.Entry) int { return int(int64(a.Seq - b.Seq)) })
	return entries, b.logged + 1
}

// tokens is a gate that allows n deliveries.
type tokens struct{ n int }

func (t *tokens) Take() bool {
	if t.n == 0 {
		return false
	}
	t.n--
	return true
}
