package broker

import (
	"errors"
	"slices"
	"sync"

	"amqpd/amqp"
	"amqpd/broker/auth"
	"amqpd/broker/internal/peer"
	"amqpd/broker/internal/refuse"
	"amqpd/broker/internal/relaywire"
	"amqpd/broker/internal/tenant"
	"amqpd/broker/internal/watch"
	"amqpd/protocol"
)

// This file is the broker's side of protocol/links.go, which documents the methods.
var (
	_ protocol.LinkConn    = (*conn)(nil)
	_ protocol.LinkChannel = (*channel)(nil)
)

// linkWatchers holds what connections with links want to be told.
type linkWatchers struct {
	deletions  watch.Set[uint64] // by queue ID
	containers watch.Set[container]
	alarms     watch.Set[struct{}]

	mu      sync.Mutex
	alarmed bool // as last told; guarded by mu
}

type container struct {
	vhost, id string
	sole      bool // the connection has asked to be the only one
}

// tellAlarms notifies the watchers if publishers have been blocked or unblocked.
func (b *Broker) tellAlarms() {
	w := &b.linkWatchers
	w.mu.Lock()
	defer w.mu.Unlock()
	if on := b.alarms.Active() != 0; on != w.alarmed {
		w.alarmed = on
		w.alarms.Notify(struct{}{})
		if !on {
			b.spaceChanged() // a client may have been told that it is blocked while its reader waits for no alarm
		}
	}
}

func (c *conn) Switch(name string, to protocol.Codec) { c.protocol, c.codec = name, to }

func (c *conn) Offers(mechanism string) bool { return c.offers(mechanism) }

func (c *conn) LoginAnonymous(user, password string) error {
	c.login.anyMechanism = true
	err := c.Login("PLAIN", []byte("\x00"+user+"\x00"+password))
	if err == nil {
		c.login.mechanism = auth.Anonymous
	}
	return err
}

func (c *conn) Node() (string, error) {
	if !c.b.node.Allows(peer.FeatureAMQP10) {
		return c.origin.node, amqp.NotImplemented(0, "AMQP 1.0 needs all nodes of the cluster to be upgraded")
	}
	return c.origin.node, nil
}

func (c *conn) Alarmed() bool {
	w := &c.b.linkWatchers
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.alarmed
}

func (c *conn) AdmitInFlight() error {
	err := c.awaitQuotas(func(h tenant.Hold) error {
		if h.Blocked {
			return protocol.ErrOverQuota
		}
		return c.holdForQuota(h)
	})
	c.metering.blocked.Store(err == protocol.ErrOverQuota)
	if err != nil || c.state == closing {
		return err
	}
	return c.awaitCatchUp()
}

func (c *conn) WatchAlarms(f func()) func() { return c.b.linkWatchers.alarms.Add(struct{}{}, f) }

func (c *conn) WatchQueue(name string, f func()) (func(), error) {
	q := c.findQueue(name)
	if q == nil {
		return nil, c.noQueue(0, name)
	}
	stop := c.b.linkWatchers.deletions.Add(q.id, f)
	if c.vhost.queue(name) != q {
		f()
	}
	return stop, nil
}

func (c *conn) EnterContainer(id string, sole bool) (leave func(), taken bool) {
	leave = c.b.linkWatchers.containers.Add(container{c.vhost.name, id, sole}, nil)
	who := clientOf{Vhost: c.vhost.name, Container: id}
	open := c.b.openOnPeers(who)
	open.add(c.b.openLocally(who))
	return leave, open.Sole > 0 && open.OfContainer > 1
}

func (c *conn) CheckTarget(p *amqp.Publish) (err error) {
	c.b.CatchUpIfSlow()
	if p.RoutingKey == nil {
		_, err = c.writable(string(p.Exchange))
	} else {
		_, err = c.routes.lookup(c, p)
	}
	return err
}

func (c *conn) Delays(p *amqp.Publish) bool {
	r, err := c.routes.lookup(c, p)
	return err != nil || !slices.ContainsFunc(r.queues, func(q *queueRef) bool { return !q.delaysDelivery.Load() })
}

