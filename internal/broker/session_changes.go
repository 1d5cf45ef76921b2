package broker

import (
	"context"
	"errors"
	"strings"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/broker/limits/quota"
	"amqpd/internal/broker/sessions/sessionexpiry"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

// subscriptionChanges implements protocol.SubscriptionChanges.
type subscriptionChanges struct {
	n        *namedClient
	commands []meta.Command
	memory   int64 // bytes that the new bindings will take
	listens  bool  // the other nodes must get new keys
}

func (n *namedClient) Changes() protocol.SubscriptionChanges { return &subscriptionChanges{n: n} }

func (n *namedClient) binding(queue string, b protocol.Binding) meta.Binding {
	return meta.Binding{Vhost: n.c.vhost.name, Source: b.Exchange, Destination: queue, DestinationType: "queue", Key: b.Key, Arguments: b.Arguments}
}

func (s *subscriptionChanges) Bind(queue string, binding protocol.Binding) error {
	const id = amqp.MethodQueueBind
	c, b := s.n.c, s.n.binding(queue, binding)
	if err := s.n.Authorize(queue, b.Source, b.Key); err != nil || c.vhost.router.Has(toBinding(&b)) {
		return err
	}
	if len(b.Arguments) == 0 && strings.HasPrefix(queue, protocol.SharedQueuePrefix) { // no quota keeps a member from leaving
		s.commands = append(s.commands, meta.NewBind(b))
		return nil
	}
	account := &c.login.accounts[quotaDefinitions]
	account.Pending = s.memory
	err := c.checkBind(id, &b)
	account.Pending = 0
	if err != nil {
		return err
	}
	s.memory += quota.SizeOfBinding(&b)
	s.commands = append(s.commands, meta.NewBind(b))
	return nil
}

func (s *subscriptionChanges) Unbind(queue string, binding protocol.Binding) error {
	b := s.n.binding(queue, binding)
	if e := s.n.c.mayBind(amqp.MethodQueueUnbind, &b); e != nil {
		return e
	}
	s.commands = append(s.commands, meta.Unbind{Binding: b})
	return nil
}

func (s *subscriptionChanges) Listen(queue, source, key string) error {
	n, c := s.n, s.n.c
	if err := n.mayListen(queue, source, key); err != nil {
		return err
	}
	k := exchange.TapKey{Vhost: c.vhost.name, Exchange: source, Key: key}
	if _, has := n.keys[k]; has || c.life.ending.Load() {
		return nil
	}
	if err := c.takeQuota(amqp.MethodQueueBind, quotaSubscriptions, quota.SizeOfKey(key, nil), true); err != nil {
		return err
	}
	c.batch.flush() // the client's earlier publishes do not match
	if n.keys == nil {
		n.keys = map[exchange.TapKey]struct{}{}
	}
	n.keys[k] = struct{}{}
	n.tap.source.Store(&tapSource{exchange: source, queue: queue})
	c.b.addTap(&n.tap, k)
	c.b.clients.Listen(k)
	s.listens = true
	return nil
}

func (s *subscriptionChanges) Commit() error {
	c := s.n.c
	var arrived []<-chan struct{}
	if s.listens {
		arrived = c.b.clients.SyncKeys()
	}
	if err := c.holdFor(arrived); err != nil || len(s.commands) == 0 || c.state == closing {
		return err
	}
	c.batch.flush()
	if err := c.afterDrop(); err != nil {
		return err
	}
	c.who.caller.update()
	if c.b.awaitCatchUp(context.Background()) != nil {
		return pausedError()
	}
	c.batch.tick()
	err := c.b.changeBindings(c.batch, s.commands)
	c.noteAnswered()
	c.batch.flush()
	if err != nil {
		return c.clientError(refuse.Definitions(amqp.MethodQueueBind, err))
	}
	return nil
}

// changeBindings commits commands as one change, without those that remove a missing binding.
func (b *Broker) changeBindings(t *batch, commands []meta.Command) error {
	for len(commands) > 0 {
		err := b.change(t, meta.Batch{Commands: commands})
		failed, _ := errors.AsType[*meta.BatchError](err)
		if failed == nil || !errors.Is(err, meta.ErrNotFound) {
			return err
		}
		if _, removes := commands[failed.Index].(meta.Unbind); !removes {
			return err
		}
		commands = append(commands[:failed.Index:failed.Index], commands[failed.Index+1:]...)
	}
	return nil
}

func (n *namedClient) Memberships() map[string]protocol.Binding {
	view, found := n.c.b.state.View(), map[string]protocol.Binding{}
	for q := range sessionexpiry.QueuesWithPrefix(view, n.c.vhost.name, protocol.SharedQueuePrefix) {
		for client, b := range sessionexpiry.MembersOf(view, q) {
			if client == n.c.login.allowed.ClientID {
				found[q.Name] = protocol.Binding{Exchange: b.Source, Key: b.Key, Arguments: b.Arguments}
			}
		}
	}
	return found
}
