package peer

import (
	"log/slog"
	"slices"
	"strings"

	"amqpd/internal/cluster"
)

// Feature is a change to what nodes say to each other. A node always understands its features, but
// uses one only while every member has it (Node.Enabled). The answer can change at any time, and
// nodes learn of that at different moments, so a connection keeps the form in which it was opened.
type Feature uint8

// The features that rollback.Release lacks.
const (
	FeatureAfter0100       Feature = iota // the node is newer than 0.10.0
	FeatureRemoteBacklogs                 // a shovel's durable queue on another broker, which 0.10.0 would not read
	FeatureDeliveryTimes                  // every quorum queue of generation 4.4 delays, which a leader of 0.10.0 would stop doing
	FeatureDailyRates                     // a rate such as 1000/d, which 0.10.0 would take for no limit
	FeatureTwoSecrets                     // a list of signing secrets, with which 0.10.0 would not run the shovel
	FeatureRabbitPBKDF2                   // a password hash in the format of RabbitMQ 4.4, which 0.10.0 could not verify
	FeatureFormerArguments                // a queue's mark with its former arguments, which 0.10.0 would show and not obey
	FeatureBinKeeps                       // the policy key bin-keeps, with which 0.10.0 would hide other policies, and meta.Expect
)

// LastRelease is the feature that rollback.Release has, and that all releases before it lack.
const LastRelease = "after-0.9.0"

// settledFeatures names the features that every node has which may run beside this one, so no code asks for them. They are still
// announced, because a node of rollback.Release turns off each feature that some member does not name.
var settledFeatures = []string{
	"quick-failover", "shared-relays", "reattach", "resend-once", "split-messages", "shared-sessions", "rabbitmq-4-definitions",
	"backup", "streams", "delivery", "mqtt", "links", "holdings", "delay-queues", "trace", "forward-times", "pause", "quotas", "ages",
	"amqp-1.0", "zones", "queue-clients", "outdated-replicas", "silent-tables", "stand-ins", "shared-replicas", "checked-commits",
	"returns", "queue-counts", "unhurried-acks", "queue-ends", "clock", "handover-state", "missed-queues", "blocked-queues",
	"kept-minimum", "owed-marks", "shared-chunks", "after-0.6.0", "letter-notes", "forget-names", "after-0.7.0", "after-0.8.0",
	"default-replicas", "closing", LastRelease, "classic-replicas", "bin", "turns", "http-shovels", "shovel-pause",
}

// featureNames has the names by which nodes announce their features. A name is never reused.
var featureNames = [...]string{
	FeatureAfter0100:       "after-0.10.0",
	FeatureRemoteBacklogs:  "remote-backlogs",
	FeatureDeliveryTimes:   "delivery-times",
	FeatureDailyRates:      "daily-rates",
	FeatureTwoSecrets:      "two-secrets",
	FeatureRabbitPBKDF2:    "rabbit-pbkdf2",
	FeatureFormerArguments: "former-arguments",
	FeatureBinKeeps:        "bin-keeps",
}

// Enabled reports whether every member of the cluster has f, and no hold keeps it off.
func (n *Node) Enabled(f Feature) bool { return n.features.Load()&(1<<f) != 0 }

// ReadFeatures updates the result of Enabled from the cluster's members.
func (n *Node) ReadFeatures() {
	n.readingFeatures.Lock()
	defer n.readingFeatures.Unlock()
	members := n.cluster.Members()
	var on uint64
	var off, lacking []string
	for f, name := range featureNames {
		nodes := cluster.Lacking(members, name)
		if len(nodes) == 0 {
			on |= 1 << f
			continue
		}
		off = append(off, name)
		if len(nodes) > len(lacking) {
			lacking = nodes
		}
	}
	const read = 1 << 63 // tells the first call from later ones
	before := n.lastRead
	n.lastRead = on | read
	n.setAvailable(on, members)
	switch {
	case before == on|read:
	case len(off) > 0:
		n.Log().Info("some cluster features are off until all nodes are upgraded",
			slog.String("features", strings.Join(off, ",")), slog.String("nodes", strings.Join(lacking, ",")))
	case before != 0 && !n.UpgradeHeld():
		n.Log().Info("all nodes are upgraded: all cluster features are on")
	}
}

func (f Feature) String() string { return featureNames[f] }

// AllFeatures returns the names of this build's features.
func AllFeatures() []string { return slices.Concat(settledFeatures, featureNames[:]) }

// Allows reports whether this node may use f, because it is a single node or every member has it, and no hold keeps it off.
func (n *Node) Allows(f Feature) bool { return (n.cluster == nil && !n.Holds(f)) || n.Enabled(f) }

// Lacking returns the names of the members without f.
func (n *Node) Lacking(f Feature) []string {
	return cluster.Lacking(n.cluster.Members(), f.String())
}
