package protocol

import "amqpd/amqp"

// Arguments of basic.consume. A consumer gets the messages that pass all of its filters.
const (
	// CreditArgument, if true, makes a consumer that starts without credit and has no prefetch limit. On a
	// stream it may be NoAck.
	CreditArgument = "x-amqpd-credit"
	// BrowseArgument, if true, makes a NoAck consumer get copies of the messages. It takes and marks none.
	BrowseArgument = "x-amqpd-browse"
	// DoubtArgument, if true, counts a failure for a message that may have been processed before a crash or a failover.
	DoubtArgument = "x-amqpd-count-doubt"
	// WatchArgument, if true, asks for a ConsumerNotice when the consumer becomes the single active one, or goes on standby.
	WatchArgument = "x-amqpd-watch"
	// TimeoutArgument replaces the consumer timeout of the queue, in ms.
	TimeoutArgument = "x-consumer-timeout"

	SelectorArgument  = "x-selector"         // a JMS selector, as text
	SQLFilterArgument = "x-amqpd-sql-filter" // an AMQP SQL filter, as text

	// These two are an amqp.Binary with the filter's map in the encoding of AMQP 1.0, including its constructor.
	PropertiesFilterArgument  = "x-amqpd-properties-filter"
	ApplicationFilterArgument = "x-amqpd-application-filter"
)

// Flow sets the credit of a consumer that was started with CreditArgument.
type Flow struct {
	Consumer string // consumer tag
	// UpTo limits the number of deliveries that the Encoder gets for the consumer since its basic.consume, across
	// failovers. It may go down, but deliveries that another node has already sent still arrive.
	UpTo uint64
	// Drain asks for a report once the credit is used up or no message is left for the consumer, and removes the
	// rest. Echo leaves the credit, and does not wait for a full output or a pause. A later Flow replaces a request
	// that has no report yet.
	Drain, Echo bool
	Serial      uint64 // returned in the report
}

// FlowReport answers a Flow. A pointer to it goes to Encoder.AppendMethod, after the deliveries.
type FlowReport struct {
	Consumer  string
	Serial    uint64
	Available uint32 // messages that are known to be ready for the consumer
	Drained   bool   // the limit is now the number of deliveries so far
}

// Append implements Method. It adds nothing, because each protocol has its own frame for a report.
func (*FlowReport) Append(b []byte, _ uint16) []byte { return b }

// ConsumerEvent is the subject of a ConsumerNotice. Nodes send these numbers to each other.
type ConsumerEvent uint8

// The events.
const (
	ConsumerActive ConsumerEvent = iota + 1
	ConsumerStandby
	// ConsumerTimedOut means that the queue has taken back the consumer's deliveries, so settling them has no effect.
	// A basic.cancel follows.
	ConsumerTimedOut
)

// ConsumerNotice is news for a consumer with CreditArgument. A pointer to it goes to Encoder.AppendMethod.
type ConsumerNotice struct {
	Consumer string
	Event    ConsumerEvent
}

// Append implements Method, as for a FlowReport.
func (*ConsumerNotice) Append(b []byte, _ uint16) []byte { return b }

// RetryAnnotation is an annotation for CreditChannel.Modify that is not merged: the Unix time in ms until which a quorum
// queue holds the message back.
const RetryAnnotation = "x-amqpd-retry-at"

// CreditChannel is what a Channel implements in addition for a protocol with link credit.
type CreditChannel interface {
	// Flow never waits for another node, and ignores an unknown consumer.
	Flow(f Flow) error

	// Pause stops the deliveries to the channel's consumers that have CreditArgument. A bounded number may still
	// follow. Any goroutine may call it, also from the Encoder.
	Pause()

	// Resume undoes Pause. Only the reader may call it.
	Resume()

	// Modify settles one delivery. A quorum queue first merges the annotations whose names begin with "x-" into
	// the message's headers.
	Modify(tag uint64, how Settlement, annotations amqp.Table) error
}
