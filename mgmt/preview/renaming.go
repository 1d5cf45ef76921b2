package preview

import (
	"encoding/json"
	"fmt"

	"amqpd/internal/cluster/meta"
)

// Renames is the reason of a note about an import that changes the cluster's name, as the export of another cluster does.
const Renames = "renames"

// renamingNotes returns the note with the reason Renames, or an empty list.
func (p *Preview) renamingNotes() []Note {
	before, after := clusterName(p.change.Before), clusterName(p.change.After)
	if before == after {
		return []Note{}
	}
	text := fmt.Sprintf("The file renames the cluster from %s to %s. amqpd ctl set_cluster_name changes the name back.", quoted(before), quoted(after))
	return []Note{{Reason: Renames, Count: 1, Text: text}}
}

func clusterName(view *meta.View) (name string) {
	if p, exists := view.GlobalParameter(meta.ClusterName); exists {
		_ = json.Unmarshal(p.Value, &name) // a name that is no string counts as none
	}
	return name
}
