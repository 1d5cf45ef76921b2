package queue

import (
	"cmp"
	"fmt"
	"slices"

	"amqpd/internal/policy"
	"amqpd/store"
)

// model is a naive queue built from sorted slices. It is written from the specification, not from the
// implementation.
type model struct {
	s       policy.Settings
	durable bool
	ready   []*modelMessage
	unacked []*modelMessage
	age     int              // arrival number of the next message
	line    []*modelConsumer // consumers that can take a message, in round-robin order
	all     []*modelConsumer
	active  *Consumer // the single active consumer
	yields  bool      // it gets no more messages, because another consumer has a higher priority
	taken   int       // messages that have left the head, except returned ones
	idle    int64
	holds   int // deliveries so far that need a settlement

	// State of a replicated queue; see mirrored_test.go. The test driver maintains next.
	logAll              bool
	keepsLetters        bool
	notesLetters        bool // a dead letter stays a dead letter through a restart or failover
	next, ceiling, seen uint64
	firstLed            uint64          // the first sequence number of the current leader
	letters             []*modelMessage // dead-lettered messages that are still entries
	limitsDue           bool            // enforce the limits when the ceiling advances

	// reached is one past the last delivered sequence number. passed is the value of next at the last
	// delivery of a message that had no sequence number.
	reached, passed uint64

	// Results of the last operation.
	delivered, dead []string
	released        []store.Pos
}

type modelMessage struct {
	Message
	seq               uint64
	level, age, count int
	deadline          int64 // 0 means none
	delivery          int   // the value of holds at its latest delivery
	redelivered       bool
	with              *modelConsumer
	why               string // the reason for which it is a dead letter
}

type modelConsumer struct {
	c       *Consumer
	gate    *tokens // separate from the real consumer's gate
	unacked int
	closed  bool // blocked by its gate
}

func (m *model) quorum() bool { return m.s.Kind == policy.Quorum }

func (m *model) begin() { m.delivered, m.dead, m.released = nil, nil, nil }

func (m *model) hold(x *modelMessage) {
	m.holds++
	x.delivery, m.unacked = m.holds, append(m.unacked, x)
}

// rank orders the levels. In a quorum queue, returned messages (1) precede high ones (2).
func (m *model) rank(x *modelMessage) int {
	if m.quorum() && x.level == 1 {
		return 3
	}
	return x.level
}

// sort puts the ready messages in the order of delivery.
func (m *model) sort() {
	slices.SortFunc(m.ready, func(a, b *modelMessage) int { return cmp.Or(m.rank(b)-m.rank(a), a.age-b.age) })
	if m.quorum() {
		m.ready = m.interleave(m.ready, m.taken)
	}
}

// interleave returns the messages of a quorum queue in the order of delivery, from the given turn on.
func (m *model) interleave(list []*modelMessage, turn int) []*modelMessage {
	var by [3][]*modelMessage
	for _, x := range list {
		by[x.level] = append(by[x.level], x)
	}
	for list = by[1]; len(by[0]) > 0 && len(by[2]) > 0; turn++ {
		from := 0
		if m.s.TwoPriorities && turn%3 != 2 || by[2][0].age < by[0][0].age {
			from = 2
		}
		list, by[from] = append(list, by[from][0]), by[from][1:]
	}
	return slices.Concat(list, by[2], by[0])
}

// pop removes the next message to be delivered.
func (m *model) pop() *modelMessage {
	head := m.ready[0]
	if m.ready = m.ready[1:]; head.level != 1 {
		m.taken++
	}
	return head
}

// finish removes a message for good.
func (m *model) finish(msg *modelMessage, why string) {
	if why != "" && m.s.DeadLetter {
		m.deadLetter(msg, why)
	} else {
		m.released = append(m.released, msg.Pos)
	}
}

// deadLetter sends a message to the dead-letter exchange.
func (m *model) deadLetter(msg *modelMessage, why string) {
	m.dead = append(m.dead, fmt.Sprintf("%d:%s", msg.Pos, why))
	if m.keepsLetters {
		msg.why = why
		m.letters = append(m.letters, msg)
	}
}

