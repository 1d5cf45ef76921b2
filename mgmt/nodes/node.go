package nodes

import (
	"cmp"
	"slices"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/steady"
)

// Node describes one node.
type Node struct {
	ID      string
	Running bool
	// Known is true if the node has answered. Otherwise only its name is set.
	Known bool
	At    time.Time // when it answered
	broker.NodeView
	Store     broker.StoreStats
	Churn     broker.Churn
	Listeners []broker.Listener
	Webhook   Webhook
	Signs     broker.Signs

	ahead time.Duration // of its steady clock over this node's
}

// Definitions returns the cluster's definitions as this node knows them.
func (a *All) Definitions() *meta.View { return a.own.Definitions() }

// Own describes this node.
func (a *All) Own() Node {
	b := a.own
	view := b.Node()
	view.Unheard = a.withSilent(view.Unheard)
	return Node{
		ID: b.ID(), Running: true, Known: true, At: time.Now(), NodeView: view, Store: b.Store(), Churn: b.Churn(), Listeners: b.Listeners(),
		Webhook: a.ownWebhook(), Signs: b.Signs(),
	}
}

// Nodes lists all nodes by name, including those that are down. Without a majority no node can be
// declared down, so those that this node cannot reach are shown as down.
func (a *All) Nodes() []Node {
	own := a.Own()
	list, gone := []Node{own}, own.Unheard
	outage := a.Outage()
	if c := a.own.Cluster(); c == nil || c.Leased() || outage != nil { // the outage has fresher answers than gossip
		gone = nil
	}
	for n := range a.own.Definitions().Nodes() {
		if n.ID == a.own.ID() || n.Name == "" {
			continue
		}
		v := Node{ID: n.ID, Running: isUp(n, outage) && !slices.Contains(gone, n.Name), NodeView: broker.NodeView{Name: n.Name}}
		if o := a.peer(n.ID, false); o != nil && v.Running {
			o.fill(&v)
		}
		list = append(list, v)
	}
	slices.SortFunc(list, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// fill copies the peer's last answer into v.
func (o *peer) fill(v *Node) {
	o.mu.RLock()
	defer o.mu.RUnlock()
	if p := o.snapshot; p != nil {
		v.Known, v.At, v.NodeView, v.Store, v.Churn, v.Listeners = true, p.at, p.Node, p.Store, p.Churn, p.Listeners
		v.Webhook, v.Signs = p.Webhook, p.Signs
		v.ahead = p.ahead()
	}
}

// ahead returns how far the steady clock of the snapshot's node is ahead of this node's.
func (p *snapshot) ahead() time.Duration {
	if p.Node.Clock.IsZero() {
		return 0
	}
	return p.Node.Clock.Sub(steady.Now()) + time.Since(p.at)
}

// SaidAt returns the time of a node's last answer, or the current time for this node.
func (a *All) SaidAt(name string) time.Time {
	if name != a.own.NodeName() {
		if n, found := a.own.Definitions().NodeNamed(name); found {
			if o := a.peer(n.ID, false); o != nil {
				o.mu.RLock()
				defer o.mu.RUnlock()
				if o.snapshot != nil {
					return o.snapshot.at
				}
			}
		}
	}
	return time.Now()
}

// Silent returns the nodes that are up but did not answer the last Look in time. Their objects may be
// missing from listings.
func (a *All) Silent() (names []string) {
	for _, o := range a.livePeers() {
		o.mu.RLock()
		late := o.late
		o.mu.RUnlock()
		if n, found := a.own.Definitions().Node(o.node); late && found {
			names = append(names, n.Name)
		}
	}
	return names
}

// Named returns a node by name.
func (a *All) Named(name string) (Node, bool) {
	for _, n := range a.Nodes() {
		if n.Name == name {
			return n, true
		}
	}
	return Node{}, false
}

// ExchangeStats returns an exchange's message_stats, summed over all nodes.
func (a *All) ExchangeStats(vhost, name string) broker.Counters {
	sum := a.own.ExchangeStats(vhost, name)
	a.each(func(p *snapshot) {
		for i, n := range p.exchanges[exchangeName{vhost, name}] {
			sum[i] += n
		}
	})
	return sum
}

// VisitExchanges calls f for each exchange that has been published to, in no particular order.
func (a *All) VisitExchanges(f func(*broker.ExchangeSample) bool) {
	sums := map[exchangeName]*broker.ExchangeSample{}
	add := func(x *broker.ExchangeSample) bool {
		name := exchangeName{x.Vhost, x.Name}
		if sums[name] == nil {
			sums[name] = &broker.ExchangeSample{Vhost: x.Vhost, Name: x.Name}
		}
		for i, n := range x.Stats {
			sums[name].Stats[i] += n
		}
		return true
	}
	a.own.VisitExchanges(add)
	a.each(func(p *snapshot) {
		for name, stats := range p.exchanges {
			add(&broker.ExchangeSample{Vhost: name.vhost, Name: name.name, Stats: stats})
		}
	})
	for _, x := range sums {
		if !f(x) {
			return
		}
	}
}

// Transfer is a transfer with the name of the node that runs it.
type Transfer struct {
	broker.TransferView
	Node string
}

// Transfers lists the transfers of all nodes, oldest first.
func (a *All) Transfers() (list []Transfer) {
	for _, t := range a.own.Transfers() {
		list = append(list, Transfer{t, a.own.NodeName()})
	}
	for _, o := range a.livePeers() {
		o.mu.RLock()
		if o.snapshot != nil {
			for _, t := range o.snapshot.Transfers.value {
				list = append(list, Transfer{t, o.snapshot.Node.Name})
			}
		}
		o.mu.RUnlock()
	}
	slices.SortStableFunc(list, func(a, b Transfer) int { return a.Started.Compare(b.Started) })
	return list
}

// OwnName returns the name of this node.
func (a *All) OwnName() string { return a.own.NodeName() }
