package shovel

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/internal/link"
)

// A shovel from an exchange needs a queue for its backlog. That queue is durable where this cluster is sure to be
// allowed to declare it, and able to delete it with the shovel. Elsewhere it is exclusive, as in RabbitMQ.

const (
	backlogPrefix = "amqpd.shovel."
	// argShovel marks a backlog queue, and tells operators the name of its shovel.
	argShovel = "x-shovel"
)

// fromExchange reports whether the shovel binds a queue of its own.
func (d *definition) fromExchange() bool { return d.src.address == "" && d.src.queue == nil }

// backlogName returns the name of the shovel's durable backlog queue, or "" if it has none. The name changes with the source.
func (c config) backlogName() string {
	if c.parameter == nil || c.definition == nil || !c.fromExchange() {
		return ""
	}
	vhost := c.src.uris[0].Vhost
	if slices.ContainsFunc(c.src.uris, func(u link.URI) bool { return !u.Local() || u.User != "" || u.Vhost != vhost }) {
		return ""
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{c.parameter.Vhost, c.parameter.Name, vhost, *c.src.exchange, *c.src.key}))
	return fmt.Sprintf("%s%x", backlogPrefix, sum[:16])
}

// declareSource prepares the source, and returns the queue to consume from.
func (r *run) declareSource(ctx context.Context, c *link.Conn) (amqp.QueueDeclareOk, error) {
	name := r.backlogName()
	if name == "" {
		return r.src.declare(ctx, c)
	}
	arguments := amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("classic")}}
	if r.b.Cluster() != nil {
		arguments = amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("quorum")}, {Key: "x-delivery-limit", Value: amqp.Long(-1)}}
	}
	backlog := end{queue: &name, queueArgs: arguments.With(argShovel, amqp.LongStr(r.l.Name))}
	queue, err := backlog.declare(ctx, c)
	if err != nil {
		return queue, err
	}
	return queue, c.Call(ctx, &amqp.QueueBind{Queue: name, Exchange: *r.src.exchange, RoutingKey: *r.src.key}, nil)
}

// orphanedBacklogs implements broker.LinkKind.Orphans. A shovel that has become invalid, or cannot use its backlog
// after an edit, keeps it until it is deleted.
func orphanedBacklogs(view *meta.View, defined []broker.LinkSpec) (ids []uint64) {
	used, inDoubt := map[string]bool{}, map[string]bool{} // by the name of the queue, and of the shovel
	for _, spec := range defined {
		c := spec.Config.(config)
		used[c.backlogName()] = true
		if c.definition == nil || c.fromExchange() && c.backlogName() == "" {
			inDoubt[spec.Name] = true
		}
	}
	for q := range view.QueuesByID() {
		if !strings.HasPrefix(q.Name, backlogPrefix) || used[q.Name] {
			continue
		}
		mark, marked := q.Arguments.Get(argShovel)
		shovel, _ := mark.Str()
		if marked && !inDoubt[shovel] {
			ids = append(ids, q.ID)
		}
	}
	return ids
}
