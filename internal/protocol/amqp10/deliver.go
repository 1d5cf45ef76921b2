package amqp10

import (
	"slices"
	"time"

	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

const (
	// deliveryOverhead is about the memory of a message apart from its bytes.
	deliveryOverhead = 128
	// maxKept is the size in bytes of a connection's waiting deliveries from which no more replies wait.
	maxKept = 16 << 20
	// maxHead is the size in bytes of the largest conn.head that is kept.
	maxHead = 8 << 10
	// firstCreditDelay lets Proton for Python read the answer to its attach by itself. Proton sends credit with the attach,
	// and handles a message from the same read before the application has its receiver. RabbitMQ takes longer to open a
	// stream. Queues have no delay, because their messages would meanwhile go to other consumers.
	firstCreditDelay = 2 * time.Millisecond
)

// delivery is a message on its way to the client.
type delivery struct {
	link       *outLink
	tag        uint64         // the broker's; 0 if that awaits no settlement
	id         frame.Optional // set with the first frame
	head, rest []byte         // yet to be sent
	kept       int            // its part of conn.kept; 0 while it borrows its bytes
}

// AppendDelivery implements [protocol.Encoder].
func (c *conn) AppendDelivery(b []byte, number uint16, m *protocol.Delivery) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	var d delivery
	if s := c.session(number); s != nil {
		d.link = s.consumers[m.Consumer]
	}
	l := d.link
	if l == nil {
		return b
	}
	if !l.noAck {
		d.tag = m.Tag
	}
	if m.Header == nil || m.Encoded != nil {
		d.head, d.rest = amqp10.AppendStreamed(c.head[:0], m.Encoded, m.Offset)
	} else {
		history := amqp10.History{Redelivered: m.Redelivered, Failures: m.Failures, ForJMS: l.jms}
		d.head, d.rest = amqp10.AppendMessage(c.head[:0], m.Envelope, m.Header, m.Body, history)
	}
	if cap(d.head) <= maxHead {
		c.head = d.head
	}
	size := uint64(len(d.head) + len(d.rest))
	switch {
	case l.detached || l.failing:
	case l.maxSize > 0 && size > l.maxSize:
		l.failLater(frame.Errorf(frame.MessageTooLarge, "a message of %d bytes exceeds the link's limit of %d", size, l.maxSize))
	case l.forReplies:
		return l.appendReply(b, &d)
	case l.mayTake(size):
		return l.appendDelivery(b, &d)
	default:
		l.failLater(errKept)
	}
	l.failing = !l.noAck || l.copies // later deliveries must not overtake this one, unless they would be lost
	l.unsent = addTag(l.unsent, d.tag)
	return b
}

// appendDelivery spends credit on d, and sends it or makes it wait for the window. REQUIRES conn.mu.
func (l *outLink) appendDelivery(b []byte, d *delivery) []byte {
	s := l.s
	l.taken++
	l.count++
	l.credit -= min(l.credit, 1) // it may have been chosen before the client lowered its credit
	if len(s.waiting) == 0 {
		var done bool
		if b, done = s.appendTransfers(b, d); done {
			return b
		}
	}
	s.waiting, s.paused = append(s.waiting, s.c.keep(d)), true
	l.waiting++
	s.ch.Pause()
	return b
}

// keep returns d with bytes of its own. REQUIRES mu.
func (c *conn) keep(d *delivery) delivery {
	if d.kept == 0 {
		d.head, d.rest = nil, slices.Concat(d.head, d.rest)
		d.kept = len(d.rest) + deliveryOverhead
		c.countKept(d.kept)
	}
	return *d
}

// appendTransfers appends as many frames of d as the window allows. REQUIRES conn.mu.
func (s *session) appendTransfers(b []byte, d *delivery) (_ []byte, done bool) {
	room := int(s.c.sendFrameMax) - frame.TransferOverhead
	t := frame.Transfer{Handle: d.link.handle, Settled: d.link.noAck && d.link.senderMode != frame.SendUnsettled, More: true}
	for ; s.window > 0 && t.More; s.window-- {
		if !d.id.Set {
			d.id = frame.Some(s.unsettled.add(d.link, d.tag))
		}
		head := d.head[:min(len(d.head), room)]
		rest := d.rest[:min(len(d.rest), room-len(head))]
		d.head, d.rest = d.head[len(head):], d.rest[len(rest):]
		t.ID, t.More = d.id, len(d.head)+len(d.rest) > 0
		b = t.Append(b, s.channel, head, rest)
		s.nextOutgoing++
	}
	if !t.More {
		s.c.countKept(-d.kept)
	}
	return b, !t.More
}

// setWindow adopts the client's window, and sends what has waited for it.
func (s *session) setWindow(w *frame.Flow) {
	s.c.mu.Lock()
	s.window, s.remoteOutgoingWindow = frame.Remaining(w.IncomingWindow, w.NextIncomingID.N, s.nextOutgoing), w.OutgoingWindow
	if s.window == 0 {
		s.paused = true
		s.ch.Pause()
	}
	paused := s.paused
	s.c.mu.Unlock()
	if paused {
		s.emit(s.appendWaiting)
		s.resume()
	}
}

