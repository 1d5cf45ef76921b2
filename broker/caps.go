package broker

import (
	"fmt"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/policy"
)

// Caps are limits from the node's configuration, as opposed to those that the definitions
// set for a user or a virtual host. 0 is no limit. The caps on definitions are checked by
// the node that is asked, so simultaneous declares can exceed them by a few.
type Caps struct {
	Connections         int // of clients, on this node
	Channels            int // of clients, on this node
	ConsumersPerChannel int
	Vhosts              int // in the cluster
	Queues              int // in the cluster; an import is not held to it
	Exchanges           int // in the cluster, predeclared ones included; an import is not held to it
}

// VhostLimits are limits that a virtual host gets when it is created, if Pattern matches
// its name.
type VhostLimits struct {
	Pattern *policy.Pattern
	Limits  []meta.Limit
}

// reached tells whether count leaves no room under a cap.
func reached(count, limit int) bool { return limit > 0 && count >= limit }

// AtConnectionCap tells whether the node would refuse another client because of
// Caps.Connections.
func (b *Broker) AtConnectionCap() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.connectionCap() != nil
}

// connectionCap is the refusal of one more client connection, nil if there is room.
// REQUIRES mu.
func (b *Broker) connectionCap() *amqp.Error {
	limit := b.tuned.Load().Caps.Connections
	if !reached(len(b.conns), limit) {
		return nil
	}
	clients := 0
	for c := range b.conns {
		if c.entered != nil && !c.relayed {
			clients++
		}
	}
	if !reached(clients, limit) {
		return nil
	}
	return amqp.NotAllowed(amqp.MethodConnectionOpen, "connection refused: node connection limit (%d) is reached", limit)
}

// channelCap is the refusal of one more channel, nil if there is room. REQUIRES mu.
func (b *Broker) channelCap() *amqp.Error {
	limit := b.tuned.Load().Caps.Channels
	if limit == 0 {
		return nil
	}
	channels := 0
	for _, n := range b.channelsOf {
		channels += n
	}
	if !reached(channels, limit) {
		return nil
	}
	return amqp.NotAllowed(0, "number of channels opened on node '%s' has reached the maximum allowed limit of (%d)", b.o.NodeName, limit)
}

// consumerCap is the refusal of one more consumer on the channel, nil if there is room.
// A relayed channel was checked by the client's own node.
func (ch *channel) consumerCap() *amqp.Error {
	limit := ch.c.b.tuned.Load().Caps.ConsumersPerChannel
	if ch.c.relayed || !reached(len(ch.consumers)+len(ch.remote)+len(ch.stranded), limit) {
		return nil
	}
	return amqp.NotAllowed(amqp.MethodBasicConsume, "reached maximum (%d) of consumers per channel", limit)
}

// queueCap is the refusal of one more queue, nil if there is room.
func (b *Broker) queueCap(name string) *amqp.Error {
	limit := b.tuned.Load().Caps.Queues
	if limit == 0 || !reached(b.state.View().Counts().Queues, limit) {
		return nil
	}
	return amqp.PreconditionFailed(amqp.MethodQueueDeclare, "cannot declare queue '%s': queue limit in cluster (%d) is reached", name, limit)
}

// exchangeCap is the refusal of one more exchange, nil if there is room.
func (b *Broker) exchangeCap(vhost, name string) *amqp.Error {
	limit := b.tuned.Load().Caps.Exchanges
	if limit == 0 || !reached(b.state.View().Counts().Exchanges, limit) {
		return nil
	}
	return amqp.PreconditionFailed(amqp.MethodExchangeDeclare, "cannot declare %s: exchange limit of %d is reached", resource("exchange", vhost, name), limit)
}

// limitVhosts checks the virtual hosts that c creates against Caps.Vhosts, and returns c
// with their Options.VhostLimits added.
func (b *Broker) limitVhosts(c meta.Command) (meta.Command, error) {
	o, view := b.tuned.Load(), b.state.View()
	if o.Caps.Vhosts == 0 && len(o.VhostLimits) == 0 {
		return c, nil
	}
	var commands []meta.Command
	created := map[string]bool{}
	for _, one := range singly(c, nil) {
		commands = append(commands, one)
		put, is := one.(meta.PutVhost)
		name := put.Vhost.Name
		if _, exists := view.Vhost(name); !is || exists || created[name] {
			continue
		}
		if reached(view.Counts().Vhosts+len(created), o.Caps.Vhosts) {
			why := fmt.Sprintf("cannot create vhost '%s': vhost limit of %d is reached", name, o.Caps.Vhosts)
			return nil, &meta.Error{Err: meta.ErrLimit, Kind: "vhost", Name: name, Why: why, Limit: int64(o.Caps.Vhosts)}
		}
		created[name] = true
		commands = append(commands, firstLimits(o.VhostLimits, name)...)
	}
	if len(commands) == len(singly(c, nil)) {
		return c, nil
	}
	if _, merge := c.(meta.Merge); merge {
		return meta.Merge{Commands: commands}, nil
	}
	return meta.Batch{Commands: commands}, nil
}

// firstLimits sets the limits of the first rule that matches a virtual host.
func firstLimits(rules []VhostLimits, vhost string) (commands []meta.Command) {
	for _, rule := range rules {
		if !rule.Pattern.MatchString(vhost) {
			continue
		}
		for _, limit := range rule.Limits {
			commands = append(commands, meta.PutVhostLimit{Vhost: vhost, Limit: limit})
		}
		break
	}
	return commands
}
