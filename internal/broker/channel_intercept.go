package broker

import (
	"time"

	"amqpd/internal/broker/queues/handling"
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

// intercept returns a copy of a published content header with the interceptors' values.
func (t *batch) intercept(i Interceptors, header []byte) []byte {
	if len(t.msgs) == 0 || t.arrived == 0 { // the messages of a batch arrived together
		t.tick()
		t.arrived = time.Now().UnixMilli()
	}
	return handling.Intercept(header, t.arrived, t.b.initial.NodeName, i.Timestamp.sets, i.RoutingNode.sets)
}
