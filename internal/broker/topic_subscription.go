package broker

import (
	"cmp"
	"errors"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/auth"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/broker/sessions/topicsub"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
)

// subscribeAttempts limits how often SubscribeTopic starts over, because others create or delete the subscription.
const subscribeAttempts = 16

// SubscribeTopic implements protocol.LinkChannel.
func (ch *channel) SubscribeTopic(s *protocol.TopicSubscription, m *amqp.BasicConsume) (err error) {
	const id = amqp.MethodBasicConsume
	c := ch.c
	m.Queue = cmp.Or(s.Queue.Queue, randomName("amq.gen-"))
	s.Queue.Queue = m.Queue
	if ae := policy.CheckConsumerArguments(policy.Classic, m.Arguments); ae != nil {
		return amqp.CommandInvalid(id, "%s", ae.Text(resource("queue", c.vhost.name, m.Queue)))
	}
	if err := ch.admitConsumer(m); err != nil {
		return err
	}
	ch.admitted = true
	defer func() { ch.admitted = false }()
	for attempt, raced := 0, true; raced && attempt < subscribeAttempts && !ch.closing && c.state == running; attempt++ {
		if err := ch.beginRequest(); err != nil {
			return err
		}
		err = topicSubscriber{ch, s}.define(m.Exclusive)
		raced = errors.Is(err, meta.ErrExists) || errors.Is(err, meta.ErrNotFound)
		err = ch.endMethod(false, refuse.Definitions(id, err))
		if err == nil && !ch.closing && c.state == running {
			q := c.vhost.queue(m.Queue)
			err = ch.Do(m)
			raced = err != nil && (q == nil || (c.catchUp() == nil && (q.removed.Load() || c.b.queueByID(q.id) == nil)))
		}
	}
	return err
}

// topicSubscriber makes one subscription. It implements topicsub.Checker.
type topicSubscriber struct {
	ch *channel
	s  *protocol.TopicSubscription
}

// define returns when the subscription is durable, and all nodes route to it.
func (k topicSubscriber) define(alone bool) error {
	c, b := k.ch.c, k.ch.c.b
	r := topicsub.Request{TopicSubscription: k.s, Vhost: c.vhost.name, User: c.login.user.Name, Alone: alone}
	r.Replicated = k.needsMirrors() && !b.node.Single()
	b.definitions.Lock() // so that the queues in the view are running
	view := b.state.View()
	b.definitions.Unlock()
	commands, err := r.Plan(view, k)
	switch {
	case err != nil:
		return err
	case len(commands) == 0:
		c.awaitPeersFor(k.s.Queue.Queue)
	case k.s.Queue.Exclusive:
		err = c.change(meta.Batch{Commands: commands}, c)
	default:
		err = c.change(meta.Batch{Commands: commands}, nil)
	}
	c.batch.awaitDurable(b.definedAt())
	return err
}

// failoverNodes is the size of the smallest cluster that goes on without one of its nodes.
const failoverNodes = 3

// needsMirrors reports whether the subscription is a classic queue that gets replicas without a policy.
func (k topicSubscriber) needsMirrors() bool {
	c := k.ch.c
	if c.b.DefaultQueueType(c.vhost.name) == policy.Quorum.String() {
		return k.s.Queue.AutoDelete // a quorum queue cannot go with its last consumer
	}
	// A durable one may miss no message, so without replicas its node's failure would stop all publishers of the topic.
	return k.s.Queue.Durable && len(slices.Collect(c.b.state.View().Nodes())) >= failoverNodes
}

func (k topicSubscriber) Permitted(access auth.Access, kind, name string) *amqp.Error {
	return k.ch.c.authorizeName(0, access, kind, name)
}

func (k topicSubscriber) NewQueue(m *amqp.QueueDeclare) (meta.Queue, error) {
	c := k.ch.c
	if e := c.authorize(0, configure, "queue", m.Queue); e != nil {
		return meta.Queue{}, e
	}
	c.b.stats.churn.queuesDeclared.Add(1)
	q, err := c.checkNewQueue(m, m.Queue)
	if m.Exclusive {
		q.Owner = c.name
	}
	return q, err
}

func (k topicSubscriber) NewExchange(name string, bytes int64) error {
	if e := k.ch.c.b.exchangeCap(k.ch.c.vhost.name, name); e != nil {
		return e
	}
	return k.ch.c.takeQuota(0, quotaDefinitions, bytes, k.s.Queue.Exclusive)
}

func (k topicSubscriber) Binding(b *meta.Binding) error { return k.ch.c.checkBind(0, b) }

func (k topicSubscriber) Consumers(queue string) (n uint32, err error) {
	if q := k.ch.c.vhost.queue(queue); q != nil {
		_, n, _, err = k.ch.counters(q, false, false)
	}
	return n, err
}

func (k topicSubscriber) EndCommand(d *meta.Queue) meta.Command {
	q := k.ch.c.b.queueByID(d.ID)
	if q == nil { // the command fails, and the client starts over
		return meta.DeleteQueue{Vhost: d.Vhost, Name: d.Name, ID: d.ID}
	}
	return q.endCommand(undelivered.SubscriptionChanged)
}

// authorizeSubscriber checks that the user may read a subscription's topic, unless that is the zero value.
func (c *conn) authorizeSubscriber(id amqp.MethodID, t topicsub.Topic) *amqp.Error {
	if t.Exchange == "" {
		return nil
	}
	x, _ := c.vhost.router.Exchange(t.Exchange)
	return cmp.Or(c.authorizeName(id, read, "exchange", t.Exchange), c.authorizeTopic(id, read, x, t.Key))
}
