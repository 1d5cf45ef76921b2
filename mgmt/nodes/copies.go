package nodes

import (
	"cmp"
	"slices"

	"amqpd/broker"
	"amqpd/cluster/meta"
)

// Copies says which nodes have copies of a queue, or are to have one, by name.
type Copies []Copy

// Copy is the copy of a queue on a node.
type Copy struct {
	Node   string
	Leads  bool // it does, or will when it is back
	InSync bool // it has every confirmed message
	Alive  bool // the node is there
	Wanted bool // policies and arguments ask for it; it goes otherwise
}

// Copies tells where the copies of a queue are.
func (a *All) Copies(d *meta.Queue) Copies {
	view := a.own.Definitions()
	p, placed := view.Placement(d.ID)
	if !placed {
		return Copies{{a.own.NodeName(), true, true, true, true}}
	}
	var list Copies
	leader := a.own.NodeOf(d)
	for number := range (p.Target | p.InSync).All() {
		if n, there := view.NodeNumbered(number); there {
			list = append(list, Copy{n.Name, n.Name == leader, p.InSync.Has(number), n.Alive, p.Target.Has(number)})
		}
	}
	slices.SortFunc(list, func(a, b Copy) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// Names are the nodes whose copies f picks.
func (c Copies) Names(f func(*Copy) bool) []string {
	names := []string{}
	for i := range c {
		if f(&c[i]) {
			names = append(names, c[i].Node)
		}
	}
	return names
}

// Copies to ask Names for.
var (
	AnyCopy = func(*Copy) bool { return true }
	Online  = func(c *Copy) bool { return c.Alive }
	Wanted  = func(c *Copy) bool { return c.Wanted }
	// Mirror is a copy that does not lead, Running one on a node that is there, and Synced one
	// that could take over at once.
	Mirror  = func(c *Copy) bool { return !c.Leads }
	Running = func(c *Copy) bool { return !c.Leads && c.Alive }
	Synced  = func(c *Copy) bool { return !c.Leads && c.Alive && c.InSync }
)

// ready is a copy that is in sync and there.
func ready(c *Copy) bool { return c.InSync && c.Alive }

// LastOn tells whether a node has the last copy that is in sync and there.
func (c Copies) LastOn(node string) bool {
	there := c.Names(ready)
	return len(there) == 1 && there[0] == node
}

// Minority tells whether too few of several nodes are there for a majority. All.Minority tells whether a queue
// confirms.
func (c Copies) Minority() bool { return len(c) > 1 && len(c.Names(Online)) <= len(c)/2 }

// Minority tells whether too few of a queue's several copies are in sync and there for a message to be
// confirmed.
func (a *All) Minority(d *meta.Queue) bool { return a.own.Definitions().Minority(d.ID) }

// Progress is how far a copy is; known is false where nobody can tell.
func Progress(v *broker.QueueView, node string) (p broker.CopyProgress, known bool) {
	i := slices.IndexFunc(v.Copies, func(p broker.CopyProgress) bool { return p.Node == node })
	if i < 0 {
		return p, false
	}
	return v.Copies[i], true
}

// Syncing tells whether copies of a queue that are far behind catch up, and how many messages each of
// them has by now.
func Syncing(v *broker.QueueView) (messages int, does bool) {
	messages = v.Messages()
	for _, p := range v.Copies {
		if p.Syncing {
			messages, does = min(messages, v.Messages()-p.Behind), true
		}
	}
	return max(messages, 0), does
}
