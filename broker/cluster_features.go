package broker

import (
	"log/slog"
	"slices"
	"strings"

	"amqpd/cluster"
)

// feature is a change to what nodes say to each other. A node always understands its features, but
// uses one only while every member has it (Node.Enabled). The answer can change at any time, and
// nodes learn of that at different moments, so a connection keeps the form in which it was opened.
type feature uint8

// The features.
const (
	featureQuickFailover feature = iota
	featureSharedRelays
	featureReattach
	featureResendOnce
	featureSplitMessages
	featureSharedSessions
	featureRabbitMQ4 // x-local-random exchanges, leader locators of classic queues, and protected virtual hosts
	featureBackup
	featureStreams
	featureDelivery     // retries, delays, keys, groups and prepared messages
	featureMQTT         // client IDs, subscriptions without a queue, retained messages, and keys of over 255 bytes
	featureLinks        // owners of shovels and federation links, and x-federation-upstream exchanges
	featureHoldings     // paused links, records of the table, and exports without messages
	featureDelayQueues  // replicas for delayed exchanges
	featureForwardTimes // forwarded messages say how long they have waited
)

// sharedSessionsName is the name of featureSharedSessions.
const sharedSessionsName = "shared-sessions"

// featureNames has the names by which nodes announce their features. A name is never reused.
var featureNames = [...]string{
	featureQuickFailover:  "quick-failover",
	featureSharedRelays:   "shared-relays",
	featureReattach:       "reattach",
	featureResendOnce:     "resend-once",
	featureSplitMessages:  "split-messages",
	featureSharedSessions: sharedSessionsName,
	featureRabbitMQ4:      "rabbitmq-4-definitions",
	featureBackup:         "backup",
	featureStreams:        "streams",
	featureDelivery:       "delivery",
	featureMQTT:           "mqtt",
	featureLinks:          "links",
	featureHoldings:       "holdings",
	featureDelayQueues:    "delay-queues",
	featureForwardTimes:   "forward-times",
}

// enabled reports whether every member of the cluster has f.
func (n *localNode) enabled(f feature) bool { return n.features.Load()&(1<<f) != 0 }

// readFeatures updates the result of enabled from the cluster's members. It returns the features that were
// switched on or off since the last call.
func (n *localNode) readFeatures() (switched []feature) {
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
		if off = append(off, name); len(nodes) > len(lacking) {
			lacking = nodes
		}
	}
	const read = 1 << 63 // tells the first call from later ones
	before := n.features.Swap(on | read)
	for f := range feature(len(featureNames)) {
		if before != 0 && (before^on)&(1<<f) != 0 {
			switched = append(switched, f)
		}
	}
	switch {
	case before == on|read:
	case len(off) > 0:
		n.Log().Info("some cluster features are off until all nodes are upgraded",
			slog.String("features", strings.Join(off, ",")), slog.String("nodes", strings.Join(lacking, ",")))
	case before != 0:
		n.Log().Info("all nodes are upgraded: all cluster features are on")
	}
	return switched
}

func (f feature) String() string { return featureNames[f] }

// allFeatures returns the names of this build's features.
func allFeatures() []string { return slices.Clone(featureNames[:]) }

// allows reports whether this node may use f, because it is a single node or every member has it.
func (n *localNode) allows(f feature) bool { return n.cluster == nil || n.enabled(f) }

// lacking returns the names of the members without f.
func (n *localNode) lacking(f feature) []string {
	return cluster.Lacking(n.cluster.Members(), f.String())
}
