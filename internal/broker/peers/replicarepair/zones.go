package replicarepair

import (
	"slices"

	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// RecordZones copies the zones that the members announce into the definitions, where placement reads
// them. That begins only when the members differ in their zones.
func RecordZones(view *meta.View, members []cluster.Member, apply func(meta.Command)) {
	var commands []meta.Command
	for _, m := range members {
		if n, known := view.Node(m.ID); known && n.Zone != m.Zone {
			commands = append(commands, meta.SetZone{ID: m.ID, Zone: m.Zone})
		}
	}
	if commands == nil {
		return
	}
	differ := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Zone != members[0].Zone })
	if view.UsesZones() || differ {
		apply(meta.Batch{Commands: commands})
	}
}
