package broker

import (
	"time"

	"amqpd/amqp"
	"amqpd/message"
)

// Interceptors says what the node adds to each message that a client publishes, before it is routed.
// Messages that the broker itself publishes, and those that are migrated, stay as they are.
type Interceptors struct {
	Timestamp   Intercept // the time of arrival: the timestamp property and the header timestamp_in_ms
	RoutingNode Intercept // the node's name, in the header x-routed-by
}

// Intercept says when an interceptor sets a value.
type Intercept uint8

// The modes of an interceptor.
const (
	InterceptOff       Intercept = iota
	InterceptIfMissing           // the publisher's own value stays
	InterceptOverwrite
)

// sets reports whether a value is to be set, given whether the message has one.
func (i Intercept) sets(present bool) bool {
	return i == InterceptOverwrite || i == InterceptIfMissing && !present
}

// intercept returns a copy of a published content header with the interceptors' values. A malformed
// header is returned unchanged, for the caller's checks to refuse.
func (t *batch) intercept(i Interceptors, header []byte) []byte {
	if len(t.msgs) == 0 || t.arrived == 0 { // the messages of a batch arrived together
		t.tick()
		t.arrived = time.Now().UnixMilli()
	}
	p := message.Properties(header)
	headers, err := amqp.ParseTable(p.Headers)
	if err != nil {
		return header
	}
	edit := amqp.Edit{Headers: &headers}
	if i.Timestamp.sets(p.Has(amqp.FlagTimestamp)) {
		edit.Timestamp = uint64(t.arrived / 1000)
	}
	if _, present := headers.Get("timestamp_in_ms"); i.Timestamp.sets(present) {
		headers = headers.With("timestamp_in_ms", amqp.Long(t.arrived))
	}
	if _, present := headers.Get("x-routed-by"); i.RoutingNode.sets(present) {
		headers = headers.With("x-routed-by", amqp.LongStr(t.b.initial.NodeName))
	}
	edited, err := edit.Append(nil, header)
	if err != nil {
		return header
	}
	return edited
}
