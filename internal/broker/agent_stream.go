package broker

import (
	"errors"
	"fmt"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/plumbing/budget"
	"amqpd/internal/protocol"
	"amqpd/internal/stream"
)

// CreateSuperStream declares a super stream whose partitions are named NAME-KEY. args are the partitions' queue
// arguments. The error is 406 if the exchange or a partition exists.
func (a *Agent) CreateSuperStream(name string, keys []string, args amqp.Table) error {
	return a.withChannel(func(ch *channel) error {
		partitions := make([]string, len(keys))
		for i, key := range keys {
			partitions[i] = name + "-" + key
		}
		err := ch.createSuper(name, partitions, keys, args)
		if errors.Is(err, protocol.ErrExists) {
			return amqp.PreconditionFailed(0, "%s or one of its partitions already exists", resource("exchange", a.vhost.name, name)).Because(amqp.CauseCondition)
		}
		return err
	})
}

// DeleteSuperStream deletes a super stream with its partitions. The error is 404 if there is none.
func (a *Agent) DeleteSuperStream(name string) error {
	return a.withChannel(func(ch *channel) error { return ch.deleteSuper(name) })
}

// ResetGroup makes a group continue at start, and returns the offset of its next message. The error is 406 if
// the group has members, or if start is an offset beyond the end.
func (a *Agent) ResetGroup(stream, group string, start protocol.Start) (next uint64, err error) {
	err = a.withChannel(func(ch *channel) error {
		r, err := ch.c.readableStream(stream)
		if err != nil {
			return err
		}
		if group == "" || len(group) > streamread.MaxName {
			return amqp.PreconditionFailed(0, "the name of a group must have 1 to %d bytes", streamread.MaxName)
		}
		if start.Kind == protocol.StartOffset {
			end, err := ch.c.startOffset(r, protocol.Start{Kind: protocol.StartNext})
			if err != nil {
				return ch.c.queryError(0, r, group, err)
			} else if start.At > end {
				return amqp.PreconditionFailed(0, "offset %d is beyond the end of %s, whose next offset is %d", start.At, r.resource(), end)
			}
		}
		answer, err := ch.c.query(r, streamQuery{Kind: queryReset, Name: group, Start: start})
		if next = answer.Value; errors.Is(err, errGroupConflict) {
			return amqp.PreconditionFailed(0, "group '%s' of %s has members; stop them first", group, r.resource())
		} else if err == nil {
			a.b.Audit(AuditEvent{Actor: a.who, Action: "stream.reset", Vhost: a.vhost.name, Object: stream, Detail: fmt.Sprintf("group=%s next=%d", group, next)})
		}
		return ch.c.queryError(0, r, group, err)
	})
	return next, err
}

// NameSelection selects some of a stream's stored offsets, or of its producers.
type NameSelection = stream.Selection

// DeleteStreamNames deletes stored offsets, which needs the read permission, or producers' sequences, which needs the
// write permission. inUse counts the selected offsets that stay, because their groups have members.
func (a *Agent) DeleteStreamNames(name string, s NameSelection) (deleted, inUse int, err error) {
	err = a.withChannel(func(ch *channel) error {
		right, kind, match := read, "offset", "name"
		if s.Producers {
			right, kind = write, "producer"
		}
		if s.Prefix {
			match = "prefix"
		}
		if e := ch.c.authorize(0, right, "queue", name); e != nil {
			return e
		}
		r, err := ch.c.findStream(name)
		switch {
		case err != nil:
			return err
		case len(s.Name) > streamread.MaxName:
			return amqp.PreconditionFailed(0, "a %s has at most %d bytes", match, streamread.MaxName)
		}
		answer, err := ch.c.query(r, streamQuery{Kind: queryForget, Names: s})
		count := "unknown" // a request that has failed may still take effect
		if err == nil {
			deleted, inUse = answer.Forgotten, answer.InUse
			count = fmt.Sprint(deleted)
		}
		detail := fmt.Sprintf("type=%s %s=%s expired=%t deleted=%s", kind, match, s.Name, s.Expired, count)
		a.b.Audit(AuditEvent{Actor: a.who, Action: "stream.forget", Vhost: a.vhost.name, Object: name, Detail: detail})
		return ch.c.queryError(0, r, "", err)
	})
	return deleted, inUse, err
}

// StreamMessage is a message at its place in a stream.
type StreamMessage struct {
	Message
	Offset uint64
	Time   int64 // when the leader stored it, in unix ms
}

// BrowseStream returns up to count messages of a stream that this node leads, from start on. Bodies are truncated
// to maxBody bytes unless that is negative. If they are large it returns fewer messages, but at least one.
func (a *Agent) BrowseStream(name string, start protocol.Start, count, maxBody int) (list []StreamMessage, err error) {
	err = a.withChannel(func(ch *channel) error {
		r, err := ch.c.readableStream(name)
		if err != nil {
			return err
		}
		q := r.here()
		if q == nil {
			return r.elsewhere(0)
		}
		from, err := streamread.Resolve(q.led.log, start, q.led.log.Stats().NextOffset)
		if err != nil {
			return err
		}
		reader, size := q.led.log.Read(from), 0
		defer reader.Done()
		for decoder := new(amqp10.Decoder); ; {
			chunk, err := reader.Next()
			if chunk == nil {
				return err
			}
			for m := range (streamread.Form{Stream: name}).Messages(chunk, from, decoder) {
				if len(list) >= count || size >= budget.Fit(getMaxBytes, 16) {
					return nil
				}
				own := copyMessage(slices.Concat(m.Envelope, m.Header, m.Body), maxBody)
				own.Redelivered, size = m.Redelivered, size+len(m.Header)+len(own.Body)
				list = append(list, StreamMessage{own, m.Offset, chunk.Time()})
			}
			if decoder.Postponed() && len(list) == 0 {
				return amqp.PreconditionFailed(0, "too many large sub-batches are being read; try again").Because(amqp.CauseBusy)
			} else if decoder.Postponed() {
				return nil
			}
		}
	})
	return list, err
}
