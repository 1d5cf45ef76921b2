package policy

// Overflow says what a full queue does when another message arrives (amqp-behaviour §4.5).
type Overflow uint8

// The ways to handle a full queue. DropHead is the default.
const (
	DropHead         Overflow = iota // drop, or dead-letter, from the head
	RejectPublish                    // refuse the new message
	RejectPublishDLX                 // refuse it and dead-letter it
)

var overflowNames = [...]string{
	DropHead:         "drop-head",
	RejectPublish:    "reject-publish",
	RejectPublishDLX: "reject-publish-dlx",
}

// String returns the x-overflow value for o.
func (o Overflow) String() string {
	if int(o) >= len(overflowNames) {
		return "unknown"
	}
	return overflowNames[o]
}

// Values of Settings.HAMinInSync that are not a count.
const (
	MinInSyncDefault  = 0  // not set: 1 for two replicas, a majority for three or more
	MinInSyncMajority = -1 // "majority" of the target number of replicas
)

// Settings holds the effective configuration of one queue or exchange, derived from its arguments and
// policies. It is cheap to copy. HAParams may hold a shared list, which must not be modified.
//
// An unset number is −1 unless its comment says otherwise, and an unset string is "".
type Settings struct {
	Kind Kind

	MessageTTL int64 // in ms; 0 means deliver immediately or drop
	Expires    int64 // ms of disuse after which the queue is deleted; never 0
	MaxLength  int64 // ready messages
	MaxBytes   int64 // total body size of ready messages
	Overflow   Overflow

	// MaxInMemoryLength (messages) and MaxInMemoryBytes (bytes) are kept for
	// display; they have no effect, as in RabbitMQ 3.10.
	MaxInMemoryLength int64
	MaxInMemoryBytes  int64

	// DeadLetter means that DeadLetterExchange is set; it may be "" for the default exchange.
	// DeadLetterKey is valid only if HasDeadLetterKey is set. DeadLetterStrategy is "at-most-once" or
	// "at-least-once". Resolve has already fallen back to the former if the overflow setting requires
	// it.
	DeadLetter         bool
	DeadLetterExchange string
	DeadLetterKey      string
	HasDeadLetterKey   bool
	DeadLetterStrategy string

	MaxPriority          uint8 // highest priority; 0: not a priority queue
	SingleActiveConsumer bool
	DeliveryLimit        int64 // requeues allowed before a message is dead-lettered
	unlimitedDeliveries  bool  // DeliveryLimit is -1 on request, so no default applies
	ConsumerTimeout      int64 // ms that a delivery may stay unacknowledged
	DisconnectedTimeout  int64 // ms that consumers keep their deliveries after the connection to their node is lost

	Retry           Retry
	DelayedDelivery bool // messages wait for the time in their headers
	// Deduplicate means that a message with a known key is dropped. DeduplicateBy names the header with the key,
	// or is "message_id"; "" means the default. A key stays known after its message has left if CacheTTL (ms) or
	// CacheSize (keys) is set.
	Deduplicate   bool
	DeduplicateBy string
	CacheTTL      int64
	CacheSize     int64
	JMSGroups     bool   // without GroupBy: a group-id of AMQP 1.0 is with one consumer at a time
	GroupBy       string // a header, "routing_key" or "correlation_id"
	// Prepared means that the queue takes prepared messages. It checks an undecided one every PrepareTimeout ms,
	// and asks about it if HasCheckExchange is set. CheckKey is valid only if HasCheckKey is set.
	Prepared         bool
	PrepareTimeout   int64
	CheckExchange    string
	HasCheckExchange bool
	CheckKey         string
	HasCheckKey      bool

	DeliveryRate Rate // for all consumers together
	Fair         Fair

	// Behaviours of quorum queues in later generations; see InGeneration.
	TwoPriorities    bool // messages with a priority above 4 are preferred
	ActivePreempts   bool // a consumer with a higher priority replaces the single active consumer
	StrictPriorities bool // 32 priorities, of which the highest always goes first
	FreeReturns      bool // only failures count as deliveries
	CountsReturns    bool // the other returns have a count of their own
	ReleasesCount    bool // so do the releases of AMQP 1.0, and the delivery limit applies to the sum
	ReturnsGoFirst   bool // also without a delivery limit

	QueueMode     string // "default" or "lazy"
	QueueVersion  int    // 1 or 2; 0: not set
	MasterLocator string // "client-local", or another word for "balanced"
	LeaderLocator string // "client-local", "balanced", "random", "least-leaders"

	// The ha-* keys (amqp-behaviour §9.4). HAParams is an int64 for HAMode
	// "exactly", a []string for "nodes", nil otherwise. HASyncBatchSize and
	// HAMinInSync are 0 when not set; see MinInSyncMajority for the latter.
	HAMode              string
	HAParams            any
	HASyncMode          string
	HASyncBatchSize     int
	HAPromoteOnFailure  string
	HAPromoteOnShutdown string
	HAMinInSync         int

	Health   string // HealthRelaxed, HealthStrict or ""
	BinKeeps string // KeepsDropped, KeepsAll, KeepsNothing or ""

	InitialGroupSize int // replicas of a new quorum queue or stream; 0: not set
	TargetGroupSize  int // replicas that a quorum queue grows to; 0: not set

	PlacementTag string // the node tag that a quorum queue wants as the zone

	MaxAge          int64 // ms a stream keeps a message
	MaxSegmentBytes int64 // bytes of one stream segment
	InitialOffset   int64 // of a stream's first message

	// AlternateExchange is valid only if HasAlternate is set.
	AlternateExchange string
	HasAlternate      bool
}

// NewSettings returns the settings of a queue of kind k that has no arguments or policies.
func NewSettings(k Kind) Settings {
	return Settings{
		Kind:                k,
		MessageTTL:          -1,
		Expires:             -1,
		MaxLength:           -1,
		MaxBytes:            -1,
		MaxInMemoryLength:   -1,
		MaxInMemoryBytes:    -1,
		DeliveryLimit:       -1,
		ConsumerTimeout:     -1,
		DisconnectedTimeout: -1,
		CacheTTL:            -1,
		CacheSize:           -1,
		PrepareTimeout:      -1,
		MaxAge:              -1,
		MaxSegmentBytes:     -1,
	}
}

// AtLeastOnce reports whether a dead-lettered message is kept until every target queue has it
// (amqp-behaviour §5.8).
func (s *Settings) AtLeastOnce() bool {
	return s.DeadLetter && s.DeadLetterStrategy == "at-least-once"
}
