package world

import (
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/ledger"
)

// flow is a way of messages through the broker. It has a queue of its name.
type flow struct {
	name      string
	kind      string // of the queue; quorum
	arguments object
	policy    object
	start     func(*traffic) // declares whatever else it needs, and starts its clients

	rules ledger.Rules  // what is promised about its deliveries, beyond that they happen
	holds []string      // the kinds of internal/holdings that it covers
	delay time.Duration // the least time that a message takes

	exchange  string                    // to publish to, with the flow's name as the key
	headers   func(*message) amqp.Table // nil means none
	bodySize  int                       // 0 leaves it to the seed
	diskSize  int64                     // of each node, in a run with this flow; 0 means no limit
	large     bool                      // some messages have largeBody
	backlog   bool                      // nobody consumes before the end
	unread    bool                      // its messages need not arrive
	seamless  bool                      // its consumers do not notice a handover
	oneDisk   bool                      // a message may be confirmed when one node has it
	ownFormat bool                      // only its own clients can publish for it

	temporary  bool // its clients declare its queue, which may end
	autoDelete bool // of that queue
	unmirrored bool // one of its queues has no mirror, at least at times
}

func (f flow) String() string { return f.name }

const (
	flagged = ledger.RepeatsFlagged
	ordered = ledger.RepeatsFlagged | ledger.InOrder

	hour = 3_600_000 // milliseconds; longer than a run

	largeBody = 64 << 10 // bytes; the overlay makes nodes send that in pieces
)

