package broker

import (
	"errors"
	"time"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/broker/limits/quota"
	"amqpd/internal/broker/sessions/clientid"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

// namedClient is the part of a connection whose client is known by a client ID. It implements
// protocol.Sessions, which documents the methods.
type namedClient struct {
	c      *conn
	claim  *clientid.Claim // nil until Claim
	tap    tap
	keys   map[exchange.TapKey]struct{} // of Listen
	stored bool                         // Queue has found a durable queue
}

func (c *conn) Sessions() protocol.Sessions {
	if c.named == nil {
		n := &namedClient{c: c, tap: tap{out: &c.out, client: c}}
		n.tap.Owner = &n.tap
		c.out.Mu.Lock()
		c.named = n
		c.out.Mu.Unlock()
	}
	return c.named
}

func (n *namedClient) Queue(name string) (info protocol.QueueInfo, exists bool) {
	v := n.c.vhost
	v.b.CatchUpIfSlow()
	q := v.queue(name)
	if q == nil {
		return info, false
	}
	d := q.def.Load()
	n.stored = n.stored || d.Durable
	info = protocol.QueueInfo{Durable: d.Durable, Exclusive: d.Exclusive, Arguments: d.Arguments}
	for b := range v.router.BindingsTo(exchange.ToQueue, name) {
		info.Bindings = append(info.Bindings, protocol.Binding{Exchange: b.Source, Key: b.Key, Arguments: b.Arguments})
	}
	return info, true
}

// hasStoredQueue reports whether the session is no new one, even if a restore has left it without a state. n may be nil.
func (n *namedClient) hasStoredQueue() bool { return n != nil && n.stored }

func (n *namedClient) Authorize(queue, source string, keys ...string) error {
	c := n.c
	c.b.CatchUpIfSlow()
	if e := c.authorize(amqp.MethodQueueDeclare, configure, "queue", queue); e != nil {
		return e
	}
	if e := c.mayBindKeys(amqp.MethodQueueBind, &meta.Binding{Source: source, Destination: queue, DestinationType: "queue"}, keys...); e != nil {
		return e
	}
	if e := c.authorize(amqp.MethodBasicConsume, read, "queue", queue); e != nil {
		return e
	}
	return nil
}

func (n *namedClient) Create(m *amqp.QueueDeclare, first protocol.Binding) error {
	const id = amqp.MethodQueueBind
	c := n.c
	if err := n.Authorize(m.Queue, first.Exchange, first.Key); err != nil {
		return err
	}
	b := n.binding(m.Queue, first)
	source, ok := c.vhost.router.Exchange(b.Source)
	if !ok {
		return c.noExchange(id, b.Source)
	}
	exists := false
	err := n.changeQueue(amqp.MethodQueueDeclare, m.Queue, func(old *queueRef) error {
		if exists = old != nil; exists {
			return nil
		}
		if err := exchange.ValidateBinding(source, toBinding(&b), id); err != nil {
			return err
		}
		q, err := c.checkNewQueue(m, m.Queue)
		if err != nil {
			return err
		}
		if err := c.takeQuota(id, quotaDefinitions, quota.SizeOfBinding(&b), m.Exclusive); err != nil {
			return err
		}
		var owner *conn
		if m.Exclusive {
			q.Owner, owner = c.name, c
		}
		c.b.stats.churn.queuesDeclared.Add(1)
		err = c.b.changeFor(c.batch, meta.Batch{Commands: []meta.Command{meta.PutQueue{Queue: q}, meta.NewBind(b)}}, owner)
		if exists = errors.Is(err, meta.ErrExists); exists {
			return nil
		}
		return err
	})
	if exists {
		return protocol.ErrExists
	}
	return err
}

func (n *namedClient) SetExpires(queue string, d time.Duration) error {
	const id, argument = amqp.MethodQueueDeclare, "x-expires"
	return n.changeQueue(id, queue, func(q *queueRef) error {
		switch {
		case q == nil:
			return n.c.noQueue(id, queue)
		case q.lockedFor(n.c):
			return locked(id, q)
		case d == 0:
			return n.c.setArguments(q, nil, []string{argument})
		}
		return n.c.setArguments(q, amqp.Table{{Key: argument, Value: amqp.Long(d.Milliseconds())}}, nil)
	})
}

func (n *namedClient) Discard(queue string) error {
	return n.changeQueue(amqp.MethodQueueDelete, queue, func(q *queueRef) error {
		var err error
		for q != nil && !q.removed.Load() && err == nil { // once for each epoch
			err = n.c.b.change(n.c.batch, q.endCommand(undelivered.SessionEnded))
		}
		if errors.Is(err, meta.ErrNotFound) {
			return nil
		}
		return err
	})
}

// changeQueue calls change like the handler of a method, if the user may configure the queue. change gets nil
// if there is no such queue.
func (n *namedClient) changeQueue(id amqp.MethodID, name string, change func(*queueRef) error) error {
	c := n.c
	if e := c.authorize(id, configure, "queue", name); e != nil {
		return e
	}
	c.batch.flush()
	if err := c.afterDrop(); err != nil {
		return err
	}
	c.batch.tick()
	err := change(c.findQueue(name))
	c.noteAnswered()
	if c.batch.flush(); err != nil {
		return c.clientError(refuse.Definitions(id, err))
	}
	return nil
}

func (n *namedClient) Listen(queue, source, key string) error {
	s := n.Changes()
	if err := s.Listen(queue, source, key); err != nil {
		return err
	}
	return s.Commit()
}

// mayListen makes the checks that a queue in the place of a tap would need.
func (n *namedClient) mayListen(queue, source, key string) error {
	const id = amqp.MethodQueueBind
	c := n.c
	if err := n.Authorize(queue, source, key); err != nil {
		return err
	}
	switch x, exists := c.vhost.router.Exchange(source); {
	case !exists:
		return c.noExchange(id, source)
	case !isTopic(x):
		return amqp.PreconditionFailed(id, "%s is not a topic exchange", resource("exchange", c.vhost.name, source))
	}
	return refuse.Definitions(id, meta.CheckLongKey(c.vhost.name, key))
}

func (n *namedClient) Unlisten(source, key string) {
	k := exchange.TapKey{Vhost: n.c.vhost.name, Exchange: source, Key: key}
	if _, has := n.keys[k]; has {
		n.c.batch.flush() // the client's earlier publishes still match
		n.unlisten(k)
	}
}

func (n *namedClient) unlisten(k exchange.TapKey) {
	delete(n.keys, k)
	n.c.b.removeTap(&n.tap, k)
	n.c.b.clients.Unlisten(k)
}

// end removes the client's taps and gives up its client ID, after the connection has released all else. relays
// are those that it had. It may be called twice, and on nil.
func (n *namedClient) end(relays map[string]*relay) {
	if n == nil {
		return
	}
	for k := range n.keys {
		n.unlisten(k)
	}
	if k := n.claim; k != nil {
		n.claim = nil
		n.c.giveUp(k, relays)
	}
}
