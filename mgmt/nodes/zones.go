package nodes

import (
	"slices"

	"amqpd/internal/cluster/meta"
)

// Zone says what would stop if all nodes of a zone were lost now.
type Zone struct {
	Name          string // "" for the nodes without a zone
	Nodes         []string
	LosesMajority bool     // too few voters would be left for any failover
	Stopped       []uint64 // replicated queues that would have no leader, or could not confirm
	Unreplicated  int      // queues whose only replica is in the zone
}

// Critical reports whether the loss would stop more than the queues without replicas.
func (z *Zone) Critical() bool { return z.LosesMajority || len(z.Stopped) > 0 }

// Zones returns the zones of the members by name, or nil if no member has one.
func Zones(view *meta.View, members []Standing) (zones []Zone) {
	if !slices.ContainsFunc(members, func(m Standing) bool { return m.Zone != "" }) {
		return nil
	}
	var names []string
	for i := range members {
		names = append(names, members[i].Zone)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		zones = append(zones, lossOf(name, view, members))
	}
	return zones
}

func lossOf(zone string, view *meta.View, members []Standing) Zone {
	z := Zone{Name: zone}
	var lost, left meta.NodeSet
	voters, votersLeft := 0, 0
	for i := range members {
		m := &members[i]
		var own meta.NodeSet
		if n, known := view.Node(m.ID); known {
			own = meta.Nodes(n.Number)
		}
		if m.Voter {
			voters++
		}
		switch {
		case m.Zone == zone:
			z.Nodes = append(z.Nodes, m.Name)
			lost |= own
		case m.Present:
			left |= own
			if m.Voter {
				votersLeft++
			}
		}
	}
	z.LosesMajority = votersLeft <= voters/2
	for p := range view.Placements() {
		switch {
		case p.InSync&lost == 0:
		case !z.LosesMajority && (p.InSync&left).Len() >= int(p.Min): // only a majority can promote or drop a replica
		case p.Target.Len() > 1:
			z.Stopped = append(z.Stopped, p.Queue)
		default:
			z.Unreplicated++
		}
	}
	return z
}
