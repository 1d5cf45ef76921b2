package protocol

import (
	"errors"

	"amqpd/amqp"
)

// ErrOverQuota is an error of LinkConn.AdmitInFlight.
var ErrOverQuota = errors.New("a quota is used up")

// ReadyOnly is an argument of a passive queue.declare. It asks for the number of messages that a consumer can get, without
// the dead letters that wait in the queue. RabbitMQ and earlier releases ignore the arguments of a passive declare.
const ReadyOnly = "x-amqpd-ready-only"

// AMQP10 is the Protocol.Name of AMQP 1.0.
const AMQP10 = "amqp10"

// LinkConn is an optional extra of a Conn, for a protocol whose publishers and consumers come and go without their
// channel. Its channels are [LinkChannel]s.
type LinkConn interface {
	// Switch replaces the connection's codec before the login, for protocols that share a port.
	Switch(protocol string, to Codec)

	// Offers reports whether the node allows a SASL mechanism.
	Offers(mechanism string) bool

	// LoginAnonymous logs in a client that has used the mechanism ANONYMOUS.
	LoginAnonymous(user, password string) error

	// Node returns the node's name.
	Node() string

	// Alarmed reports whether an alarm blocks publishers.
	Alarmed() bool

	// AdmitInFlight is Conn.Admit for a codec that holds its client back by itself. It ignores alarms, and returns
	// ErrOverQuota instead of waiting for a full disk, or for a quota that time alone does not restore.
	AdmitInFlight() error

	// WatchAlarms calls f, from any goroutine, when Alarmed may have changed. f must not block.
	WatchAlarms(f func()) (stop func())

	// WatchQueue is like WatchAlarms for the deletion of a queue, which must exist.
	WatchQueue(name string, f func()) (stop func(), err error)

	// EnterContainer lists the connection under a container ID until leave is called. taken reports whether another
	// connection to the virtual host has that ID, on any node that answers, and either of them is sole.
	EnterContainer(id string, sole bool) (leave func(), taken bool)

	// CheckTarget checks the exchange and the permissions for a publish. A nil p.RoutingKey is not checked.
	CheckTarget(p *amqp.Publish) error

	// Delays reports false if a publish would reach a queue at once that ignores delivery times.
	Delays(p *amqp.Publish) bool

	// Describe returns the definition of a queue, without a check of permissions.
	Describe(queue string) (q QueueDefinition, exists bool)

	// BindingsTo returns the bindings to a queue or an exchange, without a check of permissions.
	BindingsTo(destination string, isExchange bool) []Binding

	// AwaitRoom makes the current task of a Scheduler wait until room is closed, and shows the client as blocked. It returns
	// false if the connection ends first, or if the reader has to Join the task.
	AwaitRoom(reason string, room <-chan struct{}) bool

	// AwaitOpen gives a client that has logged in more time to open its connection than the handshake has.
	AwaitOpen()

	// Reserve counts bytes that links keep against the node's quota for consumers, until Unreserve.
	Reserve(bytes int) error
	Unreserve(bytes int)

	// WatchAvailable returns a function that reports whether a queue has a leader with enough replicas. The Encoder
	// may call that function, to explain the nacks of other nodes.
	WatchAvailable(queue string) func() bool
}

// QueueFull names a queue on this node that has refused the publish with a number. For AMQP 1.0, a pointer to it goes to
// Encoder.AppendMethod before the nack.
type QueueFull struct {
	Number uint64
	Queue  string
}

// Append implements Method, as for a FlowReport.
func (*QueueFull) Append(b []byte, _ uint16) []byte { return b }

// LinksOf returns the LinkConn of c, or of the Conn that c wraps and returns from a method Unwrap.
func LinksOf(c Conn) LinkConn {
	if wrapper, is := c.(interface{ Unwrap() Conn }); is {
		return LinksOf(wrapper.Unwrap())
	}
	return c.(LinkConn)
}

// LinkChannel is a channel of a LinkConn. It stays usable after an error.
type LinkChannel interface {
	Channel
	CreditChannel

	// PublishUnconfirmed is Publish without a number and a confirm.
	PublishUnconfirmed(p *amqp.Publish, header, body []byte) error

	// SettleRanges settles deliveries together, and ignores unknown tags.
	SettleRanges(tags []TagRange, how Settlement) error

	// Commit calls work, and commits its publishes and settlements as tx.commit does. If work fails, none takes effect.
	Commit(work func() error) error

	// DeclareTemporary creates an exclusive queue with a generated name.
	DeclareTemporary(arguments amqp.Table) (name string, err error)

	// ConsumeReplies starts a consumer of direct replies, which has no credit. They are published to the returned queue.
	ConsumeReplies(consumer string) (queue string, stop func())

	// SubscribeTopic starts the consumer m on a subscription. It creates one that is missing, and replaces an unused one
	// that does not match, in one atomic change after all checks. m.Exclusive refuses one that is in use.
	SubscribeTopic(s *TopicSubscription, m *amqp.BasicConsume) error
}

// TagRange is the delivery tags from First to Last.
type TagRange struct{ First, Last uint64 }

// QueueDefinition describes a queue.
type QueueDefinition struct {
	Type                           string
	Durable, AutoDelete, Exclusive bool
	Arguments                      amqp.Table
	Leader                         string // a node's name, or "" if there is none
	Replicas                       []string
}

// SessionView is a snapshot of a session of AMQP 1.0.
type SessionView struct {
	Channel                                    uint16 // on the wire; the broker's number is one more
	HandleMax                                  uint32
	NextIncomingID, IncomingWindow             uint32
	NextOutgoingID                             uint32
	RemoteIncomingWindow, RemoteOutgoingWindow uint32
	Unsettled                                  int // deliveries to the client
	Incoming, Outgoing                         []LinkView
}

// LinkView is a snapshot of a link. Incoming ones carry messages to the broker.
type LinkView struct {
	Handle                uint32
	Name, Address         string
	SettleMode            string // the sender's: "unsettled", "settled" or "mixed"
	MaxMessageSize        uint64 // bytes; 0 means no limit
	DeliveryCount, Credit uint32
	Unconfirmed           int          // of an incoming link
	Queue                 string       // of an outgoing link
	Filters               []FilterView // of an outgoing link
}

// FilterView is a filter that is in force. Its descriptor is a name or a number.
type FilterView struct {
	Name              string
	Descriptor, Value amqp.Value
}
