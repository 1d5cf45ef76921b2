package trace

import (
	"amqpd/internal/message"
	"amqpd/internal/message/amqp10"
)

// recordList records an event for each entry in a frame of the stream protocol. A sub-batch counts as skipped, because
// it would have to be unpacked under the stream's lock.
func (s *Set) recordList(vhost string, e Event, list message.Entries) {
	stream := e.Queue
	if len(e.Queues) > 0 {
		stream = e.Queues[0]
	}
	if !s.Wants(vhost, stream) {
		return
	}
	var d amqp10.Decoder
	var entry message.Entry
	for list.Next(&entry) {
		if entry.IsBatch() {
			s.Skip(vhost, stream, entry.Messages)
			continue
		}
		var m Message
		m.Envelope, m.Header, m.Body = d.Convert(entry.Data[4:], stream)
		s.Record(vhost, e, m)
	}
}
