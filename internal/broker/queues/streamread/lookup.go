package streamread

import (
	"math"
	"time"

	"amqpd/internal/plumbing/steady"
	"amqpd/internal/protocol"
	"amqpd/internal/stream"
)

// Resolve returns the offset that a start stands for. end is the offset of the next message.
func Resolve(l *stream.Log, start protocol.Start, end uint64) (uint64, error) {
	switch s := l.Stats(); start.Kind {
	case protocol.StartFirst:
		return s.FirstOffset, nil
	case protocol.StartLast:
		return max(s.LastChunk, s.FirstOffset), nil
	case protocol.StartOffset:
		return start.At, nil
	case protocol.StartTime:
		at := int64(min(start.At, math.MaxInt64))
		return l.OffsetAt(at - steady.StampLag(at))
	}
	return end, nil
}

// AgeAt returns the age and the steady time of the message at an offset, or -1 and 0 if it is too late to read it or that fails.
func AgeAt(l *stream.Log, offset uint64, until time.Time) (time.Duration, int64) {
	now := time.Now()
	if now.After(until) {
		return -1, 0
	}
	reader := l.Read(max(offset, l.Stats().FirstOffset))
	defer reader.Done()
	chunk, _, _ := reader.NextExtent(nil)
	if chunk == nil {
		return -1, 0
	}
	at := steady.OfStamp(chunk.Time())
	return max(steady.Now().Sub(time.UnixMilli(at)), 0), at
}
