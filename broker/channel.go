package broker

import (
	"slices"
	"sync/atomic"
	"time"

	"amqpd/amqp"
)

// channel is one channel of a connection. The connection's reader owns every
// field but those said to be guarded by the connection's output.mu, which
// publishers that deliver to the channel use.
type channel struct {
	c  *conn
	id uint16
	// closing: channel.close was sent, channel.close-ok is awaited; everything
	// else is dropped.
	closing bool

	content   content // the publish being received
	lastQueue string  // most recently declared; what an empty queue name means

	confirms  confirms
	published publishCounts
	shown     shownState
	tx        *transaction // nil unless tx.select was done

	consumers map[string]*consumer
	remote    map[string]*relayChannel // consumers of queues of other nodes, by tag
	stranded  map[string]*stranded     // consumers whose queues have no leader at the moment, by tag
	line      []*consumer              // consumers in the order in which they are asked when the channel-wide limit has room
	prefetch  uint16                   // limit for consumers that start from now on
	limit     atomic.Int64             // channel-wide limit of basic.qos global=true; 0 none
	counted   atomic.Int64             // deliveries outstanding that count against limit

	unacked unacked  // guarded by output.mu
	counts  Counters // guarded by output.mu; what publishing counts is in published
	noted   Counters // guarded by output.mu: what the ledgers have
	// notedConfirm is the same of publishes in confirm mode; guarded by output.mu.
	notedConfirm uint64
	// activeAt is when it was last seen to have done something, unix ms; guarded by
	// output.mu.
	activeAt int64
	mark     ackMark // guarded by output.mu
	ended    bool    // guarded by output.mu: see fallSilent

	reply *replyConsumer // direct reply-to consumer, nil without one
	acks  []settled      // working memory of settlements

	got *source // of the last basic.get
}

// ackMark is a sample of delivery progress for the consumer timeout: when the
// oldest outstanding tag was first seen.
type ackMark struct {
	tag uint64
	at  time.Time
}

func newChannel(c *conn, id uint16) *channel {
	ch := &channel{c: c, id: id, unacked: newUnacked()}
	ch.activeAt = c.b.clock()
	ch.content.Max = uint64(c.b.tuned.Load().MaxMessageSize)
	ch.content.Memory = &large
	return ch
}

// channelFrame handles a frame of a channel of a running connection.
func (c *conn) channelFrame(f amqp.Frame) error {
	ch := c.latest
	if ch == nil || ch.id != f.Channel {
		ch = c.channels[f.Channel]
		c.latest = ch
	}
	switch f.Type {
	case amqp.FrameHeartbeat:
		return amqp.UnexpectedFrameType(f)
	case amqp.FrameHeader, amqp.FrameBody:
		if ch == nil {
			return amqp.ChannelError(0, "expected 'channel.open'")
		}
		if ch.closing {
			return nil
		}
		if err := c.blockOnAlarm(); err != nil || c.state > running {
			return err
		}
		if c.asks {
			if err := c.informPublisher(); err != nil || c.state > running {
				return err
			}
		}
		return ch.contentFrame(f)
	}
	id, args := amqp.SplitMethod(f.Payload)
	switch {
	case ch == nil:
		return c.openChannel(f.Channel, id, args)
	case ch.closing && c.relayed && id == amqp.MethodChannelOpen: // it does not wait for close-ok
		c.dropChannel(ch)
		return c.openChannel(f.Channel, id, args)
	case ch.closing:
		return ch.whileClosing(id)
	case ch.content.Pending():
		return ch.content.Method(id, args)
	case id == amqp.MethodBasicPublish:
		return ch.publishMethod(args)
	}
	return ch.method(id, args)
}

// method handles a method that is not basic.publish: what was published before
// it is told to the queues first.
func (ch *channel) method(id amqp.MethodID, args []byte) error {
	h, ok := handlers[id]
	if !ok {
		if !amqp.KnownMethod(id) {
			return errHangUp
		}
		return amqp.CommandInvalid(id, "unimplemented method")
	}
	t := ch.c.batch
	// Dead letters of a cluster wait for a disk or another node. Settlements in a row share that wait.
	shares := ch.c.b.cluster != nil && (id == amqp.MethodBasicAck || id == amqp.MethodBasicNack || id == amqp.MethodBasicReject)
	if len(t.msgs) > 0 || len(t.dead) > 0 && !shares {
		t.flush()
	}
	t.tick()
	err := refused(id, h(ch, args))
	ch.show()
	if !shares || len(t.dead) >= batchMessages {
		t.publishLetters()
	}
	t.finish()
	if err != nil {
		return err
	}
	return ch.c.restrain()
}

// openChannel handles a method on a channel that is not open: channel.open, and
// nothing else.
func (c *conn) openChannel(number uint16, id amqp.MethodID, args []byte) error {
	if !amqp.KnownMethod(id) {
		return errHangUp
	}
	if id != amqp.MethodChannelOpen {
		return amqp.ChannelError(id, "expected 'channel.open'")
	}
	var m amqp.ChannelOpen
	if err := m.Parse(args); err != nil {
		return decodeError(id, args, err)
	}
	if n := len(c.channels); c.channelMax > 0 && n >= int(c.channelMax) {
		return amqp.NotAllowed(0, "number of channels opened (%d) has reached the negotiated channel_max (%d)", n, c.channelMax)
	}
	if e := c.b.admitChannel(c); e != nil {
		return e
	}
	ch := newChannel(c, number)
	c.channels[number] = ch
	c.out.mu.Lock()
	c.open = append(c.open, ch)
	c.out.mu.Unlock()
	c.send(number, &amqp.ChannelOpenOk{})
	return nil
}

// whileClosing handles a method on a channel that the server is closing
// (amqp-behaviour §2).
func (ch *channel) whileClosing(id amqp.MethodID) error {
	switch id {
	case amqp.MethodChannelCloseOk:
		ch.c.dropChannel(ch)
	case amqp.MethodChannelClose:
		ch.send(&amqp.ChannelCloseOk{})
	case amqp.MethodChannelOpen:
		return amqp.ChannelError(id, "second 'channel.open' seen")
	}
	return nil
}

// send appends a method on this channel.
func (ch *channel) send(m outgoing) { ch.c.send(ch.id, m) }

// closeWith closes the channel for an error and waits for close-ok.
func (ch *channel) closeWith(e *amqp.Error) {
	ch.c.log.Error("closing channel", "channel", ch.id, "reason", e.Error())
	ch.c.endChannels(ch)
	ch.closing = true
	ch.show()
	ch.c.out.append(len(e.Text)+64, func(b []byte) []byte { return e.AppendClose(b, ch.id) })
}

// dropChannel forgets a channel; its number may be used again.
func (c *conn) dropChannel(ch *channel) {
	if c.channels[ch.id] != ch {
		return
	}
	delete(c.channels, ch.id)
	c.latest = nil
	c.b.dismissChannels(c, 1)
	c.out.mu.Lock()
	ch.noteLocked(c.vhost)
	c.open = slices.DeleteFunc(c.open, func(o *channel) bool { return o == ch })
	c.out.mu.Unlock()
}
