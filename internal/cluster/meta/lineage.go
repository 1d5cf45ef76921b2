package meta

// LineageParameter names the global parameter by which a standby recognizes its primary. InternalClusterID cannot serve
// for that, because it is in every export: a cluster that has lost its disks and loads its definitions has the same ID, but
// none of the messages. The lineage is one of the cluster's own records, so no export or backup has it, and an import skips
// it. The name begins with ImportRecordPrefix so that 0.9.0 neither lists nor exports it.
const LineageParameter = "internal_imported_lineage"

// InUse reports whether the cluster has a queue or a standby. Such a cluster keeps its InternalClusterID when it imports the
// definitions of another cluster.
func (v *View) InUse() bool {
	for vhost := range v.Vhosts() {
		for range v.Queues(vhost.Name) {
			return true
		}
	}
	return len(FindingRecords[struct{}](v, StandbyPrefix)) > 0
}
