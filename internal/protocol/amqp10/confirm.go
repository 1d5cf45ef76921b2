package amqp10

import (
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// incomingCredit is the credit of a link to the broker. It is renewed at half, unless that many messages are unconfirmed.
const incomingCredit = 2048

// published lists a session's publishes by their numbers, from the first without an outcome on.
type published struct {
	list   []unconfirmed
	before uint64 // publishes in front of the list
	done   int    // those at its front that have their outcome
}

type unconfirmed struct {
	link     *inLink // nil once it has its outcome
	full     *string // the name of a queue that has refused it, or nil
	id       uint32
	returned bool
}

func (p *published) at(number uint64) *unconfirmed { return &p.list[number-p.before-1] }

// trim drops the finished publishes at the front, once they are half of the list.
func (p *published) trim() {
	for p.done < len(p.list) && p.list[p.done].link == nil {
		p.done++
	}
	if 2*p.done >= len(p.list) {
		p.list, p.before, p.done = p.list[:copy(p.list, p.list[p.done:])], p.before+uint64(p.done), 0
	}
}

// countFrame counts a transfer frame, and renews the window and the credit. A message counts with its last frame. A client
// that exceeds its credit, as the shovels of RabbitMQ 3 do, is held back like one of 0-9-1.
func (l *inLink) countFrame(last bool) {
	s := l.s
	s.c.mu.Lock()
	s.nextIncoming++
	if last {
		l.credit -= min(l.credit, 1)
		l.count++
	}
	credit, window := l.needsCredit(), s.nextIncoming-s.announcedAt >= incomingWindow/2
	s.c.mu.Unlock()
	if credit {
		s.emit(l.renewCredit)
	} else if window {
		s.emit(s.appendFlow)
	}
}

// needsCredit REQUIRES conn.mu.
func (l *inLink) needsCredit() bool {
	return l.credit <= incomingCredit/2 && l.unconfirmed < incomingCredit && !l.detached && !l.withheld()
}

func (l *inLink) renewCredit(b []byte) []byte {
	l.credit = incomingCredit
	if l.withheld() {
		l.credit = 0
	}
	return l.appendFlow(b)
}

func (l *inLink) appendFlow(b []byte) []byte {
	w := l.flowState()
	return w.Append(b, l.s.channel)
}

// publishConfirmed lists the current message first, because its confirm may come during the publish.
func (l *inLink) publishConfirmed(header, body []byte) error {
	s, p := l.s, &l.s.published
	s.c.mu.Lock()
	p.list = append(p.list, unconfirmed{link: l, id: l.current.id})
	l.unconfirmed++
	s.c.mu.Unlock()
	err := s.check(s.ch.Publish(&l.publish, header, body))
	if err != nil && !isFatal(err) { // it got no number
		s.c.mu.Lock()
		p.list = p.list[:len(p.list)-1]
		l.unconfirmed--
		s.c.mu.Unlock()
	}
	return err
}

// AppendReturn implements [protocol.Encoder].
func (c *conn) AppendReturn(b []byte, number uint16, r protocol.Return) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.session(number); s != nil && r.Number != 0 {
		s.published.at(r.Number).returned = true
	}
	return b
}

// AppendConfirm implements [protocol.Encoder]. Consecutive deliveries of a link with the same outcome share a frame.
func (c *conn) AppendConfirm(b []byte, number uint16, confirm protocol.Confirm) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.session(number)
	if s == nil {
		return b
	}
	p := &s.published
	for n := confirm.First; n <= confirm.Last; {
		first := *p.at(n)
		next, l := first, first.link
		for ; n <= confirm.Last && *p.at(n) == next && next.id >= first.id; n++ { // some clients misread a range that wraps
			p.at(n).link = nil
			l.unconfirmed--
			next.id++
		}
		d := frame.Disposition{Receiver: true, First: first.id, Last: next.id - 1, Settled: true, State: first.outcome(confirm.Nack)}
		if !l.detached {
			b = d.Append(b, s.channel)
		}
		if l.needsCredit() {
			b = l.renewCredit(b)
		}
	}
	p.trim()
	return b
}

func (u *unconfirmed) outcome(nack bool) amqp10.Encoded {
	switch {
	case nack:
		return u.rejection()
	case u.returned:
		return frame.Released
	}
	return frame.Accepted
}

// rejection names the queue and the reason, if they are known. Another node's nack has neither, but a link to one queue
// can tell.
func (u *unconfirmed) rejection() amqp10.Encoded {
	e := frame.Errorf(frame.LimitExceeded, "a queue is full or unavailable, or has refused the message")
	queue, reason := u.link.queue, "maxlen"
	if u.full != nil {
		queue = *u.full
	} else if queue != "" && !u.link.available() {
		reason = "unavailable"
	}
	if queue != "" {
		e.Info = amqp10.Map{amqp10.Symbol("queue"), queue, amqp10.Symbol("reason"), amqp10.Symbol(reason)}
	}
	return frame.Encode(frame.KindRejected, e.Encode())
}