// expire drops expired messages from the head of each level, the highest first.
func (m *model) expire(now int64) {
	for level := 255; level >= 0; level-- {
		for {
			i := slices.IndexFunc(m.ready, func(x *modelMessage) bool { return x.level == level })
			if i < 0 || m.ready[i].deadline == 0 || m.ready[i].deadline > now {
				break
			}
			m.finish(m.ready[i], "expired")
			m.ready = slices.Delete(m.ready, i, i+1)
		}
	}
	m.sort()
}

func (m *model) bytes() (n int64) {
	for _, msg := range m.ready {
		n += int64(msg.Size)
	}
	return n
}

func (m *model) over(length int, bytes int64) bool {
	return m.s.MaxLength >= 0 && int64(length) > m.s.MaxLength || m.s.MaxBytes >= 0 && bytes > m.s.MaxBytes
}

// held reports whether the ceiling blocks the next message.
func (m *model) held() bool { return len(m.ready) > 0 && m.ready[0].seq >= m.ceiling }

// dropsHead reports whether the length limits push out old messages, instead of refusing new ones.
func (m *model) dropsHead() bool {
	return m.s.Overflow == policy.DropHead || (m.s.Overflow == policy.RejectPublishDLX && m.quorum())
}

func (m *model) dropHead() bool {
	dropped := false
	if m.held() && len(m.line) > 0 && m.over(len(m.ready), m.bytes()) {
		m.limitsDue = true // postponed until the ceiling advances
		return false
	}
	if m.dropsHead() {
		for len(m.ready) > 0 && m.over(len(m.ready), m.bytes()) {
			m.finish(m.pop(), "maxlen")
			dropped = true
		}
	}
	return dropped
}

func (m *model) refuses(size uint32) bool {
	switch {
	case m.dropsHead():
		return false
	case m.quorum():
		return m.over(len(m.ready), m.bytes())
	}
	return m.over(len(m.ready)+1, m.bytes()+int64(size))
}

// turn returns the first waiting consumer of the highest priority whose gate is open. Consumers found
// with a closed gate stop waiting.
func (m *model) turn() *modelConsumer {
	for len(m.line) > 0 {
		best := m.line[0]
		for _, mc := range m.line {
			if mc.c.Priority > best.c.Priority {
				best = mc
			}
		}
		if best.gate == nil || best.gate.Take() {
			return best
		}
		best.closed = true
		m.leave(best)
	}
	return nil
}

func (m *model) leave(mc *modelConsumer) {
	m.line = slices.DeleteFunc(m.line, func(x *modelConsumer) bool { return x == mc })
}

func (m *model) hand(msg *modelMessage, mc *modelConsumer) {
	m.reach(msg)
	m.delivered = append(m.delivered,
		fmt.Sprintf("%s<-%d redelivered=%t count=%d", mc.c.Tag, msg.Pos, msg.redelivered || msg.seq < m.seen, msg.count))
	m.leave(mc)
	if mc.c.NoAck {
		m.finish(msg, "")
	} else {
		msg.with = mc
		m.hold(msg)
		mc.unacked++
	}
	if !mc.full(m) {
		m.line = append(m.line, mc)
	}
}

// reach records a delivery.
func (m *model) reach(msg *modelMessage) {
	if msg.seq == NoCeiling {
		m.passed = m.next
	} else {
		m.reached = max(m.reached, msg.seq+1)
	}
}

// undoDeliveries marks unsent messages as redelivered if a later message has been delivered.
func (m *model) undoDeliveries(unsent []*modelMessage) {
	slices.SortFunc(unsent, func(a, b *modelMessage) int { return cmp.Compare(b.seq, a.seq) })
	for i, x := range unsent {
		if x.seq+1 != m.reached || x.seq < m.passed {
			for _, late := range unsent[i:] {
				late.redelivered = true
			}
			return
		}
		m.reached = x.seq
	}
}

func (mc *modelConsumer) full(m *model) bool {
	limit := mc.c.Prefetch
	if limit == 0 && m.quorum() {
		limit = 2000
	}
	return !mc.c.NoAck && limit > 0 && mc.unacked >= limit
}

