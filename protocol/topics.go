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

	// Authorize checks the permissions that declaring a queue, binding it and consuming from it need.
	Authorize(queue, exchange, key string) error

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
}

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
}

// Retained is a message that the Table holds.
type Retained struct {
	Topic         string
	Exchange, Key string    // what it was published to; Key may be longer than 255 bytes
	Header, Body  []byte    // as in Message
	Expires       time.Time // zero means never
}
