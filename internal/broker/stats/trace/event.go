package trace

import (
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"time"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/message"
)

// Event is one step of a message, or a notice about the trace itself.
type Event struct {
	Time         time.Time `json:"time"`
	Kind         string    `json:"event"`
	Node         string    `json:"node,omitempty"`
	Queue        string    `json:"queue,omitempty"`
	Queues       []string  `json:"queues,omitempty"` // that a publish was routed to
	Reason       string    `json:"reason,omitempty"`
	DeadLettered bool      `json:"dead_lettered,omitempty"`
	Redelivered  bool      `json:"redelivered,omitempty"`
	AutoAck      bool      `json:"auto_ack,omitempty"`
	Count        int       `json:"count,omitempty"` // of skipped events
	Exclusive    bool      `json:"-"`               // it concerns a queue that only its owner can read
	undelivered.Client
	*Summary // nil in a notice
}

// Summary is what an event shows of its message.
type Summary struct {
	Exchange      string `json:"exchange"`
	RoutingKey    string `json:"routing_key"`
	MessageID     string `json:"message_id,omitempty"`
	CorrelationID string `json:"correlation_id,omitempty"`
	Digest        string `json:"digest"` // tells apart messages that have no ID
	Size          int    `json:"payload_bytes"`
	Payload       string `json:"payload"`
	Encoding      string `json:"payload_encoding"`
}

// Message is a message in its stored form. Its bytes are borrowed.
type Message struct{ Envelope, Header, Body []byte }

const (
	shownBytes    = 128      // of a body
	digestedBytes = 16 << 10 // of a body
	shownQueues   = 16       // of a publish
)

func summarize(m Message) *Summary {
	exchange, key, _ := amqp.SplitEnvelope(m.Envelope)
	p := message.Properties(m.Header)
	s := &Summary{
		Exchange: string(exchange), RoutingKey: string(key), MessageID: string(p.MessageID), CorrelationID: string(p.CorrelationID),
		Digest: fmt.Sprintf("%08x", crc32.ChecksumIEEE(m.Body[:min(len(m.Body), digestedBytes)])), Size: len(m.Body),
	}
	n := min(len(m.Body), shownBytes)
	for n < len(m.Body) && n > shownBytes-utf8.UTFMax && !utf8.RuneStart(m.Body[n]) {
		n--
	}
	if start := m.Body[:n]; utf8.Valid(start) {
		s.Payload, s.Encoding = string(start), "string"
	} else {
		s.Payload, s.Encoding = base64.StdEncoding.EncodeToString(start), "base64"
	}
	return s
}