func (m *model) dispatch(now int64) {
	for len(m.ready) > 0 && len(m.line) > 0 {
		if head := m.ready[0]; head.deadline != 0 && head.deadline <= now {
			for i := 0; i >= 0 && m.ready[i].deadline != 0 && m.ready[i].deadline <= now; {
				m.finish(m.ready[i], "expired")
				m.ready = slices.Delete(m.ready, i, i+1)
				i = slices.IndexFunc(m.ready, func(x *modelMessage) bool { return x.level == head.level })
			}
			m.sort()
			continue
		}
		if m.held() {
			return
		}
		mc := m.turn()
		if mc == nil {
			return
		}
		m.hand(m.pop(), mc)
	}
}

func (m *model) publish(now int64, msg Message) Outcome {
	m.expire(now)
	if m.refuses(msg.Size) {
		if m.s.Overflow == policy.RejectPublishDLX && m.s.DeadLetter && !msg.Elsewhere {
			m.dead = append(m.dead, fmt.Sprintf("%d:maxlen", msg.Pos))
			if m.notesLetters { // it becomes an entry, like any other dead letter
				m.letters = append(m.letters, &modelMessage{Message: msg, why: "maxlen"})
			}
			return RefusedDead
		}
		return Refused
	}
	x := &modelMessage{Message: msg, age: m.age, redelivered: msg.Redelivered, seq: m.next}
	m.age++
	if m.s.MaxPriority > 0 && !m.quorum() {
		x.level = int(min(msg.Priority, m.s.MaxPriority))
	}
	if m.s.TwoPriorities && msg.Priority > 4 {
		x.level = 2
	}
	for _, ttl := range []int64{m.s.MessageTTL, msg.TTL} {
		if ttl >= 0 && (x.deadline == 0 || now+ttl < x.deadline) {
			x.deadline = now + ttl
		}
	}
	if len(m.ready) == 0 && (!msg.Redelivered || m.ceiling >= m.firstLed) {
		if mc := m.turn(); mc != nil {
			if mc.c.NoAck {
				x.seq = NoCeiling // it never gets a sequence number
			}
			m.taken++
			m.hand(x, mc)
			return Accepted
		}
	}
	m.ready = append(m.ready, x)
	m.sort()
	if m.dropHead() || x.deadline != 0 && x.deadline <= now {
		m.expire(now)
	}
	return Accepted
}

func (m *model) pass(size uint32) *modelConsumer {
	if len(m.ready) > 0 || m.refuses(size) {
		return nil
	}
	for len(m.line) > 0 {
		best := slices.MaxFunc(m.line, func(a, b *modelConsumer) int { return int(a.c.Priority - b.c.Priority) })
		switch {
		case !best.c.NoAck:
			return nil
		case best.gate == nil || best.gate.Take():
			m.passed = m.next
			m.taken++
			m.leave(best)
			m.line = append(m.line, best)
			return best
		}
		best.closed = true
		m.leave(best)
	}
	return nil
}

// take removes outstanding messages in the order given.
func (m *model) take(mc *modelConsumer, ps []store.Pos) (taken []*modelMessage) {
	for _, p := range ps {
		i := slices.IndexFunc(m.unacked, func(x *modelMessage) bool { return x.Pos == p })
		taken = append(taken, m.unacked[i])
		m.unacked = slices.Delete(m.unacked, i, i+1)
	}
	if mc != nil {
		wasFull := mc.full(m)
		mc.unacked -= len(ps)
		if wasFull && !mc.full(m) && !mc.closed && m.serves(mc) {
			m.line = append(m.line, mc)
		}
	}
	return taken
}

// serves reports whether mc is subscribed and not on standby.
func (m *model) serves(mc *modelConsumer) bool {
	return slices.Contains(m.all, mc) && (!m.s.SingleActiveConsumer || mc.c == m.active && !m.yields)
}

// preempt hands the queue to a consumer with a higher priority than the single active one, once that
// holds no messages.
func (m *model) preempt() {
	if !m.s.ActivePreempts || !m.s.SingleActiveConsumer || len(m.all) == 0 {
		return
	}
	active := m.all[slices.IndexFunc(m.all, func(mc *modelConsumer) bool { return mc.c == m.active })]
	best := slices.MaxFunc(m.all, func(a, b *modelConsumer) int { return cmp.Compare(a.c.Priority, b.c.Priority) })
	if best.c.Priority == active.c.Priority {
		if m.yields && !active.full(m) {
			m.line = append(m.line, active)
		}
		m.yields = false
		return
	}
	m.leave(active)
	active.closed = false
	if m.yields = active.unacked > 0; !m.yields {
		m.active = best.c
		m.line = append(m.line, best)
	}
}

