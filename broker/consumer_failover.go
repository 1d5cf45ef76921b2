package broker

import (
	"time"

	"amqpd/amqp"
)

// When another node leads a queue with copies, its consumers go on there: the node that the client
// is connected to subscribes them again, and the client notices nothing but that what it held comes
// again, marked. So it does where only the connection between the nodes was lost. With
// x-cancel-on-ha-failover, where the queue has to wait for its node or refuses the consumer, or where the client's own
// node is cut off and another one may serve the client, it gets basic.cancel instead.

// subscription is what a client asked for when it started a consumer.
type subscription struct {
	q        *queueRef
	consume  amqp.BasicConsume
	prefetch uint16 // the channel's at that time
}

// stranded is a consumer that has lost its queue's leader, until it has the next one.
type stranded struct {
	subscription
	ch    *channel
	timer timer
}

// rejoinPause is how long, in milliseconds, a consumer waits for a leader before it looks again.
const rejoinPause = 50

// moved has the consumer go on where its queue is led now. REQUIRES the queue's mu.
func (k *consumer) moved(t *batch) {
	k.retired.Store(true)
	if k.ch.c.relayed { // for the node that the client is connected to
		k.cancelled(t)
		return
	}
	p := &stranded{ch: k.ch, subscription: subscription{q: k.queue.queueRef, prefetch: uint16(k.Prefetch), consume: amqp.BasicConsume{
		Queue: k.queue.name, ConsumerTag: k.Tag, NoAck: k.NoAck, Exclusive: k.Exclusive, Arguments: k.arguments,
	}}}
	k.ch.c.tell(func() {
		if k.ch.consumers[k.Tag] == k {
			k.ch.unlist(k)
			p.wait()
		}
	})
}

// part has a consumer on another node that is lost go on where its queue is led now. The client's
// reader calls it.
func (ch *channel) part(tag string, rc *relayChannel, k *remoteConsumer) {
	if ch.remote[tag] == rc {
		delete(ch.remote, tag)
		(&stranded{ch: ch, subscription: k.subscription}).wait()
	}
}

// partClosed does that for the consumers of channels that other nodes have closed.
func (ch *channel) partClosed() {
	o := &ch.c.out
	for tag, rc := range ch.remote {
		o.mu.Lock()
		k, ended := rc.consumers[tag], rc.ended
		o.mu.Unlock()
		if ended && k != nil {
			ch.part(tag, rc, k)
		}
	}
}

// wait has the consumer look for its queue's leader, now and again. The client's reader calls it.
func (p *stranded) wait() {
	if p.ch.stranded == nil {
		p.ch.stranded = map[string]*stranded{}
	}
	p.ch.stranded[p.consume.ConsumerTag] = p
	p.timer.run = func(*batch) { p.ch.c.tell(p.rejoin) }
	p.rejoin()
}

// rejoin subscribes the consumer if it can, and ends it if its queue is gone or it wants to be told.
// The client's reader calls it.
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
		if p.q.copied.Load() || p.q.home().led {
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
	if e, refused := err.(*amqp.Error); refused && e.Code == amqp.CodeAccessRefused { // in exclusive use, or no permission
		p.end()
	} else if err != nil { // it has moved on meanwhile
		ch.stranded[tag] = p
		p.again()
	}
	ch.show()
}

func (p *stranded) again() {
	b := p.ch.c.b
	b.mirrors.timers.set(&p.timer, b.clock()+rejoinPause)
}

// end tells the client that the consumer has ended.
func (p *stranded) end() {
	ch := p.ch
	delete(ch.stranded, p.consume.ConsumerTag)
	ch.show()
	if ch.c.caps.cancelNotify {
		ch.send(&amqp.BasicCancel{ConsumerTag: p.consume.ConsumerTag, NoWait: true})
	}
}

// reaches tells whether the node that leads a queue can be reached.
func (ch *channel) reaches(q *queueRef) bool {
	at := q.home()
	if r := ch.c.relays[at.node]; r != nil && !r.over() {
		return at.led
	}
	if !at.led || at.node == ch.c.b.id {
		return false
	}
	_, err := ch.c.connectRelay(at.node)
	return err == nil
}

// find returns the queue itself if it is here. One that has copies and has just lost its leader
// is waited for.
func (ch *channel) find(q *queueRef) *localQueue {
	for late := time.Now().Add(relayPatience); q.here() == nil && q.copied.Load() && !ch.reaches(q) && time.Now().Before(late); {
		select {
		case <-time.After(rejoinPause * time.Millisecond):
		case <-ch.c.gone:
			return nil
		}
	}
	if q.here() == nil && ch.c.relayed { // another node knows better where the queue is
		_ = ch.c.b.catchUp()
	}
	return q.here()
}
