package nodes

import "amqpd/internal/broker"

// counts are the totals of one node or of all nodes.
type counts struct {
	broker.Totals
	broker.Churn
}

func (c *counts) add(d *counts) {
	c.Totals.Add(&d.Totals)
	c.Churn.Add(&d.Churn)
}

// counted returns the counters of c, without its gauges.
func (c *counts) counted() *counts {
	t := &c.Totals
	return &counts{Churn: c.Churn, Totals: broker.Totals{
		Stats: t.Stats, Received: t.Received, Sent: t.Sent, ReceivedPackets: t.ReceivedPackets,
		SentPackets: t.SentPackets, PublishedConfirm: t.PublishedConfirm,
	}}
}

// tally is a node's totals across restarts.
type tally struct {
	now    counts // of the current process
	before counts // of earlier processes
}

// end keeps the counters of a process that has exited.
func (t *tally) end() {
	t.before.add(t.now.counted())
	t.now = counts{}
}

// addTo adds the tally to sum. For a node that is down it adds only the counters.
func (t *tally) addTo(sum *counts, live bool) {
	sum.add(&t.before)
	if live {
		sum.add(&t.now)
	} else {
		sum.add(t.now.counted())
	}
}

// Totals returns the totals of all nodes.
func (a *All) Totals() broker.Totals {
	sum := counts{Totals: a.own.Totals()}
	a.addUp(&sum, func(o *peer) *tally { return &o.totals })
	return sum.Totals
}

// Churn returns how many objects were created and deleted on all nodes.
func (a *All) Churn() broker.Churn {
	sum := counts{Churn: a.own.Churn()}
	a.addUp(&sum, func(o *peer) *tally { return &o.totals })
	return sum.Churn
}

// VhostTotals returns a virtual host's totals over all nodes, as of the last call of Totals, or false
// if it does not exist.
func (a *All) VhostTotals(name string) (broker.Totals, bool) {
	own, ok := a.own.VhostTotals(name, false)
	return a.addUpVhost(name, &own), ok
}

// VhostActivity is [broker.Broker.VhostActivity] for all nodes.
func (a *All) VhostActivity(name string) (broker.Totals, bool) {
	own, ok := a.own.VhostActivity(name)
	return a.addUpVhost(name, &own), ok
}

// addUpVhost adds the peers' totals of a virtual host to this node's.
func (a *All) addUpVhost(name string, own *broker.Totals) broker.Totals {
	sum := counts{Totals: *own}
	a.addUp(&sum, func(o *peer) *tally { return o.vhosts[name] })
	sum.Queues = own.Queues // already counts all nodes
	return sum.Totals
}

// addUp adds the tallies of the peers to sum.
func (a *All) addUp(sum *counts, of func(*peer) *tally) {
	a.mu.Lock()
	others := make([]*peer, 0, len(a.peers))
	for _, o := range a.peers {
		others = append(others, o)
	}
	a.mu.Unlock()
	view, outage := a.own.Definitions(), a.Outage()
	for _, o := range others {
		n, found := view.Node(o.node)
		o.mu.RLock()
		if t := of(o); t != nil {
			t.addTo(sum, found && isUp(n, outage))
		}
		o.mu.RUnlock()
	}
}
