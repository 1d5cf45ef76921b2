package broker

import (
	"log/slog"
	"strconv"

	"amqpd/internal/cluster/meta"
)

// Lineage returns the value of meta.LineageParameter, and stores the value when a standby first asks.
//
// The value is the random ID that the cluster, or the data directory of a single node, got at its creation. So two nodes
// that are asked at the same time store the same value, and so does a node that was rolled back to a snapshot without the
// record. The record is needed because a single node gets new IDs when it becomes a cluster.
func (h backupHost) Lineage() string {
	lineage := h.textParameter(meta.LineageParameter, "")
	if lineage != "" {
		return lineage
	}
	lineage = h.ID()
	if members := h.Cluster(); members != nil {
		lineage = members.Status().Cluster
	}
	err := h.Apply(meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: meta.LineageParameter, Value: []byte(strconv.Quote(lineage))}})
	if err != nil { // a node with a full disk must still be copied
		h.log.Debug("the cluster's lineage is not stored yet; the standby's next round tries again", slog.Any("error", err))
	}
	return lineage
}
