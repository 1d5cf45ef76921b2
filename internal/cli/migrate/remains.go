package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"amqpd/internal/plumbing/terminal"
)

// This file has the last look at the source, without which exit code 0 would only say that each queue was empty at some time.

// checkRemains records the queues and streams that are not skipped, and still have messages that the target lacks.
func (m *migration) checkRemains(ctx context.Context) error {
	// Held messages are counted first, because one that is requeued between the two counts is then ready.
	queues, err := m.listRemaining(ctx)
	if err != nil {
		return err
	}
	for key, state := range m.surveyAll(ctx, slices.Collect(maps.Keys(queues))) {
		err := cmp.Or(unreadable(queues[key]), state.Err) // a survey cannot tell a queue that is down from a deleted one
		switch {
		case err != nil:
			m.leave(key, err)
		case queues[key].lacksHeld:
			m.leave(key, errors.New("the source does not report whether a client holds some of its messages"))
		case queues[key].Unacknowledged > 0:
			m.leave(key, heldError(queues[key]))
		case state.Ready > 0:
			m.leave(key, fmt.Errorf("it has received %s on the source meanwhile; stop its publishers", terminal.Counted(int64(state.Ready), "message")))
		}
	}
	m.eachStreamCopy(func(c *streamCopy) error {
		grown, err := c.hasGrown(ctx)
		if grown {
			return errors.New("it has received messages on the source meanwhile; stop its publishers")
		}
		return err
	})
	return nil
}

// hasGrown reports whether the source's stream has messages behind its copy. Dead letters arrive even if no client runs.
func (c *streamCopy) hasGrown(ctx context.Context) (bool, error) {
	if c.back || !c.migration.from.rabbitMQ {
		end, err := c.streamEnd(ctx, c.key)
		return end > c.firstEnd, err
	}
	end, err := c.mover.StreamEnd(ctx, c.stream)
	return end > c.from, err
}

// listRemaining returns the queues of the source that are not skipped, including those declared during the move. It
// records new streams as left behind.
//
// With these parameters RabbitMQ asks its classic queues instead of its statistics. The counts of a quorum queue still lag,
// but such a queue counts a client that holds messages as a consumer, which a survey sees.
func (m *migration) listRemaining(ctx context.Context) (queues map[queueKey]*listedQueue, err error) {
	const route = liveQueues + "vhost,name,type,state,messages_unacknowledged"
	err = poll(ctx, peerReportTimeout, func() (bool, error) {
		var all []*listedQueue
		err := m.source.Do(ctx, http.MethodGet, route, nil, &all)
		queues = map[queueKey]*listedQueue{}
		settled := true // a cluster may still show the mover's last batch, or not have a new queue's counts yet
		for _, q := range all {
			if m.from.rabbitMQ && q.Type == "quorum" {
				q.Unacknowledged, q.lacksHeld = 0, false
			}
			if q.Type == "stream" && m.from.queues[q.key()] == nil {
				m.leave(q.key(), errors.New("it has been declared on the source meanwhile"))
			}
			if m.isToMove(q) {
				queues[q.key()] = q
				settled = settled && q.Unacknowledged == 0 && (!q.lacksHeld || q.isDown())
			}
		}
		return settled, err
	})
	return queues, err
}

// streamEnd returns the next offset of a stream on the source. It fails for a RabbitMQ.
func (m *migration) streamEnd(ctx context.Context, key queueKey) (uint64, error) {
	var tracking streamTracking
	if err := tracking.readWithEnd(ctx, m.source, key); err != nil {
		return 0, fmt.Errorf("the source does not tell where the stream ends: %w", err)
	}
	return tracking.NextOffset, nil
}

func heldError(q *listedQueue) error {
	return fmt.Errorf("a client holds %d of its messages on the source; stop it first", q.Unacknowledged)
}