func (c *conn) Describe(queue string) (protocol.QueueDefinition, bool) {
	q := c.findQueue(queue)
	if q == nil {
		return protocol.QueueDefinition{}, false
	}
	d, view := q.def.Load(), c.b.state.View()
	described := protocol.QueueDefinition{
		Type: q.kind.String(), Durable: d.Durable, AutoDelete: d.AutoDelete, Exclusive: d.Exclusive, Arguments: d.DeclaredArguments(),
	}
	p, placed := view.Placement(q.id)
	if !placed || c.b.cluster == nil {
		described.Leader, described.Replicas = c.origin.node, []string{c.origin.node}
		return described, true
	}
	for n := range view.Nodes() {
		if (p.Target | p.InSync).Has(n.Number) {
			described.Replicas = append(described.Replicas, view.NameOf(n))
		}
		if n.Number == p.Leader {
			described.Leader = view.NameOf(n)
		}
	}
	return described, true
}

func (c *conn) BindingsTo(destination string, isExchange bool) (list []protocol.Binding) {
	kind := "queue"
	if isExchange {
		kind = "exchange"
	}
	c.b.CatchUpIfSlow()
	for b := range c.b.state.View().BindingsTo(c.vhost.name, kind, destination) {
		list = append(list, protocol.Binding{Exchange: b.Source, Key: b.Key, Arguments: b.Arguments})
	}
	return list
}

func (ch *channel) PublishUnconfirmed(p *amqp.Publish, header, body []byte) error {
	selected := ch.confirms.selected
	ch.confirms.selected = false
	err := ch.Publish(p, header, body)
	ch.confirms.selected = selected
	return err
}

func (ch *channel) SettleRanges(tags []protocol.TagRange, how protocol.Settlement) error {
	deferDeadLetters := ch.c.b.cluster != nil // see Settle
	ch.beginMethod(deferDeadLetters)
	ch.c.out.Mu.Lock()
	for _, r := range tags {
		from, to := ch.unacked.between(r.First, r.Last)
		ch.gatherSpan(from, to, queueSettlements[how])
	}
	ch.c.out.Mu.Unlock()
	ch.settleGathered(queueSettlements[how])
	return ch.endMethod(deferDeadLetters, nil)
}

func (ch *channel) Commit(work func() error) error {
	tx := &transaction{}
	ch.beginMethod(false)
	ch.replaceTx(tx)
	err := work()
	if err == nil && len(tx.settled) > 0 {
		err = ch.transactRelays()
	}
	if err == nil {
		err = ch.Do(&amqp.TxCommit{})
	}
	ch.unhold(tx)
	ch.replaceTx(nil)
	for rc := range ch.relayChannels() {
		if rc.transactional {
			rc.transactional = false
			_, _ = rc.call(&amqp.TxRollback{}, false) // ends the mode there; a lost relay has none
		}
	}
	ch.updateView()
	return err
}

func (ch *channel) DeclareTemporary(arguments amqp.Table) (string, error) {
	name := randomName("amq.dyn-")
	if e := ch.c.authorize(amqp.MethodQueueDeclare, configure, "queue", name); e != nil {
		return "", e
	}
	ch.beginMethod(false)
	err := ch.newQueue(&amqp.QueueDeclare{Exclusive: true, Arguments: arguments}, name)
	return name, ch.endMethod(false, refuse.Definitions(amqp.MethodQueueDeclare, err))
}

func (ch *channel) ConsumeReplies(consumer string) (string, func()) {
	r := &replyConsumer{ch: ch, tag: consumer, name: ch.c.b.replyName()}
	ch.c.b.replies.Store(r.name, r)
	return r.name, func() { ch.c.b.replies.Delete(r.name) }
}

// relaysLinks reports whether the connection serves another node's client whose channels outlast errors and transactions.
func (c *conn) relaysLinks() bool { return c.origin.relayed && c.protocol == protocol.AMQP10 }

// refuseOverRelay sends the error of a method to such a client's node. It returns an error that it has not sent.
func (ch *channel) refuseOverRelay(err error) error {
	if e, is := errors.AsType[*amqp.Error](err); is && ch.c.relaysLinks() {
		ch.send(relaywire.Notice{ID: relaywire.NoticeRefused, Body: relaywire.ToJSON(e)})
		return nil
	}
	return err
}
