package restore

import (
	"slices"

	"amqpd/internal/cli/importer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/importplan"
)

// globalValue returns the text of a global parameter in definitions, or "".
func globalValue(definitions object, name string) string {
	for _, p := range document.Items(definitions, "global_parameters") {
		if p["name"] == name {
			return importer.Text(p["value"])
		}
	}
	return ""
}

// wroteArchive reports whether the archive is the target's own past. The archive of one virtual host has no cluster ID, so
// there the name of the cluster has to do.
func (x *restoration) wroteArchive(target *importplan.Target) bool {
	i := slices.IndexFunc(x.progress.Holds, func(h meta.Hold) bool { return h.Restore == x.id })
	switch {
	case i >= 0:
		return !x.progress.Holds[i].Foreign
	case x.clusterID != "":
		return x.clusterID == globalValue(target.Definitions, meta.InternalClusterID)
	}
	return x.manifest.Cluster == x.Node.ClusterName(x.Ctx)
}

// keepIdentity removes the name and the ID of the archive's cluster from the definitions, if the target is in use. People tell
// clusters apart by their names, so a restore of staging's archive must not rename production.
func (x *restoration) keepIdentity(definitions object, target *importplan.Target) {
	if x.Overwrite || len(target.Queues) == 0 {
		return
	}
	name := globalValue(definitions, meta.ClusterName)
	if name != "" && name != x.Node.ClusterName(x.Ctx) {
		x.Banner("  keep    the name of the cluster; --overwrite renames it to '%s'", name)
	}
	document.Edit(definitions, "global_parameters", func(p map[string]any) bool {
		return p["name"] != meta.ClusterName && p["name"] != meta.InternalClusterID
	})
}
