package topicsub

import (
	"slices"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/auth"
	"amqpd/internal/broker/limits/quota"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

// unusedLifetime, in ms, ends a shared subscription that is not durable if a failure has kept its first consumer from
// starting. Auto-delete would wait for that consumer for ever.
const unusedLifetime = 10 * 60 * 1000

// Checker has the checks for one client. None of them changes the definitions.
type Checker interface {
	// Permitted checks the permission for a name, whatever exists under it.
	Permitted(access auth.Access, kind, name string) *amqp.Error
	// NewQueue checks a queue that is created or replaced, and returns its definition.
	NewQueue(m *amqp.QueueDeclare) (meta.Queue, error)
	// NewExchange checks the limits for an exchange that takes so many bytes with its binding.
	NewExchange(name string, bytes int64) error
	// Binding checks a binding from an exchange that exists.
	Binding(b *meta.Binding) error
	// Consumers counts the consumers of a queue.
	Consumers(queue string) (uint32, error)
	// EndCommand returns the command that ends a queue, but not the dead letters that it owes.
	EndCommand(q *meta.Queue) meta.Command
}

// Request asks for a subscription.
type Request struct {
	*protocol.TopicSubscription
	Vhost, User string
	Alone       bool // it must have no consumer yet
	Replicated  bool // the queue is a classic one that gets mirrors
}

// Plan checks a request, and returns the commands that carry it out as one meta.Batch. That fails with meta.ErrExists or
// meta.ErrNotFound if another client has created or removed the subscription since view.
func (r *Request) Plan(view *meta.View, check Checker) (commands []meta.Command, err error) {
	name, bindings := r.Queue.Queue, r.bindings()
	if err := r.checkRights(check, &bindings[0]); err != nil {
		return nil, err
	}
	old, exists := view.Queue(r.Vhost, name)
	if exists {
		if err := r.checkOld(check, old); err != nil {
			return nil, err
		}
	}
	_, hasExchange := view.Exchange(r.Vhost, name)
	stays := exists && r.Matches(old.Arguments)
	if !stays {
		q, err := check.NewQueue(r.declaration())
		if err != nil {
			return nil, err
		}
		if hasExchange { // others may have bound to it
			commands, hasExchange = append(commands, meta.DeleteExchange{Vhost: r.Vhost, Name: name}), false
		}
		if exists {
			commands = append(commands, check.EndCommand(old))
		}
		commands = append(commands, meta.PutQueue{Queue: q})
	}
	if r.Selector != "" && !hasExchange {
		if err := check.NewExchange(name, quota.SizeOf(quota.ExchangeSize, name, nil)+quota.SizeOfBinding(&bindings[1])); err != nil {
			return nil, err
		}
		commands = append(commands, meta.PutExchange{Exchange: meta.Exchange{
			Vhost: r.Vhost, Name: name, Type: exchange.JMSTopic, Durable: r.Queue.Durable, AutoDelete: true, Internal: true,
		}})
	}
	for _, b := range bindings {
		if !stays || !isBound(view, &b) { // a crash of 0.4.0 may have left a queue without its bindings
			commands = append(commands, meta.Bind{Binding: b})
		}
	}
	return commands, nil
}

// bindings returns the binding from the topic, and then the one with the selector, if any.
func (r *Request) bindings() []meta.Binding {
	name := r.Queue.Queue
	fromTopic := meta.Binding{Vhost: r.Vhost, Source: r.Exchange, Key: r.Key, Destination: name, DestinationType: "queue"}
	if r.Selector == "" {
		return []meta.Binding{fromTopic}
	}
	fromTopic.DestinationType = "exchange"
	selector := amqp.Table{{Key: protocol.SelectorArgument, Value: amqp.LongStr(r.Selector)}}
	return []meta.Binding{fromTopic, {Vhost: r.Vhost, Source: name, Destination: name, DestinationType: "queue", Arguments: selector}}
}

func isBound(view *meta.View, want *meta.Binding) bool {
	for b := range view.BindingsTo(want.Vhost, want.DestinationType, want.Destination) {
		if b.Source == want.Source && b.Key == want.Key && b.Arguments.Equal(want.Arguments) {
			return true
		}
	}
	return false
}

// checkRights checks what a client of 0-9-1 would need to bind the subscription and to consume from it.
func (r *Request) checkRights(check Checker, fromTopic *meta.Binding) error {
	type right struct {
		access auth.Access
		kind   string
	}
	rights := []right{{auth.Read, "queue"}, {auth.Write, "queue"}}
	if r.Selector != "" {
		rights = append(rights, right{auth.Configure, "exchange"}, right{auth.Read, "exchange"})
	}
	for _, need := range rights {
		if err := check.Permitted(need.access, need.kind, r.Queue.Queue); err != nil {
			return err
		}
	}
	return check.Binding(fromTopic)
}

// checkOld checks that the request may use or replace the queue that has its name.
func (r *Request) checkOld(check Checker, old *meta.Queue) error {
	const id = amqp.MethodBasicConsume
	was, _ := old.Arguments.Get(protocol.SharedArgument)
	is, _ := r.Queue.Arguments.Get(protocol.SharedArgument)
	_, owned := old.Arguments.Get(protocol.OwnerArgument)
	switch {
	case owned && was != is: // 0.4.0 allowed that, so its subscriptions may be in use either way
		return amqp.ResourceLocked(id, "a shared and an unshared subscription cannot both be '%s'", old.Name)
	case !r.Alone && r.Matches(old.Arguments):
		return nil
	}
	n, err := check.Consumers(old.Name)
	if n > 0 {
		return amqp.ResourceLocked(id, "the subscription '%s' is in use", old.Name)
	}
	return err
}

func (r *Request) declaration() *amqp.QueueDeclare {
	m := r.Queue
	m.Arguments = slices.Clone(m.Arguments).With(protocol.OwnerArgument, amqp.LongStr(r.User))
	if m.AutoDelete {
		m.Arguments = m.Arguments.With("x-expires", amqp.Long(unusedLifetime))
	}
	if r.Replicated {
		m.Arguments = m.Arguments.With(meta.ReplicatedArgument, amqp.Bool(true))
	}
	return &m
}

// EndsWithNode reports whether the queue with the given ID is a subscription that lasts no longer than its node's process.
// Nothing is promised for its messages, so no publisher waits for it while that node is down.
func EndsWithNode(view *meta.View, id uint64) bool {
	q, exists := view.QueueByID(id)
	if !exists || q.Durable {
		return false
	}
	_, subscribes := q.Arguments.Get(protocol.TopicArgument)
	p, placed := view.Placement(id)
	return subscribes && placed && (p.Target|p.InSync).Len() == 1
}
