package handling

import (
	"amqpd/amqp"
	"amqpd/internal/message"
)

// Intercept returns a copy of a content header with the time of its arrival, in unix ms, and the node that routes it.
// setsTime and setsNode say whether to set each, given whether it is present. A malformed header is returned unchanged,
// for the caller's checks to refuse.
func Intercept(header []byte, arrived int64, node string, setsTime, setsNode func(present bool) bool) []byte {
	p := message.Properties(header)
	headers, err := amqp.ParseTable(p.Headers)
	if err != nil {
		return header
	}
	edit := amqp.Edit{Headers: &headers}
	if setsTime(p.Has(amqp.FlagTimestamp)) {
		edit.Timestamp = uint64(arrived / 1000)
	}
	if _, present := headers.Get("timestamp_in_ms"); setsTime(present) {
		headers = headers.With("timestamp_in_ms", amqp.Long(arrived))
	}
	if _, present := headers.Get("x-routed-by"); setsNode(present) {
		headers = headers.With("x-routed-by", amqp.LongStr(node))
	}
	edited, err := edit.Append(nil, header)
	if err != nil {
		return header
	}
	return edited
}
