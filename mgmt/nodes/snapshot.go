package nodes

import (
	"strings"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol/refusal"
)

// snapshot is a peer's state, accumulated from its answers.
type snapshot struct {
	answer    // the last answer, without its lists of changes
	at        time.Time
	view      *meta.View // this node's definitions at that time
	queues    map[uint64]*queueState
	exchanges map[exchangeName]broker.Counters

	connections      map[string]*broker.ConnectionView
	channels         map[string]*broker.ChannelView
	consumers        map[string]*broker.ConsumerView
	publishers       map[string]*broker.PublisherView
	streamPublishers map[string]*broker.StreamPublisherView
	subscriptions    map[string]*broker.StreamConsumerView
	refusals         map[string]*refusal.Row
	swept            time.Time // when deleted queues were last removed from queues

	sortedConnections func() []*broker.ConnectionView
	sortedChannels    func() []*broker.ChannelView

	consumersByQueue   func() map[consumedQueue][]*broker.ConsumerView
	consumersByChannel func() map[string][]*broker.ConsumerView
}

type exchangeName struct{ vhost, name string }

// encode returns the name as gone has it.
func (n exchangeName) encode() string { return n.vhost + "\x00" + n.name }

// sweepEvery is how often deleted queues are removed from a snapshot.
const sweepEvery = time.Minute

// apply merges an answer into the snapshot. The caller holds mu.
func (o *peer) apply(a *answer, want Want) {
	now := time.Now()
	if !o.started.Equal(a.Node.Started) {
		o.started = a.Node.Started
		o.totals.end()
		for _, t := range o.vhosts {
			t.end()
		}
	}
	p := o.snapshot
	if p == nil || a.Anew {
		p = &snapshot{queues: map[uint64]*queueState{}, exchanges: map[exchangeName]broker.Counters{}, swept: now}
		o.snapshot, o.final = p, nil
	}
	o.totals.now = counts{a.Totals, a.Churn}
	known := o.vhosts
	if known == nil || a.Anew { // the answer lists all, and nothing reports those that were deleted before it
		o.vhosts = map[string]*tally{}
	}
	for i := range a.Vhosts {
		t := known[a.Vhosts[i].Name]
		if t == nil {
			t = &tally{}
		}
		o.vhosts[a.Vhosts[i].Name] = t
		t.now.Totals = a.Vhosts[i].Totals
	}
	for _, name := range a.Gone.Vhosts {
		delete(o.vhosts, name)
	}
	round := o.all.round.Load()
	for i := range a.Queues {
		a.Queues[i].round = round
		p.queues[a.Queues[i].ID] = new(a.Queues[i])
	}
	for _, encoded := range a.Gone.Exchanges {
		vhost, name, _ := strings.Cut(encoded, "\x00")
		delete(p.exchanges, exchangeName{vhost, name})
	}
	for i := range a.Exchanges {
		p.exchanges[exchangeName{a.Exchanges[i].Vhost, a.Exchanges[i].Name}] = a.Exchanges[i].Stats
	}
	if want&Clients == 0 {
		p.connections, p.channels, p.consumers = nil, nil, nil
	} else {
		merge(&p.connections, a.Connections, a.Gone.Connections, func(v *broker.ConnectionView) string { return v.Name })
		merge(&p.channels, a.Channels, a.Gone.Channels, func(v *broker.ChannelView) string { return v.Name })
		merge(&p.consumers, a.Consumers, a.Gone.Consumers, consumerName)
	}
	p.sortedConnections = sortOnce(p.connections, CompareConnections)
	p.sortedChannels = sortOnce(p.channels, CompareChannels)
	p.consumersByQueue = groupOnce(p.consumers, func(v *broker.ConsumerView) consumedQueue { return consumedQueue{v.Vhost, v.Queue} })
	p.consumersByChannel = groupOnce(p.consumers, func(v *broker.ConsumerView) string { return v.Channel })
	if want&Publishers == 0 {
		p.publishers = nil
	} else {
		merge(&p.publishers, a.Publishers, a.Gone.Publishers, func(v *broker.PublisherView) string { return v.Connection })
	}
	if want&Streams == 0 {
		p.streamPublishers, p.subscriptions = nil, nil
	} else {
		merge(&p.streamPublishers, a.StreamPublishers, a.Gone.StreamPublishers, streamPublisherName)
		merge(&p.subscriptions, a.Subscriptions, a.Gone.Subscriptions, subscriptionName)
	}
	merge(&p.refusals, a.Refusals, a.Gone.Refusals, (*refusal.Row).ID)
	a.StreamPublishers, a.Subscriptions, a.Refusals = nil, nil, nil
	a.Queues, a.Vhosts, a.Exchanges, a.Gone = nil, nil, nil, gone{}
	a.Connections, a.Channels, a.Consumers, a.Publishers = nil, nil, nil, nil
	p.answer, p.at = *a, now
	if now.Sub(p.swept) > sweepEvery {
		p.swept = now
		p.sweep(o.all.own)
	}
}

// merge applies changes and deletions. It replaces views rather than modifying them, because readers
// may still hold them.
func merge[T any](into *map[string]*T, changed []T, gone []string, name func(*T) string) {
	if *into == nil {
		*into = map[string]*T{}
	}
	for i := range changed {
		(*into)[name(&changed[i])] = new(changed[i])
	}
	for _, n := range gone {
		delete(*into, n)
	}
}

// sweep removes the queues that have been deleted.
func (p *snapshot) sweep(own *broker.Broker) {
	view := own.Definitions()
	for id := range p.queues {
		if _, found := view.QueueByID(id); !found {
			delete(p.queues, id)
		}
	}
}
