package broker

import (
	"fmt"
	"strings"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/sessions/topicsub"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Rehearsal checks the objects that a Trial has imported as if a client declared them one after the other. An import accepts more
// than a declaration does, because it must take whatever another broker had.
//
// Each method takes the agent whose permissions apply, or nil to check no permissions.
type Rehearsal struct {
	trial     *Trial
	counts    meta.Counts    // of the cluster, with the objects that have been declared so far
	newQueues map[string]int // by virtual host
}

// Rehearse returns a Rehearsal in which nothing has been declared yet.
func (t *Trial) Rehearse() *Rehearsal {
	return &Rehearsal{trial: t, counts: t.Before.Counts(), newQueues: map[string]int{}}
}

// DeclareQueue checks a new queue.
func (r *Rehearsal) DeclareQueue(by *Agent, q *meta.Queue) error {
	const id = amqp.MethodQueueDeclare
	b := r.trial.b
	if err := checkNewName(q.Name); err != nil {
		return err
	}
	if strings.HasPrefix(q.Name, meta.RecoveredPrefix) {
		return fmt.Errorf("names that begin with %s are reserved", meta.RecoveredPrefix)
	}
	if kind, _ := policy.ParseKind(q.Kind); !b.allowsQueueType(kind) {
		return fmt.Errorf("queues of the type %s are disabled on this node", q.Kind)
	}
	if v, exists := r.trial.After.Vhost(q.Vhost); exists {
		limit, isLimited := v.Limit(meta.MaxQueues)
		if isLimited && int64(r.trial.Before.QueueCount(q.Vhost)+r.newQueues[q.Vhost]) >= limit {
			return fmt.Errorf("the queue limit of the virtual host (%d) is reached", limit)
		}
	}
	if limit := b.options.Load().Caps.Queues; reached(r.counts.Queues, limit) {
		return fmt.Errorf("the queue limit of the cluster (%d) is reached", limit)
	}
	r.counts.Queues++
	r.newQueues[q.Vhost]++
	return permitted(by, func(c *conn) error {
		if e := c.authorizeSubscriber(id, topicsub.TopicOf(q.Name, q.Arguments)); e != nil {
			return e
		}
		return c.mayDeadLetter(id, q.Arguments, q.Name)
	})
}

// DeclareExchange checks a new exchange.
func (r *Rehearsal) DeclareExchange(by *Agent, d *meta.Exchange) error {
	b, x := r.trial.b, routedExchange(d)
	if err := checkNewName(x.Name); err != nil {
		return err
	}
	if err := exchange.Validate(x, d.Vhost); err != nil {
		return err
	}
	if e := b.typeRefusal(x); e != nil {
		return e
	}
	if limit := b.options.Load().Caps.Exchanges; reached(r.counts.Exchanges, limit) {
		return fmt.Errorf("the exchange limit of the cluster (%d) is reached", limit)
	}
	r.counts.Exchanges++
	return permitted(by, func(c *conn) error {
		if e := c.mayUseAlternate(x.Name, x.Arguments); e != nil {
			return e
		}
		return nil
	})
}

// Bind checks a new binding.
func (r *Rehearsal) Bind(by *Agent, b *meta.Binding) error {
	id := bindMethods[b.DestinationType][0]
	source, hasSource := r.trial.After.Exchange(b.Vhost, b.Source)
	q, hasQueue := r.trial.After.Queue(b.Vhost, b.Destination)
	_, hasExchange := r.trial.After.Exchange(b.Vhost, b.Destination)
	switch {
	case !hasSource:
		return fmt.Errorf("there is no exchange %q", b.Source)
	case b.DestinationType == "exchange" && !hasExchange:
		return fmt.Errorf("there is no exchange %q", b.Destination)
	case b.DestinationType == "queue" && hasQueue && q.Exclusive:
		return fmt.Errorf("the queue %q is exclusive to a connection", q.Name)
	}
	if err := exchange.ValidateBinding(routedExchange(source), toBinding(b), id); err != nil {
		return err
	}
	return permitted(by, func(c *conn) error {
		if e := c.authorizeTopic(id, read, routedExchange(source), b.Key); e != nil {
			return e
		}
		return nil
	})
}

// checkNewName refuses a name that a declaration would change.
func checkNewName(name string) error {
	if stripLines(name) != name {
		return fmt.Errorf("the name %q has a line break", name)
	}
	return nil
}

func routedExchange(d *meta.Exchange) exchange.Exchange {
	return exchange.Exchange{Name: d.Name, Type: d.Type, Arguments: d.Arguments}
}

func permitted(by *Agent, check func(*conn) error) error {
	if by == nil {
		return nil
	}
	return by.check(check)
}
