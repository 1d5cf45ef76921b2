package broker

import (
	"slices"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/protocol"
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

	lastTraits traitCache
	lastQueue  string // most recently declared; what an empty queue name means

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
	return ch
}

// send appends a method on this channel.
func (ch *channel) send(m protocol.Method) { ch.c.Send(ch.id, m) }

// closeWith closes the channel for an error that no method of the client caused.
func (ch *channel) closeWith(e *amqp.Error) { ch.c.codec.CloseChannel(ch.id, e) }

// dropChannel forgets a channel; its number may be used again.
func (c *conn) dropChannel(ch *channel) {
	if c.channels[ch.id] != ch {
		return
	}
	delete(c.channels, ch.id)
	c.b.dismissChannels(c, 1)
	c.out.mu.Lock()
	ch.noteLocked(c.vhost)
	c.open = slices.DeleteFunc(c.open, func(o *channel) bool { return o == ch })
	c.out.mu.Unlock()
}
