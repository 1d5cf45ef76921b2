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

// The features.
const (
	FeatureQuickFailover Feature = iota
	FeatureSharedRelays
	FeatureReattach
	FeatureResendOnce
	FeatureSplitMessages
	FeatureSharedSessions
	FeatureRabbitMQ4 // x-local-random exchanges, leader locators of classic queues, and protected virtual hosts
	FeatureBackup
	FeatureStreams
	FeatureDelivery        // retries, delays, keys, groups and prepared messages
	FeatureMQTT            // client IDs, subscriptions without a queue, retained messages, and keys of over 255 bytes
	FeatureLinks           // owners of shovels and federation links, and x-federation-upstream exchanges
	FeatureHoldings        // paused links, records of the table, and exports without messages
	FeatureDelayQueues     // replicas for delayed exchanges
	FeatureTrace           // live traces, and lists of unroutable keys
	FeatureForwardTimes    // forwarded messages say how long they have waited
	FeaturePause           // paused queues
	FeatureQuotas          // max-stored-bytes, max-publish-rate, and reports of disk use
	FeatureAges            // followers ask leaders when messages arrived
	FeatureAMQP10          // messages of AMQP 1.0, link credit, selectors, and x-jms-topic exchanges
	FeatureZones           // placement by zone
	FeatureQueueClients    // nodes list the publishers of one queue
	FeatureOutdated        // meta.RegisterOutdated
	FeatureSilentTables    // records of the table say whether their node has stopped or gone silent
	FeatureStandIns        // meta.LeaveNode
	FeatureSharedReplicas  // meta.ReplicatedArgument
	FeatureCheckedCommits  // a forwarded group is refused whole, and tx.rollback ends the transaction mode of any relay
	FeatureReturns         // queue.Decline, and consumer timeouts that leave a relay's channel open
	FeatureQueueCounts     // a declare gets its counts without a relay
	FeatureUnhurriedAcks   // a forwarded message can say that its ack may be late; only 0.5.0 does
	FeatureQueueEnds       // meta.EndQueues
	FeatureClock           // a starting node asks the others for their steady time
	FeatureHandoverState   // a takeover gets the settlements of closed channels, and a claim has a browser's position
	FeatureMissedQueues    // forwardwire.AckMissed
	FeatureBlockedQueues   // forwardwire.AckBlocked
	FeatureKeptMinimum     // meta.LeaveKeepingMin
	FeatureOwedMarks       // meta.OwedTo, which only 0.6.0 writes
	FeatureSharedChunks    // protocol.Subscribe.SplitBatches, without which each sub-batch is stored as a chunk
	FeatureAfter060        // says only that the node is newer than 0.6.0
	FeatureLetterNotes     // a leader reads the notes of dead letters, so a retired queue needs no bound
	FeatureForgetNames     // records of a stream that remove producers and stored offsets
	FeatureAfter070        // the node is newer than 0.7.0, and so says what its replicas hold
	FeatureAfter080        // says only that the node is newer than 0.8.0
	FeatureDefaultReplicas // a declare may carry its node's default number of replicas
	FeatureClosing         // meta.ClosedParameter
	FeatureAfter090        // the node is newer than 0.9.0, and understands what that release does not between nodes
	FeatureClassicReplicas // meta.MirrorQueues, and a default number of replicas in the declare of a classic queue
	FeatureBin             // removed messages stay in the store, under a number that 0.9.0 would drop
)

// LastRelease is the feature that rollback.Release has, and that all releases before it lack.
const LastRelease = "after-0.8.0"

// SharedSessions is the name of FeatureSharedSessions.
const SharedSessions = "shared-sessions"

// featureNames has the names by which nodes announce their features. A name is never reused.
var featureNames = [...]string{
	FeatureQuickFailover:   "quick-failover",
	FeatureSharedRelays:    "shared-relays",
	FeatureReattach:        "reattach",
	FeatureResendOnce:      "resend-once",
	FeatureSplitMessages:   "split-messages",
	FeatureSharedSessions:  SharedSessions,
	FeatureRabbitMQ4:       "rabbitmq-4-definitions",
	FeatureBackup:          "backup",
	FeatureStreams:         "streams",
	FeatureDelivery:        "delivery",
	FeatureMQTT:            "mqtt",
	FeatureLinks:           "links",
	FeatureHoldings:        "holdings",
	FeatureDelayQueues:     "delay-queues",
	FeatureTrace:           "trace",
	FeatureForwardTimes:    "forward-times",
	FeaturePause:           "pause",
	FeatureQuotas:          "quotas",
	FeatureAges:            "ages",
	FeatureAMQP10:          "amqp-1.0",
	FeatureZones:           "zones",
	FeatureQueueClients:    "queue-clients",
	FeatureOutdated:        "outdated-replicas",
	FeatureSilentTables:    "silent-tables",
	FeatureStandIns:        "stand-ins",
	FeatureSharedReplicas:  "shared-replicas",
	FeatureCheckedCommits:  "checked-commits",
	FeatureReturns:         "returns",
	FeatureQueueCounts:     "queue-counts",
	FeatureUnhurriedAcks:   "unhurried-acks",
	FeatureQueueEnds:       "queue-ends",
	FeatureClock:           "clock",
	FeatureHandoverState:   "handover-state",
	FeatureMissedQueues:    "missed-queues",
	FeatureBlockedQueues:   "blocked-queues",
	FeatureKeptMinimum:     "kept-minimum",
	FeatureOwedMarks:       "owed-marks",
	FeatureSharedChunks:    "shared-chunks",
	FeatureAfter060:        "after-0.6.0",
	FeatureLetterNotes:     "letter-notes",
	FeatureForgetNames:     "forget-names",
	FeatureAfter070:        "after-0.7.0",
	FeatureAfter080:        "after-0.8.0",
	FeatureDefaultReplicas: "default-replicas",
	FeatureClosing:         "closing",
	FeatureAfter090:        "after-0.9.0",
	FeatureClassicReplicas: "classic-replicas",
	FeatureBin:             "bin",
}

// Enabled reports whether every member of the cluster has f, and no hold keeps it off.
func (n *Node) Enabled(f Feature) bool { return n.features.Load()&(1<<f) != 0 }

// ReadFeatures updates the result of Enabled from the cluster's members. It returns the features that all
// members have come to have, or no longer have, since the last call.
func (n *Node) ReadFeatures() (switched []Feature) {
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
	for f := range Feature(len(featureNames)) {
		if before != 0 && (before^on)&(1<<f) != 0 {
			switched = append(switched, f)
		}
	}
	switch {
	case before == on|read:
	case len(off) > 0:
		n.Log().Info("some cluster features are off until all nodes are upgraded",
			slog.String("features", strings.Join(off, ",")), slog.String("nodes", strings.Join(lacking, ",")))
	case before != 0 && !n.UpgradeHeld():
		n.Log().Info("all nodes are upgraded: all cluster features are on")
	}
	return switched
}

func (f Feature) String() string { return featureNames[f] }

// AllFeatures returns the names of this build's features.
func AllFeatures() []string { return slices.Clone(featureNames[:]) }

// Allows reports whether this node may use f, because it is a single node or every member has it, and no hold keeps it off.
func (n *Node) Allows(f Feature) bool { return (n.cluster == nil && !n.Holds(f)) || n.Enabled(f) }

// Lacking returns the names of the members without f.
func (n *Node) Lacking(f Feature) []string {
	return cluster.Lacking(n.cluster.Members(), f.String())
}
