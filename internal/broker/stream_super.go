package broker

import (
	"errors"
	"slices"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/clients/consume"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
)

// A super stream is a direct exchange with the argument x-super-stream, and the streams that are bound to it.
// It has no definition of its own.

// MaxPartitions limits the partitions that a super stream is created with.
const MaxPartitions = peer.CommandsPerProposal

// createSuper declares a super stream in one change, so that a crash leaves all of it or nothing.
func (ch *channel) createSuper(name string, partitions, keys []string, args amqp.Table) error {
	const id = amqp.MethodExchangeDeclare
	c := ch.c
	switch {
	case name == "" || exchange.Reserved(name) || len(name) > streamread.MaxName:
		return amqp.PreconditionFailed(id, "'%s' is not a valid name for a super stream", name)
	case len(partitions) == 0 || len(partitions) > MaxPartitions || len(partitions) != len(keys):
		return amqp.PreconditionFailed(id, "a super stream needs 1 to %d partitions, and a binding key for each", MaxPartitions)
	case len(slices.Compact(slices.Sorted(slices.Values(partitions)))) < len(partitions):
		return amqp.PreconditionFailed(id, "the partitions of a super stream need different names")
	}
	if e := c.mayChangeSuper(id, name, partitions); e != nil {
		return e
	}
	if _, exists := c.vhost.router.Exchange(name); exists {
		return protocol.ErrExists
	}
	if e := c.b.exchangeCap(c.vhost.name, name); e != nil {
		return e
	}
	commands := []meta.Command{meta.PutExchange{Exchange: meta.Exchange{
		Vhost: c.vhost.name, Name: name, Type: "direct", Durable: true, Arguments: amqp.Table{{Key: "x-super-stream", Value: amqp.Bool(true)}},
	}}}
	if _, has := args.Get("x-queue-leader-locator"); !has {
		args = args.With("x-queue-leader-locator", amqp.LongStr("balanced"))
	}
	for i, partition := range partitions {
		if len(keys[i]) > streamread.MaxName {
			return amqp.PreconditionFailed(id, "a binding key may have at most %d bytes", streamread.MaxName)
		}
		q, err := ch.newStream(partition, args)
		if err != nil {
			return err
		}
		commands = append(commands, meta.PutQueue{Queue: q}, meta.Bind{Binding: meta.Binding{
			Vhost: c.vhost.name, Source: name, Destination: partition, DestinationType: "queue", Key: keys[i],
			Arguments: amqp.Table{{Key: "x-stream-partition-order", Value: amqp.Long(int64(i))}},
		}})
	}
	err := c.b.change(c.batch, meta.Batch{Commands: commands})
	if errors.Is(err, meta.ErrExists) {
		return protocol.ErrExists
	}
	return err
}

// newStream validates the definition of a stream. The error is protocol.ErrExists if there is an equivalent one.
func (ch *channel) newStream(name string, args amqp.Table) (meta.Queue, error) {
	const id = amqp.MethodQueueDeclare
	if name == "" || name != stripLines(name) || exchange.Reserved(name) || len(name) > streamread.MaxName {
		return meta.Queue{}, amqp.PreconditionFailed(id, "'%s' is not a valid name for a stream", name)
	}
	if e := ch.c.authorize(id, configure, "queue", name); e != nil {
		return meta.Queue{}, e
	}
	m := &amqp.QueueDeclare{Queue: name, Durable: true, Arguments: args.With("x-queue-type", amqp.LongStr(policy.Stream.String()))}
	q := ch.c.findQueue(name)
	if q == nil {
		return ch.c.checkNewQueue(m, name)
	}
	if q.stream == nil {
		return meta.Queue{}, amqp.PreconditionFailed(id, "%s exists and is not a stream", q.resource())
	}
	if err := ch.equivalent(q, m); err != nil {
		return meta.Queue{}, err
	}
	ch.c.awaitPeersFor(name)
	return meta.Queue{}, protocol.ErrExists
}

// mayChangeSuper checks the permissions to create or delete a super stream.
func (c *conn) mayChangeSuper(id amqp.MethodID, name string, partitions []string) *amqp.Error {
	if e := c.authorize(id, configure, "exchange", name); e != nil {
		return e
	}
	if e := c.authorize(id, read, "exchange", name); e != nil {
		return e
	}
	for _, partition := range partitions {
		if e := c.authorize(id, configure, "queue", partition); e != nil {
			return e
		}
		if e := c.authorize(id, write, "queue", partition); e != nil {
			return e
		}
	}
	return nil
}

