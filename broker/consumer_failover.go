package broker

import (
	"time"

	"amqpd/amqp"
)

// When a replicated queue fails over, the client's node subscribes its consumers again on the new
// leader. The client notices only that its unacknowledged messages come again, with the redelivered
// flag. The same happens if only the connection between the nodes was lost.
//
// The client gets basic.cancel instead if it asked for x-cancel-on-ha-failover, if an unreplicated
// queue's node is down, if the queue refuses the consumer, or if the client's own node is cut off, so
// that another node could serve it better.

// subscription holds the parameters needed to start a consumer again.
type subscription struct {
	q        *queueRef
	consume  amqp.BasicConsume
	prefetch uint16 // the channel's prefetch when the consumer started
}

// stranded is a consumer that is waiting for its queue's next leader.
type stranded struct {
	subscription
	ch    *channel
	timer timer
}

// rejoinPause is the time between two checks for a new leader, in milliseconds.
const rejoinPause = 50

// moved resubscribes a local consumer after its queue has moved to another node. REQUIRES the queue's
// mu.
func (k *consumer) moved(t *batch) {
	k.retired.Store(true)
	if k.ch.c.origin.relayed { // the client's own node resubscribes it
		k.cancelled(t)
		return
	}
	p := &stranded{ch: k.ch, subscription: subscription{q: k.queue.queueRef, prefetch: uint16(k.Prefetch), consume: amqp.BasicConsume{
		Queue: k.queue.name, ConsumerTag: k.Tag, NoAck: k.NoAck, Exclusive: k.Exclusive, Arguments: k.arguments,
	}}}
	k.ch.c.post(func() {
		if k.ch.consumers[k.Tag] == k {
			k.ch.unlist(k)
			p.wait()
		}
	})
}

// failOver resubscribes a remote consumer whose relay was lost. Only the client's reader calls it.
func (ch *channel) failOver(tag string, rc *relayChannel, k *remoteConsumer) {
	if ch.remote[tag] == rc {
		delete(ch.remote, tag)
		(&stranded{ch: ch, subscription: k.subscription}).wait()
	}
}

// failOverClosed resubscribes the consumers on relay channels that the other node has closed.
func (ch *channel) failOverClosed() {
	o := &ch.c.out
	for tag, rc := range ch.remote {
		o.mu.Lock()
		k, ended := rc.consumers[tag], rc.ended
		o.mu.Unlock()
		if ended && k != nil {
			ch.failOver(tag, rc, k)
		}
	}
}

// wait lists the consumer as stranded and starts looking for the leader. Only the client's reader
// calls it.
func (p *stranded) wait() {
	if p.ch.stranded == nil {
		p.ch.stranded = map[string]*stranded{}
	}
	p.ch.stranded[p.consume.ConsumerTag] = p
	p.timer.run = func(*batch) { p.ch.c.post(p.rejoin) }
	p.rejoin()
}

// rejoin tries to subscribe the consumer. It cancels it, or schedules another attempt, if that is not
// possible. Only the client's reader calls it.
func (p *stranded) rejoin() {
	ch, tag := p.ch, p.consume.ConsumerTag
	if ch.stranded[tag] != p || ch.closing {
		return
	}
	v, told := p.consume.Arguments.Get("x-cancel-on-ha-failover")
	if told {
		told, _ = v.Bool()
	}
	here := p.q.here()
	if told || ch.c.vhost.queue(p.q.name) != p.q || here == nil && ch.c.b.cutOff() {
		p.end()
		return
	}
	ch.c.batch.tick()
	if here == nil && !ch.reaches(p.q) {
		if p.q.replicated.Load() || p.q.home().led {
			p.again()
		} else {
			p.end()
		}
		return
	}
	delete(ch.stranded, tag)
	m := p.consume
	m.NoWait = true
	var err error
	if here != nil {
		err = ch.subscribe(here, &m, p.prefetch)
	} else {
		err = ch.consumeRemote(p.q, &m, p.prefetch)
	}
	if e, refused := err.(*amqp.Error); refused && e.Code == amqp.CodeAccessRefused { // exclusive consumer, or no permission
		p.end()
	} else if err != nil { // the queue has moved again
		ch.stranded[tag] = p
		p.again()
	}
	ch.updateView()
}

func (p *stranded) again() {
	b := p.ch.c.b
	b.mirrors.timers.set(&p.timer, b.clock()+rejoinPause)
}

// end cancels the consumer and notifies the client.
func (p *stranded) end() {
	ch := p.ch
	delete(ch.stranded, p.consume.ConsumerTag)
	ch.updateView()
	if ch.c.caps.cancelNotify {
		ch.send(&amqp.BasicCancel{ConsumerTag: p.consume.ConsumerTag, NoWait: true})
	}
}

// reaches reports whether a queue has a leader on another node that can be reached, and connects the
// relay if needed.
func (ch *channel) reaches(q *queueRef) bool {
	at := q.home()
	if r := ch.c.remote.relays[at.node]; r != nil && !r.lost() {
		return at.led
	}
	if !at.led || at.node == ch.c.b.id {
		return false
	}
	_, err := ch.c.connectRelay(at.node)
	return err == nil
}

// find returns the queue itself if this node leads it, otherwise nil. For a replicated queue that has
// just lost its leader, it waits up to relayTimeout for the next.
func (ch *channel) find(q *queueRef) *localQueue {
	for late := time.Now().Add(relayTimeout); q.here() == nil && q.replicated.Load() && !ch.reaches(q) && time.Now().Before(late); {
		select {
		case <-time.After(rejoinPause * time.Millisecond):
		case <-ch.c.life.gone:
			return nil
		}
	}
	if q.here() == nil && ch.c.origin.relayed { // the other node may know that the queue has moved here
		_ = ch.c.b.catchUp()
	}
	return q.here()
}
