package migrate

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/migrate/mover"
	"amqpd/internal/plumbing/terminal"
)

// This file has what differs for the streams of migrate --to.

// checkStreamsBack names what is not copied of streams, and returns those that the source can read.
func (m *migration) checkStreamsBack(ctx context.Context, all []queueKey) (keys []queueKey) {
	for _, key := range all {
		err := m.nameTracking(ctx, key)
		if err != nil {
			m.leave(key, err)
			continue
		}
		keys = append(keys, key)
	}
	if len(keys) > 0 {
		m.warn("the messages of streams get new offsets, and the time of the copy, which restarts max-age; " +
			"the header x-amqpd-offset has the old offset")
		m.warn("streams are copied over AMQP 0-9-1, without the original bytes and filter values of the stream protocol and AMQP 1.0; " +
			"RabbitMQ's streams drop most headers that are arrays or tables, and get decimals as strings")
	}
	return keys
}

// nameTracking warns of a stream's stored offsets and producer sequences, which AMQP 0-9-1 cannot set.
func (m *migration) nameTracking(ctx context.Context, key queueKey) error {
	var tracking streamTracking
	err := tracking.readWithEnd(ctx, m.source, key)
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(tracking.Offsets)) {
		m.warn("%s: the stored offset %d of '%s' is not copied", key.asStream(), tracking.Offsets[name], name)
	}
	maps.DeleteFunc(tracking.Writers, func(name string, _ uint64) bool { return isProgress(name) })
	if len(tracking.Writers) > 0 {
		m.warn("%s: the sequences of %s are not copied, so the target does not recognise what they send again",
			key.asStream(), terminal.Counted(int64(len(tracking.Writers)), "producer"))
	}
	return nil
}

// copyStreamBack copies one stream to RabbitMQ.
func (m *migration) copyStreamBack(ctx context.Context, key queueKey) error {
	var tracking streamTracking
	err := tracking.readWithEnd(ctx, m.source, key)
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	if tracking.NextOffset == 0 {
		return nil
	}
	var state struct { // read after the next offset, so that no message before that is newer
		LastTime int64 `json:"last_timestamp"`
	}
	err = m.source.Do(ctx, http.MethodGet, nodeclient.Path("queues", key.vhost, key.name)+"?columns=last_timestamp", nil, &state)
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	return m.mover.CopyStream(ctx, mover.OwnStream{
		Vhost: key.vhost, Name: key.name, End: tracking.NextOffset, LastTime: state.LastTime, Append: m.Append,
		OriginEnd: tracking.Writers[copiedFrom], ImportedEnd: tracking.Writers[copiedTo],
		Find: func(ctx context.Context, offset uint64) (*mover.Position, error) {
			return m.findInStream(ctx, key, offset)
		},
	})
}

// findInStream implements mover.OwnStream.Find.
func (m *migration) findInStream(ctx context.Context, key queueKey, offset uint64) (*mover.Position, error) {
	var page struct{ Messages []mover.Position }
	route := fmt.Sprint(nodeclient.Path("stream", key.vhost, key.name, "messages"), "?limit=1&truncate=1&offset=", offset)
	err := m.source.Do(ctx, http.MethodGet, route, nil, &page)
	if err != nil {
		return nil, fmt.Errorf("the source: %w", err)
	}
	if len(page.Messages) == 0 {
		return nil, nil
	}
	return &page.Messages[0], nil
}