// deleteSuper deletes a super stream's exchange and streams in one change. Queues that are bound to it stay.
func (ch *channel) deleteSuper(name string) error {
	const id = amqp.MethodExchangeDelete
	c := ch.c
	c.b.CatchUpIfSlow()
	refs, is := c.vhost.partitions(name)
	var names []string
	var streams meta.DeleteQueues
	for _, r := range refs {
		names, streams.IDs = append(names, r.name), append(streams.IDs, r.id)
	}
	if e := c.mayChangeSuper(id, name, names); e != nil {
		return e
	}
	if !is {
		return amqp.NotFound(id, "no %s", resource("super stream", c.vhost.name, name))
	}
	return c.b.change(c.batch, meta.Batch{Commands: []meta.Command{meta.DeleteExchange{Vhost: c.vhost.name, Name: name}, streams}})
}

// partitions returns the streams of a super stream in order, each once. is reports whether there is such a super stream.
func (v *vhost) partitions(super string) (refs []*queueRef, is bool) {
	if x, exists := v.router.Exchange(super); !exists || !x.IsSuperStream() {
		return nil, false
	}
	names, _ := v.router.Partitions(super)
	listed := map[*queueRef]bool{}
	for _, r := range v.named(nil, names) {
		if r.stream != nil && !listed[r] {
			listed[r] = true
			refs = append(refs, r)
		}
	}
	return refs, true
}

func (v *vhost) isStream(name string) bool {
	r := v.queue(name)
	return r != nil && r.stream != nil
}

// onlyStreams returns the names that are those of streams. A client of the stream protocol cannot use any other queue.
func (v *vhost) onlyStreams(names []string) (streams []string) {
	for _, r := range v.named(nil, names) {
		if r.stream != nil {
			streams = append(streams, r.name)
		}
	}
	return streams
}

// consumeSuper starts a member of a group on every partition of a super stream. is reports whether m asks for
// that: it names a group, and a super stream but no queue.
func (ch *channel) consumeSuper(m *amqp.BasicConsume, name string) (is bool, err error) {
	const id = amqp.MethodBasicConsume
	c := ch.c
	if _, grouped := m.Arguments.Get(consume.GroupArgument); !grouped || c.findQueue(name) != nil {
		return false, nil
	}
	refs, is := c.vhost.partitions(name)
	if !is || len(refs) == 0 {
		return false, nil
	}
	for _, r := range refs {
		if e := c.authorize(id, read, "queue", r.name); e != nil {
			return true, e
		}
	}
	if err := ch.admitConsumer(m); err != nil {
		return true, err
	}
	res := resource("queue", c.vhost.name, name)
	if ae := policy.CheckConsumerArguments(policy.Stream, m.Arguments); ae != nil {
		return true, refuse.Argument(id, ae, res)
	}
	return true, ch.consumeStreams(m, refs, name, res)
}

// watchPartitions lists or unlists a consumer of a super stream for followBindings.
func (s *streams) watchPartitions(k *streamConsumer, on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.supers, k); on {
		s.supers[k] = struct{}{}
	}
}

// followBindings tells the consumers of super streams whose bindings have changed.
func (s *streams) followBindings(changed []*meta.Binding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.supers {
		if slices.ContainsFunc(changed, func(b *meta.Binding) bool { return b.Source == k.super && b.Vhost == k.ch.c.vhost.name }) {
			k.ch.c.post(k.followPartitions)
		}
	}
}

// followPartitions makes the consumer read the current partitions. A new one is read from its start, because
// publishers may have found it first. Only the connection's reader calls it.
func (k *streamConsumer) followPartitions() {
	ch := k.ch
	if ch.streams[k.tag] != k {
		return
	}
	refs, _ := ch.c.vhost.partitions(k.super)
	k.mu.Lock()
	parts := slices.DeleteFunc(slices.Clone(k.parts), func(p *streamPart) bool { return p.ended })
	k.mu.Unlock()
	for i, r := range refs {
		if slices.ContainsFunc(parts, func(p *streamPart) bool { return p.ref == r.stream }) {
			continue
		}
		if e := ch.c.authorize(amqp.MethodBasicConsume, read, "queue", r.name); e != nil {
			ch.closeWith(e)
			return
		}
		p, err := k.newPart(r.stream, i, protocol.Start{Kind: protocol.StartFirst})
		if e := (*amqp.Error)(nil); errors.As(err, &e) && ch.c.vhost.queue(r.name) == r {
			ch.closeWith(e)
			return
		} else if err == nil {
			k.add(p)
		}
	}
	for _, p := range parts {
		if !slices.Contains(refs, p.ref.queueRef) {
			k.drop(p)
		}
	}
}