var flows = []flow{
	// Queues.
	{name: "quorum", start: consumers(1), rules: ordered, seamless: true, holds: []string{"ready messages", "unacknowledged messages"}},
	{name: "mirrored", kind: "classic", policy: mirrorPolicy("mirrored", "all", nil, 2), start: consumers(1), rules: ordered},
	{name: "moving", kind: "classic", policy: mirrorPolicy("moving", "all", nil, 2), start: consumers(2), rules: flagged, seamless: true},
	{name: "priorities", kind: "classic", policy: mirrorPolicy("priorities", "exactly", 3, 2), arguments: object{"x-max-priority": 3}, start: consumers(1), rules: flagged},
	{name: "requeued", arguments: object{"x-quorum-initial-group-size": 3}, start: rejecting, rules: flagged},
	{name: "single-active", arguments: object{"x-single-active-consumer": true}, start: consumers(2), rules: flagged, seamless: true},
	{name: "paused", start: paused, rules: ordered},
	{name: "large", start: consumers(1), rules: ordered, large: true},
	{name: "polled", kind: "classic", policy: mirrorPolicy("polled", "exactly", 2, 1), start: polling, oneDisk: true},

	// Backlogs.
	{name: "backlog", arguments: object{"x-quorum-initial-group-size": 3}, start: consumers(1), rules: ordered, backlog: true, bodySize: 1000},
	{name: "moving-backlog", kind: "classic", policy: mirrorPolicy("moving", "exactly", 2, 2), start: consumers(1), rules: ordered, backlog: true},
	{name: "pair", kind: "classic", policy: mirrorPolicy("pair", "exactly", 2, 1), start: consumers(1), rules: flagged, backlog: true, oneDisk: true},
	{name: "unexpired", arguments: object{"x-expires": hour, "x-message-ttl": hour}, start: consumers(1), rules: ordered, backlog: true},
	{name: "bulk", arguments: object{"x-quorum-initial-group-size": 3}, start: bulk, bodySize: bulkBody, diskSize: bulkDisk, unread: true, ownFormat: true},

	// Other topologies.
	{name: "unmirrored", kind: "classic", start: consumers(1), rules: flagged, unmirrored: true},
	{name: "remirrored", kind: "classic", policy: mirrorPolicy("remirrored", "all", nil, 1), start: sometimesMirrored, rules: flagged, unmirrored: true},
	{name: "fan-out", exchange: "amq.fanout", policy: mirrorPolicy("fan-out.pair", "exactly", 2, 2), start: fanningOut, ownFormat: true},

	// Queues that remove messages.
	{name: "capped", arguments: object{"x-max-length": shortLength}, start: capped, rules: flagged},
	{name: "overflowing", kind: "classic", policy: mirrorPolicy("overflowing", "all", nil, 2), start: overflowing, arguments: object{
		"x-max-length": shortLength, "x-message-ttl": shortTTL.Milliseconds(), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "overflowing.out",
	}},

	// Queues that end.
	{name: "expiring", arguments: object{"x-expires": shortExpiry.Milliseconds()}, start: subscribing, rules: flagged, temporary: true},
	{
		name: "auto-deleted", kind: "classic", policy: mirrorPolicy("auto-deleted", "all", nil, 2), start: subscribing, rules: flagged,
		temporary: true, autoDelete: true,
	},
	{name: "tidied", kind: "classic", policy: mirrorPolicy("tidied", "all", nil, 2), start: tidying, rules: flagged, temporary: true},
	{name: "jobs", start: delayingJobs("classic", nil), delay: jobDelay, unmirrored: true, ownFormat: true},
	{
		name: "jobs-to-one-node", kind: "classic", policy: mirrorPolicy("jobs-to-one-node.delay", "all", nil, 2), start: delayingJobs("classic", nil),
		delay: jobDelay, unmirrored: true, ownFormat: true,
	},
	{
		name: "jobs-to-full-queue", arguments: object{"x-max-length": shortLength, "x-overflow": "reject-publish"}, delay: jobDelay, ownFormat: true,
		start: delayingJobs("quorum", object{"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}),
	},

	// Features of delivery.
	{name: "retried", arguments: object{"x-delayed-retry-type": "all", "x-delayed-retry-min": 200, "x-delayed-retry-max": 500}, start: rejecting, rules: flagged},
	{name: "grouped", arguments: object{"x-group-by": "group"}, headers: numbered("group", 7), start: rejecting, rules: flagged},
	{
		name: "grouped-delayed", arguments: object{"x-group-by": "group", "x-delayed-delivery": true}, start: consumers(2), rules: flagged,
		headers: func(m *message) amqp.Table {
			return amqp.Table{"group": strconv.Itoa(m.Number % 3), "x-delay": 200 * (m.Number % 4)}
		},
	},
	{
		name: "shifts", kind: "classic", policy: mirrorPolicy("shifts", "all", nil, 2), arguments: object{"x-group-by": "group"},
		headers: numbered("group", 2), start: inShifts, rules: flagged,
	},
	{name: "selected", headers: numbered("half", 2), start: selecting, rules: flagged},
	{
		name: "deduplicated", arguments: object{"x-message-deduplication": true, "x-cache-ttl": hour}, headers: numbered("x-deduplication-header", 1<<30),
		start: repeating, rules: flagged, holds: []string{"deduplication keys and decisions"},
	},
	{name: "prepared", arguments: object{"x-prepared-messages": true}, start: deciding, rules: flagged, ownFormat: true, holds: []string{"prepared messages"}},
	{
		name: "delayed", arguments: object{"x-delayed-delivery": true}, headers: delayHeader, delay: time.Second,
		start: consumers(1), rules: flagged, holds: []string{"delayed messages"},
	},
	{
		name: "delayed-exchange", exchange: "later", headers: delayHeader, delay: time.Second, start: delayedExchange, rules: flagged,
		holds: []string{"messages of delayed exchanges"},
	},
	{name: "dead-lettered", start: onward, rules: flagged, arguments: object{
		"x-message-ttl": 500, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead-lettered.out",
		"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
	}},
	{name: "transactions", start: transacting},
	{name: "limited-transactions", start: transactingToLimits},
	{name: "tenant", start: besideTenant, rules: ordered},
	{name: "definitions", start: defining, rules: ordered},

	// Streams.
	{name: "stream", kind: "stream", arguments: smallSegments, start: streamReaders, holds: []string{"stream messages"}},
	{name: "stream-group", kind: "stream", arguments: smallSegments, start: streamGroup, holds: []string{"stored offsets"}},
	{name: "stream-protocol", kind: "stream", start: namedProducer, rules: ordered, ownFormat: true, holds: []string{"producer sequences"}},
	{name: forcedStream, kind: "stream", start: rereading, unread: true},
	{name: "stream-retention", kind: "stream", start: (*traffic).publish, bodySize: 2000, unread: true, arguments: object{
		"x-stream-max-segment-size-bytes": 16 << 10, "x-max-length-bytes": 32 << 10,
	}},

	// Links.
	{name: "shovel", start: shovelFromQueue},
	{name: "shovel-exchange", exchange: "amq.direct", start: shovelFromExchange, ownFormat: true},
	{name: "shovel-stream", kind: "stream", start: shovelFromStream, holds: []string{"positions in remote streams"}},
	{name: "federation", exchange: "upstream", start: federating, ownFormat: true},

	// Other protocols.
	{name: "amqp10", start: amqp10Queue, ownFormat: true, holds: []string{"original bytes of AMQP 1.0 messages"}},
	{name: "jms", start: jmsSubscription, ownFormat: true, holds: []string{"durable subscriptions"}},
	{name: "mqtt", start: mqttSessions, ownFormat: true, holds: []string{"session states"}},
	{name: "retained", start: mqttRetained, ownFormat: true, holds: []string{"retained messages"}},
	{name: "wills", start: mqttWills, holds: []string{"delayed wills"}},
	{name: "stomp", start: stompQueue, rules: flagged},
	{name: "http", start: overHTTP, rules: flagged},
}

var smallSegments = object{"x-stream-max-segment-size-bytes": 16 << 10}

// numbered returns a header with the message's number modulo n.
func numbered(header string, n int) func(*message) amqp.Table {
	return func(m *message) amqp.Table { return amqp.Table{header: strconv.Itoa(m.Number % n)} }
}

func delayHeader(*message) amqp.Table { return amqp.Table{"x-delay": 1000} }
