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

// StreamPage is a part of a stream's messages.
type StreamPage struct {
	Messages []StreamMessage
	Examined int    // messages checked against the filter
	Next     uint64 // the offset at which to go on
}

// BrowseStream returns up to count messages of a stream that this node leads and that match a filter, from start on. Bodies are
// truncated to maxBody bytes unless that is negative. A query does a limited amount of work, so a page may be short or empty.
func (a *Agent) BrowseStream(name string, start protocol.Start, filter MessageFilter, count, maxBody int) (page StreamPage, err error) {
	err = a.withChannel(func(ch *channel) error {
		r, err := ch.c.readableStream(name)
		if err != nil {
			return err
		}
		q := r.here()
		if q == nil {
			return r.elsewhere(0)
		}
		match, err := filter.compile(q.numbering(), q.vhost.hadConsumer, ch.c.batch.now)
		if err != nil {
			return err
		}
		scan := streamScan{log: q.led.log, name: name, match: &match, end: q.led.log.Stats().NextOffset, maxBody: maxBody}
		if scan.from, err = streamread.Resolve(q.led.log, start, scan.end); err != nil {
			return err
		}
		err = scan.run(func(m *StreamMessage) bool {
			page.Messages = append(page.Messages, *m)
			return len(page.Messages) < count
		})
		page.Examined, page.Next = scan.examined, scan.from
		return err
	})
	return page, err
}

// streamScan looks for the messages of a stream that match a filter.
type streamScan struct {
	log       *stream.Log
	name      string
	match     *matcher
	from, end uint64 // the offsets that remain; end is exclusive
	maxBody   int
	examined  int
}

// run calls visit for the next matches, until visit returns false or the scan has done as much as one page may. It advances from.
func (s *streamScan) run(visit func(*StreamMessage) bool) error {
	if len(s.match.Positions) > 0 { // only the messages of queues have positions
		s.from = s.end
	}
	reader, read, kept := s.log.Read(s.from), 0, 0
	defer reader.Done()
	for decoder := new(amqp10.Decoder); s.from < s.end; {
		chunk, err := reader.Next()
		if chunk == nil {
			s.from = s.end
			return err
		}
		for m := range (streamread.Form{Stream: s.name}).Messages(chunk, s.from, decoder) {
			s.from, s.examined, read = m.Offset+1, s.examined+1, read+len(m.Header)+len(m.Body)
			isMatch := (s.match.Redelivered == nil || *s.match.Redelivered == m.Redelivered) && s.match.content.Matches(m.Envelope, m.Header, m.Body)
			if isMatch {
				own := copyMessage(slices.Concat(m.Envelope, m.Header, m.Body), s.maxBody)
				own.Redelivered, kept = m.Redelivered, kept+len(m.Header)+len(own.Body)
				if !visit(&StreamMessage{own, m.Offset, chunk.Time()}) {
					return nil
				}
			}
			if s.examined >= browseMaxExamined || read >= browseMaxRead || kept >= budget.Fit(getMaxBytes, 16) {
				return nil
			}
		}
		if decoder.Postponed() && s.examined == 0 {
			return amqp.PreconditionFailed(0, "too many large sub-batches are being read; try again").Because(amqp.CauseBusy)
		} else if decoder.Postponed() {
			return nil
		}
	}
	return nil
}
