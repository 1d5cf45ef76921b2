package relaywire

import (
	"encoding/binary"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/queue"
)

// The flags of a RequestFlow.
const (
	flowDrain = 1 << iota
	flowEcho
)

const (
	flowHead   = 8 + 8 + 1
	reportHead = 8 + 4
)

// AppendFlow appends a RequestFlow.
func AppendFlow(b []byte, channel uint16, tag string, f queue.Flow) []byte {
	var flags byte
	if f.Drain {
		flags |= flowDrain
	}
	if f.Echo {
		flags |= flowEcho
	}
	b = appendRequestHead(b, RequestFlow, channel, flowHead+len(tag))
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, f.UpTo), f.Serial)
	return append(append(append(b, flags), tag...), amqp.FrameEnd)
}

// ParseFlow reads the body of a RequestFlow. If that is too short, the tag is "", which no consumer has.
func ParseFlow(body []byte) (tag string, f queue.Flow) {
	if len(body) < flowHead {
		return "", f
	}
	f.UpTo, f.Serial = binary.BigEndian.Uint64(body), binary.BigEndian.Uint64(body[8:])
	f.Drain, f.Echo = body[16]&flowDrain != 0, body[16]&flowEcho != 0
	return string(body[flowHead:]), f
}

// Report returns a NoticeReport.
func Report(tag string, r queue.Report) Notice {
	body := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, r.Serial), r.Available)
	return Notice{ID: NoticeReport, Body: append(body, tag...)}
}

// ParseReport reads the body of a NoticeReport, as ParseFlow does.
func ParseReport(body []byte) (tag string, serial, available uint64) {
	if len(body) < reportHead {
		return "", 0, 0
	}
	return string(body[reportHead:]), binary.BigEndian.Uint64(body), uint64(binary.BigEndian.Uint32(body[8:]))
}

// Failures returns a NoticeFailures.
func Failures(n uint16) Notice {
	return Notice{ID: NoticeFailures, Body: binary.AppendUvarint(nil, uint64(n))}
}

// ParseFailures reads the body of a NoticeFailures.
func ParseFailures(body []byte) uint32 {
	n, _ := binary.Uvarint(body)
	return uint32(n)
}

// Annotate returns a RequestAnnotate.
func Annotate(tag uint64, annotations amqp.Table) Request {
	return Request{Kind: RequestAnnotate, Body: annotations.Append(binary.BigEndian.AppendUint64(nil, tag))}
}

// ParseAnnotate reads the body of a RequestAnnotate. A malformed one has no annotations.
func ParseAnnotate(body []byte) (tag uint64, annotations amqp.Table) {
	const fieldsAt = 8 + 4
	if len(body) < fieldsAt {
		return 0, nil
	}
	annotations, _ = amqp.ParseTable(body[fieldsAt:])
	return binary.BigEndian.Uint64(body), annotations
}

// ConsumerNotice returns a NoticeConsumer.
func ConsumerNotice(tag string, event protocol.ConsumerEvent) Notice {
	return Notice{ID: NoticeConsumer, Body: append([]byte{byte(event)}, tag...)}
}

// ParseConsumerNotice reads the body of a NoticeConsumer, as ParseFlow does.
func ParseConsumerNotice(body []byte) *protocol.ConsumerNotice {
	if len(body) == 0 {
		return new(protocol.ConsumerNotice)
	}
	return &protocol.ConsumerNotice{Consumer: string(body[1:]), Event: protocol.ConsumerEvent(body[0])}
}
