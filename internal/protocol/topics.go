package protocol

import (
	"time"

	"amqpd/amqp"
)

// ErrTakenOver is what Codec.Close gets when another connection has claimed the client ID.
var ErrTakenOver = amqp.ConnectionForced("another connection has taken over the client ID")

// Sessions is what a protocol needs whose clients are known by an ID of their own choice, as in MQTT. It
// works in the connection's virtual host and with its Client.ID. Errors are those of Conn. Claim and Listen
// run posted functions while they wait, so the connection may have been closed by the time they return.
type Sessions interface {
	// Claim makes this connection the only one in the cluster with its client ID. It returns when the
	// previous holder has ended, or after a few seconds without a reply from its node. Ended means that
	// its deliveries are back in their queues, its exclusive queues are deleted, and what it has published
	// or put in the Table, also in Ender.End, has arrived. Claim needs no majority.
	//
	// Call it once, right after Conn.Open. It fails while a member of the cluster is of a release without
	// sessions, and the other methods and the Table may only be used after it has succeeded.
	Claim() error

	// Superseded reports that the connection that has taken over no longer waits for this one, as after a
	// partition. Ender.End should then publish no will and leave the session alone, or it undoes newer work.
	Superseded() bool

	// Queue returns this node's view of a queue, without a check of permissions.
	Queue(name string) (info QueueInfo, exists bool)

	// Authorize checks the permissions that declaring a queue, binding it with each of the keys and consuming from it need.
	Authorize(queue, exchange string, keys ...string) error

	// Create declares a named queue together with its first binding, in one change of definitions. It checks
	// what Authorize checks. The error is ErrExists if there is such a queue.
	Create(queue *amqp.QueueDeclare, first Binding) error

	// SetExpires replaces a queue's argument x-expires, or removes it if d is 0. It needs the
	// permission to configure the queue.
	SetExpires(queue string, d time.Duration) error

	// Discard deletes a queue of an earlier session, even if it is exclusive to a connection that has not
	// answered Claim, or its node is down. It needs the permission to configure the queue.
	Discard(queue string) error

	// Listen subscribes to a topic exchange without a queue, until Unlisten or the end of the connection.
	// It checks what Authorize checks for a queue of this name.
	// When it returns, it is in effect on all nodes that are alive. A key of over 255 bytes may have # only
	// as its last word, here and in a binding.
	//
	// A message that matches any of the connection's keys is passed once to Encoder.AppendDelivery, on
	// channel 0 and without a tag. It is dropped if the client is too far behind. Without a GapEncoder, a
	// large body is copied for each subscriber.
	Listen(queue, exchange, key string) error

	// Unlisten ends a subscription of Listen, if there is one.
	Unlisten(exchange, key string)

	// Changes returns an empty set of changes.
	Changes() SubscriptionChanges

	// Memberships returns the bindings that have the client ID in MemberArgument, by queue. It reads the
	// bindings of all shared queues.
	Memberships() map[string]Binding
}

// SubscriptionChanges gathers changes, so that they share one sync and one round trip to the other nodes. Each
// method checks permissions and limits at once. Removals take effect just before additions, so replacing a binding
// takes two sets.
type SubscriptionChanges interface {
	// Bind adds a binding. One that exists needs no change of definitions, and so no majority of a cluster.
	Bind(queue string, b Binding) error
	// Unbind removes a binding, if it exists.
	Unbind(queue string, b Binding) error
	// Listen is Sessions.Listen without the wait for the other nodes. It stays in effect if Commit fails.
	Listen(queue, exchange, key string) error
	// Commit applies all or none of the changes to bindings, and waits until everything is in effect.
	Commit() error
}

// The names by which the broker finds what an expired session has left in the definitions.
const (
	// SessionQueuePrefix begins the name of a session's queue. Its x-expires also counts while its node is down.
	SessionQueuePrefix = "mqtt-subscription-"
	// SharedQueuePrefix and SharedQueueSuffix enclose the name of a queue that sessions share. It is deleted when
	// it has neither consumers nor members.
	SharedQueuePrefix = SessionQueuePrefix + "$share/"
	SharedQueueSuffix = "-shared"
	// MemberArgument has the client ID in the binding that makes a persistent session a member of a shared queue.
	MemberArgument = "x-mqtt-member"
	// MemberExpiresArgument says how many milliseconds that binding outlasts the client's connection; 0 means for
	// ever. The default is the queue's x-expires.
	MemberExpiresArgument = "x-mqtt-expires"
)

// SharedPrefetchArgument is an argument of basic.consume that makes a channel-wide prefetch limit apply to
// a consumer of a quorum queue too.
const SharedPrefetchArgument = "x-amqpd-shared-prefetch"

// QueueInfo describes a queue.
type QueueInfo struct {
	Durable, Exclusive bool
	Arguments          amqp.Table
	Bindings           []Binding // without that of the default exchange
}

// Binding is a binding to a queue.
type Binding struct {
	Exchange, Key string
	Arguments     amqp.Table
}

// Table holds a virtual host's retained messages, session states and delayed wills. Every node has all of
// it on disk, and of two writes to an entry the later one wins. It needs no majority.
//
// A change is visible on this node at once, and reaches the disk and the other nodes soon after. Methods
// copy their arguments, and their results belong to the caller. Errors are those of Conn.
type Table interface {
	// Retain sets the retained message of a topic, or deletes it if the body is empty. It checks the
	// permissions for publishing with r.Key. The error has the code amqp.CodeResourceError if the virtual
	// host's limit is reached, in which case the topic is left without a retained message.
	Retain(r *Retained) error

	// NextRetained returns the first unexpired message, in the byte order of topics, whose topic has the
	// prefix, is greater than after, and is accepted by match. match must not block or call the broker.
	// With an empty after it first fetches what the other nodes have just retained, in one round trip. So a
	// subscriber that binds first gets each message by routing or from here.
	NextRetained(prefix, after string, match func(topic string) bool) (r Retained, found bool)

	// State returns what SetState has stored for the connection's client ID, or nil.
	State() []byte

	// SetState stores the session state of the connection's client ID until expires, or for ever if that
	// is zero. An empty state deletes it, which costs nothing if there is none.
	SetState(state []byte, expires time.Time) error

	// DelayWill stores a message that the cluster publishes after delay, also if this node is down by
	// then or has restarted. It retains it too, if w.Topic is set.
	// It checks the permissions now. A client ID has at most one.
	DelayWill(w *Retained, delay time.Duration) error

	// EndWill removes the delayed will of the connection's client ID, if there is one. With publish, it is
	// published first.
	EndWill(publish bool) error

	// Commit waits until this connection's changes are on disk here and on all nodes that are alive.
	Commit() error

	// SeekRetained is like NextRetained. It may call skip with a topic that was not accepted, and then passes
	// over the topics that are less than the result.
	SeekRetained(prefix, after string, match func(topic string) bool, skip func(topic string) string) (r Retained, found bool)

	// BeginLookups says that until EndLookups the client gets no new subscription, and that the caller watches for
	// the topics that are published meanwhile. The lookups can then share one wait for the other nodes.
	BeginLookups()
	EndLookups()

	// StateIsCurrent reports whether it is certain that no node has a newer session state than the one that this
	// connection has last read or stored. It asks all nodes, in one round trip.
	StateIsCurrent() bool
}

// Retained is a message that the Table holds.
type Retained struct {
	Topic         string
	Exchange, Key string    // what it was published to; Key may be longer than 255 bytes
	Header, Body  []byte    // as in Message
	Expires       time.Time // zero means never
}