func (m *model) settle(now int64, mc *modelConsumer, ps []store.Pos, how Settlement) {
	taken := m.take(mc, ps)
	m.preempt()
	if how == Requeue {
		m.requeue(now, taken, nil, m.s.DeliveryLimit >= 0, false)
		m.serve(now)
		return
	}
	for _, x := range taken {
		m.finish(x, map[Settlement]string{Ack: "", Discard: "rejected"}[how])
	}
	m.dispatch(now)
}

// requeue puts outstanding messages back in their original order. unsent lists those that never
// reached a consumer. If spare is set, the delivery limit is not enforced.
func (m *model) requeue(now int64, taken []*modelMessage, unsent []store.Pos, front, spare bool) {
	slices.SortStableFunc(taken, func(a, b *modelMessage) int {
		if m.quorum() {
			return m.rank(b) - m.rank(a)
		}
		return 0
	})
	m.undoDeliveries(slices.DeleteFunc(slices.Clone(taken), func(x *modelMessage) bool { return !slices.Contains(unsent, x.Pos) }))
	var back, exhausted []*modelMessage
	for _, x := range taken {
		x.with = nil
		if !slices.Contains(unsent, x.Pos) {
			x.redelivered = true
			x.count++
			if m.quorum() && m.s.DeliveryLimit >= 0 && int64(x.count) > m.s.DeliveryLimit {
				if !spare {
					exhausted = append(exhausted, x)
					continue
				}
				x.count = int(m.s.DeliveryLimit)
			}
		}
		back = append(back, x)
	}
	for _, x := range m.byDelivery(exhausted) {
		m.finish(x, "delivery_limit")
	}
	for _, x := range m.byDelivery(back) {
		if m.quorum() {
			x.redelivered = x.redelivered || x.seq < m.seen
			x.age, x.level, x.seq = m.age, 0, m.next
			m.age++
			m.next++
			if front {
				x.level = 1
			}
		}
		m.ready = append(m.ready, x)
	}
	m.sort()
}

// byDelivery puts messages from several levels of a quorum queue in the order of their deliveries. The list
// must be sorted by level.
func (m *model) byDelivery(list []*modelMessage) []*modelMessage {
	if m.quorum() && len(list) > 0 && list[0].level != list[len(list)-1].level {
		slices.SortFunc(list, func(a, b *modelMessage) int { return a.delivery - b.delivery })
	}
	return list
}

// serve resumes delivery after a requeue. Limits apply only to the messages that no consumer can take.
func (m *model) serve(now int64) {
	m.expire(now)
	m.dispatch(now)
	m.limitsDue = true
	m.enforce(now)
}

// enforce drops messages over the limits if that check was postponed.
func (m *model) enforce(now int64) {
	if m.limitsDue {
		m.limitsDue = false
		if m.dropHead() {
			m.expire(now)
		}
	}
}

// end removes consumers and picks the next single active consumer.
func (m *model) end(now int64, cs []*modelConsumer) {
	active := len(m.all) > 0 && slices.ContainsFunc(cs, func(mc *modelConsumer) bool { return mc.c == m.active })
	m.all = slices.DeleteFunc(m.all, func(x *modelConsumer) bool { return slices.Contains(cs, x) })
	for _, mc := range cs {
		m.leave(mc)
	}
	switch {
	case len(cs) == 0:
	case len(m.all) == 0:
		m.idle, m.active, m.yields = now, nil, false
	case m.s.SingleActiveConsumer && active:
		next := m.all[0]
		for _, x := range m.all {
			if (!m.quorum() || m.s.ActivePreempts) && x.c.Priority > next.c.Priority {
				next = x
			}
		}
		m.active, m.yields = next.c, false
		m.line = append(m.line, next)
	}
	m.preempt()
}

// due returns the time of the next required Tick, for message TTL or x-expires.
func (m *model) due() int64 {
	due, seen := int64(0), map[int]bool{}
	if m.s.Expires >= 0 && len(m.all) == 0 {
		due = m.idle + m.s.Expires
	}
	for _, x := range m.ready {
		if !seen[x.level] && x.deadline != 0 && (due == 0 || x.deadline < due) {
			due = x.deadline
		}
		seen[x.level] = true
	}
	return due
}
