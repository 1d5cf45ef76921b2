package nodes

import (
	"cmp"
	"slices"

	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// Copies lists the current and planned replicas of a queue, sorted by node name.
type Copies []Copy

// Copy is a queue's replica on one node.
type Copy struct {
	Node   string
	Leads  bool // it is the leader, or will be when its node is back
	InSync bool // it has every confirmed message
	Alive  bool // the node is up
	Wanted bool // policies and arguments ask for it; otherwise it will be removed
	Lost   bool // a new node has taken the name, so the replica is gone for good
	// Outdated means that it was the last replica in sync, but its node has returned with an older copy of its disk.
	Outdated bool
	// Silent means that the node does not answer, and that no majority can tell whether it is down.
	Silent bool
}

// Copies returns the replicas of a queue.
func (a *All) Copies(d *meta.Queue) Copies {
	view := a.own.Definitions()
	p, placed := view.Placement(d.ID)
	if !placed {
		return Copies{{Node: a.own.NodeName(), Leads: true, InSync: true, Alive: true, Wanted: true}}
	}
	var list Copies
	outage := a.Outage()
	leader, _, _ := view.HomeOf(d.ID)
	for number := range (p.Target | p.InSync).All() {
		if n, found := view.NodeNumbered(number); found {
			list = append(list, Copy{
				Node: view.NameOf(n), Leads: n == leader, InSync: p.InSync.Has(number), Alive: isUp(n, outage), Wanted: p.Target.Has(number),
				Lost: n.Name == "", Outdated: p.Outdated && p.InSync.Has(number), Silent: outage != nil && outage.States[n.ID] == cluster.NodeSilent,
			})
		}
	}
	slices.SortStableFunc(list, func(a, b Copy) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// Promotion compares the running replicas of a queue; see [broker.Broker.Promotion].
func (a *All) Promotion(d *meta.Queue) *broker.Promotion { return a.own.Promotion(d) }

// Names returns the nodes of the replicas that satisfy f.
func (c Copies) Names(f func(*Copy) bool) []string {
	names := []string{}
	for i := range c {
		if f(&c[i]) {
			names = append(names, c[i].Node)
		}
	}
	return names
}

// Predicates for [Copies.Names].
var (
	AnyCopy = func(*Copy) bool { return true }
	Online  = func(c *Copy) bool { return c.Alive }
	Wanted  = func(c *Copy) bool { return c.Wanted }
	// Mirror matches followers, Running those whose node is up, and Synced those that could take over
	// immediately.
	Mirror  = func(c *Copy) bool { return !c.Leads }
	Running = func(c *Copy) bool { return !c.Leads && c.Alive }
	Synced  = func(c *Copy) bool { return !c.Leads && c.Alive && c.InSync }
)

// ready matches a replica that is in sync and up.
func ready(c *Copy) bool { return c.InSync && c.Alive }

// LastOn reports whether node has the only replica that is in sync and up.
func (c Copies) LastOn(node string) bool {
	found := c.Names(ready)
	return len(found) == 1 && found[0] == node
}

// Minority reports whether too few of a replicated queue's replicas are in sync and up to confirm a
// message.
func (a *All) Minority(d *meta.Queue) bool {
	return cannotConfirm(a.own.Definitions(), d.ID, a.Outage())
}

// Progress returns how far the replica on node has caught up, if that is known.
func Progress(v *broker.QueueView, node string) (p broker.CopyProgress, known bool) {
	i := slices.IndexFunc(v.Copies, func(p broker.CopyProgress) bool { return p.Node == node })
	if i < 0 {
		return p, false
	}
	return v.Copies[i], true
}

// Syncing reports whether any replica of a queue is syncing from far behind, and the fewest messages
// that one of them has so far.
func Syncing(v *broker.QueueView) (messages int, does bool) {
	messages = v.Messages()
	for _, p := range v.Copies {
		if p.Syncing {
			messages, does = min(messages, v.Messages()-p.Behind), true
		}
	}
	return max(messages, 0), does
}

// currentLag is the number of missing messages from which a replica that is not in sync no longer counts as current.
const currentLag = 50

// CurrentElsewhere counts a queue's replicas on other running nodes that are in sync or nearly so. A distant replica
// may keep pace without being in sync for as long as nearer ones make a majority. That counts only if the leader
// has just said so: Look keeps the last answer of a slow node, which may be from before the replica fell behind.
func (a *All) CurrentElsewhere(d *meta.Queue, copies Copies) int {
	return len(copies.Names(func(c *Copy) bool {
		if !c.Alive || c.Node == a.own.NodeName() {
			return false
		}
		if c.InSync {
			return true
		}
		leader := a.homeOf(d)
		if leader != nil && !leader.isRecent() {
			return false
		}
		v, _ := a.Queue(d)
		return keepsPace(&v, c.Node)
	}))
}

// keepsPace reports whether the replica on node is known to lack only the last few messages.
func keepsPace(v *broker.QueueView, node string) bool {
	p, known := Progress(v, node)
	return known && !p.Syncing && !p.Partial && p.Behind < currentLag
}
