package broker

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// A client that gets no answer disconnects, repeats its request through another node, and goes on. If the first request then
// removed something, it would remove newer work. So such a request does not begin once it is late, if
//
//   - its client has disconnected, or
//   - the cluster has taken this node for down meanwhile, because the disconnect may not have reached the node.
//
// A request that is not late runs even without its client, because many clients disconnect without waiting for their last
// answer. docs/internals/clusters.md lists the requests.

const (
	// lateAfter is the wait after which a request is late. It allows for distant nodes and slow disks. On a node without a lease,
	// and for this long afterwards, every request is late, because the process may have been frozen before it read the request.
	lateAfter = time.Second
	// callerPoll is the time between two checks of a waiting request.
	callerPoll = 20 * time.Millisecond
)

// errFencedMeanwhile is the error of a request that has waited while the cluster took this node for down.
var errFencedMeanwhile = fmt.Errorf("the node was cut off while the request waited: %w", cluster.ErrNoLeader)

// Caller is the client of a connection or of an HTTP request. It is safe for concurrent use. A nil Caller never gives up.
type Caller struct {
	b       *Broker
	present func() bool  // the client is connected
	since   atomic.Int64 // since when its oldest unanswered request has waited, as a duration since Broker.started
	gone    atomic.Bool  // it has disconnected while a request was late
	ended   atomic.Bool  // see end
}

// NewCaller returns the Caller of a request that has just arrived. present reports whether the client is still connected.
func (b *Broker) NewCaller(present func() bool) *Caller {
	k := &Caller{b: b, present: present}
	k.begin(time.Now())
	k.update()
	return k
}

// For returns an actor whose requests remove nothing after their caller has given up.
func (a Actor) For(k *Caller) Actor {
	a.caller = k
	return a
}

// begin records that no unanswered request is older than at.
func (k *Caller) begin(at time.Time) { k.since.Store(int64(at.Sub(k.b.started))) }

func (k *Caller) began() time.Time { return k.b.started.Add(time.Duration(k.since.Load())) }

// end allows the removals that follow from the end of the connection itself.
func (k *Caller) end() {
	k.begin(time.Now())
	k.ended.Store(true)
}

// update sets gone. Call it after a wait in which requests may have stayed unread, because those look new when they are read.
func (k *Caller) update() {
	if k == nil {
		return
	}
	late := time.Since(k.began()) >= lateAfter || k.b.node.IsolatedSince(time.Now().Add(-lateAfter))
	if late && !k.present() {
		k.gone.Store(true)
	}
}

// sentBackAfterIsolation wraps the handler of a method that removes messages. A relay may have carried that method to a node
// that was frozen, and the relay's close may still be behind it. Only the client's node knows whether the client still waits.
// So it gets errSentBack, and sends the method again if that is so.
func sentBackAfterIsolation(h handler) handler {
	return func(ch *channel, m amqp.Method) error {
		c := ch.c
		if !c.origin.relayed {
			return h(ch, m)
		}
		recently := max(time.Since(c.b.started)-lateAfter, ch.sentBack)
		if !c.b.node.IsolatedSince(c.b.started.Add(recently)) || c.catchUp() != nil { // a node that stays cut off serves its queues
			return h(ch, m)
		}
		ch.sentBack = time.Since(c.b.started)
		return errSentBack
	}
}

// check returns an error if a request that removes something must not begin. The error for a client that has disconnected
// ends only its channel, so that what it has published on other channels still counts.
func (k *Caller) check() error {
	if k == nil {
		return nil
	}
	k.update()
	switch began := k.began(); {
	case k.gone.Load() && !k.ended.Load():
		return amqp.PreconditionFailed(0, "the client disconnected while its request waited")
	case k.b.fencedSince(began) && time.Since(began) >= lateAfter:
		return errFencedMeanwhile
	}
	return nil
}

// noteAnswered records that a request has ended. If it was not late, the time that it took does not count for those behind it.
func (c *conn) noteAnswered() {
	k, now := c.who.caller, time.Now()
	if k != nil && c.tasks.Alone() && now.Sub(k.began()) < lateAfter {
		k.begin(now)
	}
}

// preparesRemoval reports whether a codec may send m as the first step of a request that deletes a subscription. The time that
// it takes counts for that request.
func preparesRemoval(m amqp.Method) bool {
	declare, is := m.(*amqp.QueueDeclare)
	return (is && declare.Passive) || m.ID() == amqp.MethodBasicCancel
}

// checkAutoAck is Caller.check for a get or a consumer, which removes messages only if it needs no acknowledgements.
func (c *conn) checkAutoAck(noAck bool) error {
	if !noAck {
		return nil
	}
	return c.who.caller.check()
}

// awaitsAnswers is Caller.present for a connection. Another node closes a relay only when its client has gone.
func (c *conn) awaitsAnswers() bool {
	return c.connected() && !(c.origin.relayed && c.tasks.Draining())
}

// fencedSince reports whether this node has learned since t that the cluster took it for down.
func (b *Broker) fencedSince(t time.Time) bool {
	at := b.peers.fencedAt.Load()
	return at != nil && at.After(t)
}

// mayRemove reports whether a command removes or replaces anything.
func mayRemove(c meta.Command) bool {
	return slices.ContainsFunc(defs.Flatten(c, nil), func(c meta.Command) bool {
		switch c := c.(type) {
		case meta.PutQueue, meta.PutExchange, meta.Bind, meta.BindLongKey:
			return false
		case meta.SetQueueArguments:
			return !extendsExpiry(c)
		}
		return true
	})
}

// extendsExpiry reports whether a command only gives a queue more time. An MQTT client asks for that as it disconnects.
func extendsExpiry(c meta.SetQueueArguments) bool {
	had, _ := c.Had.Get("x-expires")
	gets, _ := c.Changed().Get("x-expires")
	before, expired := had.Int()
	after, expires := gets.Int()
	return len(c.Set)+len(c.Remove) == 1 && expired && (!expires || after > before)
}

// errOutcomeUnknown is the error of a purge or a delete that may have taken effect. It is not repeated, because that could remove
// messages that were confirmed in between.
func (r *queueRef) errOutcomeUnknown(id amqp.MethodID) error {
	return amqp.PreconditionFailed(id, "outcome unknown: the leader of %s was lost before it answered", r.resource()).Because(amqp.CauseUnavailable)
}
