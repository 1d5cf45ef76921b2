package shovel

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/internal/amqpclient"
)

// A stream that was deleted and declared again, or restored, has other messages at the same offsets. So a shovel
// subscribes at a message that it has seen, and goes on only if that message comes first. The check is part of the
// subscription that then moves the messages, because another connection might find another stream.

// silenceTimeout is the silence after which a stream counts as ending before the position.
const silenceTimeout = 3 * time.Second

// errRewound ends a subscription whose position was set to the start of the stream.
var errRewound = errors.New("the stream lacks the message at the shovel's position")

// seenMessage identifies a message of a stream. The zero value is none.
type seenMessage struct {
	Offset int64  `json:"offset"`
	Sum    uint32 `json:"sum"` // see amqpclient.Message.Checksum; 0 if it is unknown
}

// expected returns the message at which a subscription begins. Releases up to 0.6.0 stored only Next.
func (p position) expected() seenMessage {
	if p.Seen.Sum == 0 {
		return seenMessage{Offset: max(p.Next-1, 0)}
	}
	return p.Seen
}

// positionCheck decides whether a subscription continues the stream that a position is from.
type positionCheck struct {
	r       *run
	at      position
	once    sync.Once     // the first delivery or the silence decides, whichever comes first
	decided chan struct{} // closed after err is set
	err     error
}

// checkPosition makes a pump check its first delivery. It returns nil if the position leaves out no offset.
func (r *run) checkPosition(o *amqpclient.Options) *positionCheck {
	c := &positionCheck{r: r, at: r.bookmark.position(), decided: make(chan struct{})}
	if c.at.Next <= 0 {
		return nil
	}
	o.First = c.first
	return c
}

// first implements amqpclient.Options.First.
func (c *positionCheck) first(m *amqpclient.Message) (skip bool, err error) {
	offset, isStream := m.StreamOffset()
	got, want := seenMessage{offset, m.Checksum()}, c.at.expected()
	same := got == want || (want.Sum == 0 && offset >= want.Offset)
	if err := c.decide(isStream && same); err != nil {
		return false, err
	}
	c.r.bookmark.update(func(p *position) { p.Seen = got })
	return offset < c.at.Next, nil
}

// decide returns errRewound unless the first call has found the same stream. If only retention has removed the expected
// message, the start of the stream is behind the position, and nothing is copied twice.
func (c *positionCheck) decide(same bool) error {
	c.once.Do(func() {
		defer close(c.decided)
		if !same {
			c.r.log.Warn("shovel reads its stream from the start, because that lacks the message at its position", slog.Int64("offset", c.at.Next))
			c.r.bookmark.update(func(p *position) { p.Next, p.Seen = 0, seenMessage{} })
			c.err = errRewound
		}
	})
	return c.err
}

// await waits for the decision if a stream with so many messages may never deliver. Any other stream is silent only
// while it is slow or fails over, which is no reason to copy it again.
func (c *positionCheck) await(ctx context.Context, src *amqpclient.Conn, queue string, length int64) error {
	filtered := slices.ContainsFunc(c.r.consumerArgs, func(f amqp.Field) bool { return f.Key != argOffset && amqpclient.Filters[f.Key] != "" })
	if length > c.at.expected().Offset && !filtered {
		return nil
	}
	select {
	case <-c.decided:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	case <-src.Done():
		return src.Err()
	case <-time.After(silenceTimeout):
	}
	// The answer comes behind any delivery that is on its way, so a slow network is not taken for the end.
	if err := src.RoundTrip(ctx, queue); err != nil {
		return err
	}
	return c.decide(false)
}
