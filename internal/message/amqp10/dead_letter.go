package amqp10

import (
	"math"

	"amqpd/amqp"
	"amqpd/internal/message"
)

// headerFailures counts a dead letter's failed deliveries in earlier queues. They do not count towards a delivery limit.
const headerFailures = "x-amqpd-failures"

// AddFailures returns the content header of a dead letter that has failed n times in the queue that it leaves. Only a
// message that was published over AMQP 1.0 changes.
func AddFailures(header []byte, n uint32) []byte {
	if n == 0 || !amqp.HasTrailer(header) {
		return header
	}
	n += earlierFailures(message.Properties(header).Headers)
	return message.EditHeaders(header, func(t amqp.Table) amqp.Table { return t.With(headerFailures, amqp.Long(int64(n))) })
}

func earlierFailures(headers []byte) uint32 {
	v, _ := amqp.Lookup(headers, headerFailures)
	n, _ := v.Int()
	return uint32(min(max(n, 0), math.MaxInt32))
}

// rejections counts the rejections in x-death. They stand for the failures of a message from another protocol, whose
// consumers do not expect headerFailures.
func rejections(headers []byte) uint32 {
	deaths, _ := amqp.Lookup(headers, headerDeaths)
	if deaths.Kind != amqp.KindArray {
		return 0
	}
	sum := int64(0)
	for death := range amqp.Elements(deaths.Data) {
		if death.Kind != amqp.KindTable {
			continue
		}
		reason, _ := amqp.Lookup(death.Data, "reason")
		count, _ := amqp.Lookup(death.Data, "count")
		if n, _ := count.Int(); n > 0 && string(reason.Data) == "rejected" {
			sum += min(n, math.MaxInt32-sum)
		}
	}
	return uint32(sum)
}

func (h *History) addEarlier(failures uint32) {
	h.Failures += failures
	h.Redelivered = h.Redelivered || failures > 0
}

var withoutExpiry = Overlay{Properties: map[int]Encoded{FieldExpiry: {CodeNull}}}

// adaptDeadLetter adds a dead letter's earlier failures to h, and returns its body. A JMS client discards a message that has
// expired or failed too often, so it gets neither those failures nor the absolute-expiry-time.
func (t *trailer) adaptDeadLetter(p *amqp.Properties, h *History, body []byte) []byte {
	_, dead := amqp.Lookup(p.Headers, headerDeaths)
	switch {
	case !dead:
	case !h.ForJMS:
		h.addEarlier(earlierFailures(p.Headers))
	case expiryIn(t.bare) != 0:
		t.bare = withoutExpiry.Append(nil, t.bare)
	case expiryIn(t.annotated) != 0: // the properties are in the body, which is one piece and gets shorter
		return withoutExpiry.Append(nil, body)
	}
	return body
}
