package protocol

import (
	"errors"
	"time"

	"amqpd/amqp"
)

// The errors of [Streams], besides ErrHangUp and *amqp.Error. The latter has the code 403 for a missing
// permission, 404 for a stream or exchange that does not exist, and 406 for an invalid request.
var (
	// ErrExists means that an equivalent stream, or a super stream or queue of that name, already exists.
	ErrExists = errors.New("it already exists")
	// ErrUnavailable means that the stream's leader cannot be reached. A later attempt may succeed.
	ErrUnavailable = errors.New("stream is not available")
)

// Streams is the broker's side of a connection whose protocol works on streams directly: it publishes
// encoded entries and receives whole chunks. The connection must be open, and its codec must be a
// [StreamCodec]. The rules for calling Conn apply. A method may wait for other nodes.
type Streams interface {
	// Create declares a stream. args are queue arguments, such as x-max-age.
	Create(name string, args amqp.Table) error
	// Delete deletes a stream.
	Delete(name string) error
	// CreateSuper declares a super stream: an exchange, and a stream for each partition, bound with the
	// key at the same index.
	CreateSuper(name string, partitions, keys []string, args amqp.Table) error
	// DeleteSuper deletes a super stream and its partitions.
	DeleteSuper(name string) error
	// Partitions returns the partitions of a super stream, in order.
	Partitions(super string) ([]string, error)
	// Route returns the streams that a routing key selects.
	Route(super, key string) ([]string, error)

	// Address returns the address that this node advertises to the connection's client.
	Address() Address
	// Locate returns the addresses of a stream's leader and of its other in-sync replicas.
	Locate(stream string) (leader Address, replicas []Address, err error)
	// Chunks returns the first offsets of the stream's first and last committed chunk, or -1 if it is
	// empty.
	Chunks(stream string) (first, last int64, err error)

	// Sequence returns the number of a named producer's last message, or 0.
	Sequence(stream, producer string) (uint64, error)
	// StoreOffset stores a consumer's offset under a name. It does not wait for the leader.
	StoreOffset(stream, name string, offset uint64) error
	// Offset returns the offset that is stored under a name, and whether there is one.
	Offset(stream, name string) (offset uint64, stored bool, err error)

	// Publisher starts a publisher. The id must not be in use. With a name, a message whose number is
	// not above that of the name's last message is confirmed but not stored.
	Publisher(id uint8, stream, name string) (Publisher, error)
	// Subscribe starts a subscription. The id must not be in use. Chunks are sent only after the Decode
	// call has returned, so the codec can reply first.
	Subscribe(id uint8, s Subscribe) (Subscription, error)

	// Renew checks new credentials for the connection's user. It fails as Conn.Login does, and with
	// ErrOtherUser if they are valid for another user.
	Renew(mechanism string, response []byte) error
}

// ErrOtherUser is returned by Streams.Renew.
var ErrOtherUser = errors.New("the credentials are those of another user")

// Address is where clients of a stream protocol reach a node.
type Address struct {
	Host string
	Port uint16
}

// Publisher publishes to one stream. Its successful calls of Publish are numbered from 1, and their outcomes go to
// Encoder.AppendConfirm with the channel id+1. A nack means that the messages may or may not be stored.
type Publisher interface {
	// Publish publishes the entries of one frame, which the codec has checked with message.Entries and
	// which are not empty. The broker borrows the bytes as Channel.Publish does. Call Conn.Admit first.
	Publish(entries []byte, filtered bool) error
	// Close ends the publisher and frees its id. Outcomes that were not reported yet are dropped.
	Close()
}

// Subscribe holds the parameters of a subscription.
type Subscribe struct {
	Stream string
	Start  Start
	Credit int // chunks that may be sent before the first call of Subscription.Credit

	// Filter, if not empty, spares the client chunks without any of these values. With Unfiltered,
	// chunks that have a message without a value are sent too.
	Filter     []string
	Unfiltered bool

	// Group, if not empty, makes the subscription a member of a group, of which one is active at a
	// time. It starts inactive. Super names the super stream that Stream is a partition of, or is empty.
	Group, Super string

	// SplitBatches is for a client that reads nothing else from a chunk that has a sub-batch.
	SplitBatches bool
	// Delay is the time before the first chunk of a subscription without a Group.
	Delay time.Duration

	Properties amqp.Table // as the client sent them, for the management API
}

// Start is a place in a stream to read from.
type Start struct {
	Kind StartKind
	At   uint64 // an offset, or a time in unix ms
}

// StartKind says how a Start is given.
type StartKind uint8

// The kinds of Start.
const (
	StartUnchanged StartKind = iota // only for Subscription.Answer: the Start of Subscribe
	StartFirst
	StartLast // the last chunk
	StartNext
	StartOffset
	StartTime
)

// Subscription reads one stream.
type Subscription interface {
	// Credit allows more chunks. It reports false for an inactive member, whose credit counts anyway.
	Credit(chunks int) (active bool)
	// Answer reports the client's answer to the oldest unanswered StreamCodec.Activate. start counts
	// only if that made it active.
	Answer(start Start)
	// Close ends the subscription and frees its id. No chunk is encoded after it returns.
	Close()
}

// StreamCodec is the Codec of a protocol that uses [Streams].
type StreamCodec interface {
	Codec

	// Unavailable reports that a stream was deleted or cannot be used any more. The codec closes its
	// publishers and subscriptions of that stream and tells the client. The broker also calls it after
	// it has nacked a named publisher's message. It is called like Codec.Close.
	Unavailable(stream string)
	// Activate asks the codec to tell a member of a group that it has become active or inactive. The
	// broker closes the connection if no Subscription.Answer follows within a minute. It is called like
	// Codec.Close.
	Activate(subscription uint8, active bool)

	// AppendChunkHead appends the start of a frame whose rest is a chunk of size bytes, which the broker
	// sends itself. lastChunk is the first offset of the stream's last committed chunk. The rules of
	// Encoder apply.
	AppendChunkHead(b []byte, subscription uint8, lastChunk uint64, size int) []byte
}