func (s *session) appendWaiting(b []byte) []byte {
	for len(s.waiting) > 0 {
		var done bool
		if b, done = s.appendTransfers(b, &s.waiting[0]); !done {
			return b
		}
		l := s.waiting[0].link
		s.waiting[0], s.waiting = delivery{}, s.waiting[1:]
		l.waiting--
		b = l.appendReport(l.appendActivity(b))
	}
	s.waiting = nil
	return b
}

// resume resumes a paused channel if it can send. If a delivery slips in between, the next one pauses it again.
func (s *session) resume() {
	s.c.mu.Lock()
	due := s.paused && len(s.waiting) == 0 && s.window > 0
	s.paused = s.paused && !due
	s.c.mu.Unlock()
	if due {
		s.ch.Resume()
	}
}

// dropWaiting removes the waiting deliveries of a link, and returns their tags. REQUIRES conn.mu.
func (s *session) dropWaiting(of *outLink) (tags []protocol.TagRange) {
	s.waiting = slices.DeleteFunc(s.waiting, func(d delivery) bool {
		if d.link != of {
			return false
		}
		s.c.countKept(-d.kept)
		tags = addTag(tags, d.tag)
		return true
	})
	return tags
}

// flow adopts the client's credit.
func (l *outLink) flow(w *frame.Flow) error {
	if !w.Properties.Value().Get("txn-id").Absent() {
		return l.fail(frame.Errorf(frame.NotImplemented, "transactional acquisition is not supported"))
	}
	s := l.s
	s.c.mu.Lock()
	if w.Credit.Set {
		l.credit = frame.Remaining(w.Credit.N, w.DeliveryCount.N, l.count)
	}
	if !l.forReplies && (w.Drain || l.serial == 0 && min(l.credit, w.IncomingWindow) < ampleCredit) {
		s.c.coalescing.off = true
	}
	l.serial++
	l.report, l.echo = nil, l.echo || w.Echo
	f := protocol.Flow{Consumer: l.consumer, UpTo: l.taken + uint64(l.credit), Drain: w.Drain, Echo: l.echo, Serial: l.serial}
	untold, timedOut := l.activity != 0, l.timedOut
	s.c.mu.Unlock()
	if untold {
		s.emit(l.appendActivity)
	}
	if l.forReplies || timedOut { // the broker has no consumer that would answer
		l.flowReplies(f)
		return nil
	}
	if l.startsLate && f.Serial == 1 && !f.Drain && !f.Echo {
		l.flowLater(f)
		return nil
	}
	return s.check(s.ch.Flow(f))
}

// flowLater passes a flow to the broker after firstCreditDelay, unless another flow has replaced it by then.
func (l *outLink) flowLater(f protocol.Flow) {
	time.AfterFunc(firstCreditDelay, func() {
		l.s.later(func() error {
			if l.detached || l.serial != f.Serial { // only the reader writes these
				return nil
			}
			return l.s.check(l.s.ch.Flow(f))
		})
	})
}

// appendReport answers a drain or an echo, if no delivery waits in front of it. REQUIRES conn.mu.
func (l *outLink) appendReport(b []byte) []byte {
	r := l.report
	if r == nil || l.waiting > 0 || l.detached {
		return b
	}
	l.report, l.echo = nil, false
	if r.Drained {
		l.count, l.credit = l.count+l.credit, 0
	}
	w := l.flowState()
	w.Available, w.Drain = frame.Some(r.Available), r.Drained
	return w.Append(b, l.s.channel)
}

// appendReply is appendDelivery for a link that is forReplies. REQUIRES conn.mu.
func (l *outLink) appendReply(b []byte, d *delivery) []byte {
	c := l.s.c
	credited := l.credit > 0 && len(l.replies) == 0
	switch {
	case c.kept > maxKept && (!credited || l.s.window == 0):
		l.failLater(frame.Errorf(frame.LimitExceeded, "too many replies wait for credit or for the session's window"))
	case credited:
		return l.appendDelivery(b, d)
	default:
		l.replies = append(l.replies, c.keep(d))
	}
	return b
}

// flowReplies does with a flow what a queue would.
func (l *outLink) flowReplies(f protocol.Flow) {
	l.s.emit(func(b []byte) []byte {
		for len(l.replies) > 0 && l.credit > 0 {
			b = l.appendDelivery(b, &l.replies[0])
			l.replies[0], l.replies = delivery{}, l.replies[1:]
		}
		if f.Drain || f.Echo {
			l.report = &protocol.FlowReport{Available: uint32(len(l.replies)), Drained: f.Drain}
		}
		return l.appendReport(b)
	})
}

// dropReplies REQUIRES conn.mu.
func (l *outLink) dropReplies() {
	for _, d := range l.replies {
		l.s.c.countKept(-d.kept)
	}
	l.replies = nil
}
