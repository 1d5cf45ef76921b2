package broker

import (
	"log/slog"
	"strings"

	"amqpd/cluster"
)

// feature is a change to what nodes say to each other. A node always understands its features, but
// uses one only while every member has it (Broker.enabled). The answer can change at any time, and
// nodes learn of that at different moments, so a connection keeps the form in which it was opened.
type feature uint8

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
	featureDelivery     // see cluster_delivery.go
	featureMQTT         // client IDs, subscriptions without a queue, retained messages, and keys of over 255 bytes
	featureLinks        // owners of shovels and federation links, and x-federation-upstream exchanges
	featureHoldings     // paused links, records of the table, and exports without messages
	featureDelayQueues  // replicas for delayed exchanges
	featureForwardTimes // see forward_time.go
)

// SharedSessions is the feature of the members that share console sessions, which package mgmt does.
const SharedSessions = "shared-sessions"

// featureNames has the names by which nodes announce their features. A name is never reused.
var featureNames = [...]string{
	featureQuickFailover:  "quick-failover",
	featureSharedRelays:   "shared-relays",
	featureReattach:       "reattach",
	featureResendOnce:     "resend-once",
	featureSplitMessages:  "split-messages",
	featureSharedSessions: SharedSessions,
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
func (b *Broker) enabled(f feature) bool { return b.peers.features.Load()&(1<<f) != 0 }

// readFeatures updates the result of enabled from the cluster's members.
func (b *Broker) readFeatures() {
	b.peers.readingFeatures.Lock()
	defer b.peers.readingFeatures.Unlock()
	members := b.cluster.Members()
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
	before := b.peers.features.Swap(on | read)
	if before != 0 && (before^on)&(1<<featureDelivery) != 0 {
		b.workers.policies.Add(b.reconfigureQueues)
	}
	switch {
	case before == on|read:
	case len(off) > 0:
		b.log.Info("some cluster features are off until all nodes are upgraded",
			slog.String("features", strings.Join(off, ",")), slog.String("nodes", strings.Join(lacking, ",")))
	case before != 0:
		b.log.Info("all nodes are upgraded: all cluster features are on")
	}
}
