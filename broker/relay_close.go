package broker

import (
	"strings"
	"time"

	"amqpd/amqp"
)

// closePatience is how long the end of a channel or connection waits for other nodes.
const closePatience = 3 * time.Second

// endRelays ends channels on other nodes; with the connection all of them go at once. It waits for these
// nodes, because the client may next expect, on any node, that its consumers are gone and their messages back.
func (c *conn) endRelays(chs []*channel) {
	if len(c.relays) == 0 {
		return
	}
	all := c.ending.Load()
	ends := make(map[*relay]<-chan struct{}) // the last one of each, which comes behind the others
	for _, r := range c.relays {
		if all {
			r.end()
			ends[r] = r.gone
			continue
		}
		for _, ch := range chs {
			if done := r.endChannel(ch); done != nil {
				ends[r] = done
			}
		}
	}
	if all {
		c.relays = nil
	}
	late := time.NewTimer(closePatience)
	defer late.Stop()
	for r, done := range ends {
		select {
		case <-done:
		case <-r.gone:
		case <-c.gone:
		case <-late.C:
			return
		}
	}
}

// end closes the relay when the client is done with it: all that it held goes back to
// the queues there together.
func (r *relay) end() {
	r.c.out.mu.Lock()
	r.ended = true
	r.c.out.mu.Unlock()
	r.out.append(methodRoom, func(b []byte) []byte { return amqp.ConnectionClose{ReplyCode: amqp.CodeReplySuccess}.Append(b, 0) })
	r.out.flush()
	_ = r.nc.SetReadDeadline(time.Now().Add(relayPatience))
}

// endChannel closes the counterpart of a channel. done is closed when the other node has answered; nil: there
// is no counterpart.
func (r *relay) endChannel(ch *channel) (done chan struct{}) {
	o := &ch.c.out
	o.mu.Lock()
	rc := r.channels[ch.id]
	if rc == nil || rc.ch != ch {
		o.mu.Unlock()
		return nil
	}
	delete(r.channels, ch.id)
	if r.closing == nil {
		r.closing = make(map[uint16][]chan struct{})
	}
	done = make(chan struct{})
	r.closing[ch.id] = append(r.closing[ch.id], done)
	o.mu.Unlock()
	rc.send(&amqp.ChannelClose{ReplyCode: amqp.CodeReplySuccess})
	r.out.flush()
	return done
}

// closed handles the other node's last method. An internal error, such as a cluster that does not decide, is
// the answer to the call that caused it. After anything else the call is repeated. REQUIRES output.mu.
func (r *relay) closed(id amqp.MethodID, args []byte) {
	var m amqp.ConnectionClose
	if id != amqp.MethodConnectionClose || m.Parse(args) != nil || m.ReplyCode != amqp.CodeInternalError {
		return
	}
	e := closeError(amqp.ChannelClose(m))
	e.Hard = true
	for _, rc := range r.channels {
		rc.fail(e)
	}
}

// closed handles an error of the channel on the other node: it is the client's.
// REQUIRES output.mu.
func (rc *relayChannel) closed(args []byte) error {
	var m amqp.ChannelClose
	if err := m.Parse(args); err != nil {
		return err
	}
	rc.r.out.append(methodRoom, func(b []byte) []byte { return amqp.ChannelCloseOk{}.Append(b, rc.ch.id) })
	delete(rc.r.channels, rc.ch.id)
	rc.ended = true
	e := closeError(m)
	if rc.fail(e) {
		rc.ch.c.tell(rc.ch.partClosed) // where the client's channel outlives the error
		return nil
	}
	rc.ch.c.tell(func() {
		if !rc.ch.ended && !rc.ch.closing {
			rc.ch.closeWith(e)
		}
	})
	return nil
}

// fail gives an error to the call that is waited for; false: there is none. REQUIRES output.mu.
func (rc *relayChannel) fail(e *amqp.Error) bool {
	asked := rc.asked
	if asked != nil {
		rc.asked = nil
		asked.done <- answer{err: e}
	}
	return asked != nil
}

// closeError is the error that a close tells of.
func closeError(m amqp.ChannelClose) *amqp.Error {
	_, text, _ := strings.Cut(m.ReplyText, " - ")
	return &amqp.Error{Code: m.ReplyCode, Text: text, Class: m.ClassID, Method: m.MethodID}
}
