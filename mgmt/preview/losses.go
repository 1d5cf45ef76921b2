package preview

import (
	"strings"

	"amqpd/exchange"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/policy"
)

// This file hands a change to importplan.Risks, and files the answer. It has no rules about messages of its own.

// loss is one way in which a change costs replicas or messages. Objects with the same loss, apart from the number of messages,
// share a warning.
type loss struct {
	effect   Effect // DropsMessages, LosesReplicas or MayDropMessages
	from, to int    // replicas
	importplan.Risk
	unknown bool   // the queue's leader has not said what it holds
	shovel  string // if not "", the queue is a backlog that is deleted with this shovel
}

func (o *object) addLoss(l loss) {
	o.effects.addIf(true, l.effect)
	o.losses = append(o.losses, l)
}

func (p *Preview) addRisks(o *object, risks []importplan.Risk, known bool) {
	for _, r := range risks {
		l := loss{effect: MayDropMessages, Risk: r, unknown: !known}
		if r.When == importplan.AtOnce {
			l.effect = DropsMessages
			o.dropped += r.Messages
		}
		if !known {
			l.Messages = 0
		}
		o.addLoss(l)
	}
}

// Endangers reports whether the change can cost messages that queues hold now, without any further act of a client.
func (p *Preview) Endangers() bool {
	for i := range p.objects {
		for _, l := range p.objects[i].losses {
			if l.effect != LosesReplicas && l.When <= importplan.Eventually {
				return true
			}
		}
	}
	return len(p.endedLinks()) > 0
}

// findLosses adds the losses of a queue to o.
func (p *Preview) findLosses(o *object, before, after *broker.QueueOutcome) {
	if after.Replicas < before.Replicas {
		o.addLoss(loss{effect: LosesReplicas, from: before.Replicas, to: after.Replicas})
	}
	if p.change.Counts == nil {
		return
	}
	was, is := p.topologies(after.Queue.Vhost)
	c := importplan.Transition{Was: was.place(before), Is: is.place(after), Holds: importplan.UnknownContents, Rerouted: p.change.Deletes}
	if len(importplan.Risks(c)) == 0 { // so most previews never look at a queue's contents
		return
	}
	if c.Rerouted {
		c.Keys = was.keysOf(before.Queue.Name)
	}
	var known bool
	c.Holds, known = p.change.contents(before.Queue)
	p.addRisks(o, importplan.Risks(c), known)
}

// findExchangeLosses adds the losses of an exchange to o.
func (p *Preview) findExchangeLosses(o *object, before, after *policy.Policy) {
	x := o.exchange
	was, is := p.topologies(x.Vhost)
	p.addRisks(o, importplan.Risks(importplan.Transition{
		Was: importplan.Place{Settings: new(policy.ResolveExchange(x.Arguments, before)), Routes: was.routes},
		Is: importplan.Place{
			Name: x.Name, Settings: new(policy.ResolveExchange(x.Arguments, after)), Routes: is.routes, Delays: x.Type == "x-delayed-message",
		},

		Rerouted: p.change.Deletes,
	}), true)
}

// contents returns what a queue holds, and whether that is known.
func (c *Change) contents(d *meta.Queue) (importplan.Contents, bool) {
	n, known := c.Counts(d)
	if !known {
		return importplan.UnknownContents, false
	}
	return importplan.Contents{
		Ready: int64(n.Ready), Unacked: int64(n.Unacked), Waiting: int64(n.Delayed + n.Prepared), Letters: int64(n.Letters),
		Bytes: n.ReadyBytes + n.WaitingBytes, UnackedBytes: n.UnackedBytes,
	}, true
}

// topology is one virtual host before or after a change. It implements importplan.Topology.
type topology struct {
	change *Change
	view   *meta.View // change.Before or change.After
	vhost  string
	routes *importplan.Routes
}

func newTopology(c *Change, view *meta.View, vhost string) *topology {
	t := &topology{change: c, view: view, vhost: vhost}
	t.routes = importplan.NewRoutes(t)
	return t
}

// topologies returns a virtual host before and after the change.
func (p *Preview) topologies(vhost string) (before, after *topology) {
	if p.before == nil || p.before.vhost != vhost { // the virtual hosts are compared one after the other
		p.before, p.after = newTopology(&p.change, p.change.Before, vhost), newTopology(&p.change, p.change.After, vhost)
	}
	return p.before, p.after
}

func (t *topology) place(o *broker.QueueOutcome) importplan.Place {
	q := o.Queue
	return importplan.Place{Name: q.Name, Settings: &o.Settings, Transient: !q.Durable, AutoDelete: q.AutoDelete, Exclusive: q.Exclusive, Routes: t.routes}
}

// keysOf returns the routing keys with which messages can reach a queue, or nil if a binding admits any number of keys.
func (t *topology) keysOf(queue string) []string {
	keys := []string{queue} // by the default exchange
	for b := range t.view.BindingsTo(t.vhost, "queue", queue) {
		kind, _, _ := t.Exchange(b.Source)
		isLiteral := kind == "direct" || (kind == "topic" && !strings.ContainsAny(b.Key, "*#"))
		if !isLiteral {
			return nil
		}
		keys = append(keys, b.Key)
	}
	return keys
}

// Exchange implements importplan.Topology.
func (t *topology) Exchange(name string) (kind string, s policy.Settings, exists bool) {
	x, exists := t.view.Exchange(t.vhost, name)
	if !exists {
		return "", s, false
	}
	before, applies := t.change.ExchangePolicy(x)
	if t.view == t.change.Before {
		applies = before
	}
	routing, _ := exchange.Exchange{Type: x.Type, Arguments: x.Arguments}.RoutesAs() // an unknown type counts as one that may match
	return string(routing.Name), policy.ResolveExchange(x.Arguments, applies), true
}

// Bindings implements importplan.Topology.
func (t *topology) Bindings(exchange string) (all []importplan.Binding) {
	for b := range t.view.BindingsFrom(t.vhost, exchange) {
		all = append(all, importplan.Binding{
			Key: b.Key, Destination: b.Destination, ToExchange: b.DestinationType == "exchange", Arguments: string(b.Arguments.AppendJSON(nil)),
		})
	}
	return all
}

// HasQueue implements importplan.Topology.
func (t *topology) HasQueue(name string) bool {
	_, exists := t.view.Queue(t.vhost, name)
	return exists
}

// Queue implements importplan.Topology. Only the topology after a change is asked.
func (t *topology) Queue(name string) (importplan.Place, importplan.Contents) {
	d, _ := t.view.Queue(t.vhost, name)
	before, after := t.change.Queue(d)
	var holds importplan.Contents
	if before.Queue != nil && (after.Settings.MaxLength >= 0 || after.Settings.MaxBytes >= 0) {
		holds, _ = t.change.contents(before.Queue)
	}
	return t.place(&after), holds
}
