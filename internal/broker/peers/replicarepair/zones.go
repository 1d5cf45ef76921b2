package replicarepair

import (
	"slices"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/rollback"
)

// Membership is what RecordZones needs to know about a cluster.
type Membership interface {
	Members() []cluster.Member
	Status() cluster.Status
}

// RecordZones copies the zones that the members announce into the definitions, where placement reads
// them. An earlier release cannot apply that, so it begins only when the members differ in their zones,
// all of them have the feature, and no node of an unknown release is about to join.
func RecordZones(view *meta.View, c Membership, apply func(meta.Command)) {
	members := c.Members()
	var commands []meta.Command
	for _, m := range members {
		if n, known := view.Node(m.ID); known && n.Zone != m.Zone {
			commands = append(commands, meta.SetZone{ID: m.ID, Zone: m.Zone})
		}
	}
	if commands == nil || cluster.Lacking(members, peer.FeatureZones.String()) != nil {
		return
	}
	differ := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Zone != members[0].Zone })
	if view.UsesZones() || differ && c.Status().Joining == 0 {
		apply(meta.Batch{Commands: commands})
	}
}

// RequiredFeatures returns the features without which a node cannot read the definitions.
func RequiredFeatures(view *meta.View) (features []string) {
	if view.UsesZones() {
		features = append(features, peer.FeatureZones.String())
	}
	if view.UsesStandIns() {
		features = append(features, peer.FeatureStandIns.String())
	}
	if view.UsesKeptMinimum() {
		features = append(features, peer.FeatureKeptMinimum.String())
	}
	if view.UsesQueueEnds() || view.Finalized("0.5.0") {
		features = append(features, peer.FeatureQueueEnds.String())
	}
	if view.Finalized("0.6.0") {
		features = append(features, peer.FeatureAfter060.String(), peer.FeatureLetterNotes.String(), peer.FeatureForgetNames.String())
	}
	if view.Finalized("0.7.0") {
		features = append(features, peer.FeatureAfter070.String())
	}
	if view.Finalized("0.8.0") {
		features = append(features, peer.FeatureAfter080.String(), peer.FeatureDefaultReplicas.String(), peer.FeatureClosing.String())
	}
	if view.Finalized(rollback.Release) {
		features = append(features, peer.ThisVersion.String())
		features = append(features, peer.HeldNames()...)
	}
	return features
}
