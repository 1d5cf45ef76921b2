package mqtt

import (
	"time"

	"amqpd/internal/protocol"
)

// resendAfter is how long a connection lasts after a publish that gets no PUBACK. A client repeats a publish only on
// its next connection, and stops publishing when its window is full of such. The delay paces the attempts.
const resendAfter = 10 * time.Second

// confirms turns the broker's confirms into PUBACKs. Guarded by conn.mu.
type confirms struct {
	// list[head:] has the publishes from the first without a PUBACK on.
	list []unconfirmed
	head int
	base uint64 // number of the publish before list[0]
	// withholdFrom is the number of the first publish whose retained message is not yet durable, or 0.
	withholdFrom uint64
	closing      bool // see resendAfter
}

type unconfirmed struct {
	id        uint16
	why       reason
	confirmed bool
	answered  bool
}

// expectConfirm lists the next publish with QoS 1.
func (c *conn) expectConfirm(id uint16, retained bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := &c.confirms
	f.list = append(f.list, unconfirmed{id: id})
	if retained && f.withholdFrom == 0 {
		f.withholdFrom = f.base + uint64(len(f.list))
	}
}

// forgetConfirm undoes expectConfirm for a publish that was refused.
func (c *conn) forgetConfirm() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := &c.confirms; len(f.list) > f.head {
		f.list = f.list[:len(f.list)-1]
	}
}

func (f *confirms) at(number uint64) *unconfirmed { return &f.list[number-f.base-1] }

func (c *conn) AppendReturn(b []byte, _ uint16, r protocol.Return) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirms.at(r.Number).why = noMatchingSubscribers
	return b
}

func (c *conn) AppendConfirm(b []byte, _ uint16, outcome protocol.Confirm) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := &c.confirms
	for n := outcome.First; n <= outcome.Last; n++ {
		u := f.at(n)
		if u.confirmed = true; outcome.Nack {
			u.why = implementationError
		}
		if f.withholdFrom == 0 || n < f.withholdFrom {
			b = c.appendPuback(b, u)
		}
	}
	f.trim()
	return b
}

// appendPuback answers a confirmed publish. Before version 5 a PUBACK would claim success, so a nack gets none.
func (c *conn) appendPuback(b []byte, u *unconfirmed) []byte {
	if u.answered = true; u.why < unspecifiedError || c.version == version5 {
		return c.appendAck(b, typePuback, u.id, u.why)
	}
	if !c.confirms.closing {
		c.confirms.closing = true
		r := refuse(implementationError, "a queue is full or unavailable, so the client has to publish again")
		time.AfterFunc(resendAfter, func() { c.broker.Post(func() { c.close(r) }) })
	}
	return b
}

// trim drops the answered publishes at the front.
func (f *confirms) trim() {
	for f.head < len(f.list) && f.list[f.head].answered {
		f.head++
	}
	if f.head >= len(f.list)/2 {
		f.list = f.list[:copy(f.list, f.list[f.head:])]
		f.base, f.head = f.base+uint64(f.head), 0
	}
	if len(f.list) == 0 && cap(f.list) > keptBytes {
		f.list = nil
	}
}

// sendWithheld sends the PUBACKs that waited only for their retained messages.
func (c *conn) sendWithheld() { c.broker.Send(0, (*withheldAcks)(c)) }

type withheldAcks conn

func (w *withheldAcks) Append(b []byte, _ uint16) []byte {
	c := (*conn)(w)
	c.mu.Lock()
	defer c.mu.Unlock()
	f := &c.confirms
	for n := f.withholdFrom; n > 0 && n <= f.base+uint64(len(f.list)); n++ {
		if u := f.at(n); u.confirmed {
			b = c.appendPuback(b, u)
		}
	}
	f.withholdFrom = 0
	f.trim()
	return b
}
