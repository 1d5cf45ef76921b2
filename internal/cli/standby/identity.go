package standby

import (
	"context"
	"fmt"
	"net/http"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cluster/meta"
)

// The standby must store nothing from a cluster that is not its primary. If it followed a primary that has lost its disks and
// started again empty, a promotion would bring no messages, and the good points would age away.
//
// The standby knows its primary by the lineage (meta.LineageParameter), which only that cluster's disks carry. Release 0.9.0
// has no lineage. So while the directory has none yet, or a node of that release answers, the cluster's ID must match instead.

// checkPrimary fails unless a cluster with a lineage, which may be "", and an ID is the one that the points are from.
func (s *Status) checkPrimary(lineage, id string) error {
	switch {
	case s.Lineage != "" && lineage == s.Lineage:
		return nil
	case s.ClusterID != "" && id != s.ClusterID:
		return fmt.Errorf("the node belongs to the cluster with the ID %s, but this directory has the points of %s with the ID %s; "+
			"use a new directory for another cluster", id, s.Cluster, s.ClusterID)
	case s.Lineage != "" && lineage != "":
		return fmt.Errorf("the node has the definitions of %s, but not the disks that this directory has the points of: the cluster was "+
			"set up anew, restored or promoted. The points are kept for amqpd standby promote; use a new directory to copy that cluster", s.Cluster)
	}
	return nil
}

// checkNode is checkPrimary for the cluster of a node. A round has stored the primary's lineage before the standby knows it,
// so a cluster without that record is another cluster.
func (s *Status) checkNode(ctx context.Context, node *nodeclient.Client) error {
	name, want := meta.LineageParameter, s.Lineage
	if want == "" {
		name, want = meta.InternalClusterID, s.ClusterID
	}
	var parameter struct{ Value string }
	err := node.Do(ctx, http.MethodGet, nodeclient.Path("global-parameters", name), nil, &parameter)
	if err != nil && !nodeclient.HasStatus(err, http.StatusNotFound) {
		return err
	}
	if want != "" && parameter.Value != want {
		return fmt.Errorf("the node belongs to another cluster than %s, whose points this standby has", s.Cluster)
	}
	return nil
}
