package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"amqpd/internal/archive"
	"amqpd/internal/holdings"
	"amqpd/internal/nodeclient"
	"amqpd/internal/operation"
)

const (
	// blockTimeout is how long a block is retried while its queue has no leader.
	blockTimeout = time.Minute
	// retryPause is the pause between two attempts.
	retryPause = 200 * time.Millisecond
)

// PostBlock posts a block to a route below /api/restore. It retries during a failover, and after an alarm
// unless onAlarm returns an error.
func PostBlock(ctx context.Context, node *nodeclient.Client, target string, block []byte, onAlarm func(error) error) error {
	again := false
	for deadline := time.Now().Add(blockTimeout); ctx.Err() == nil; {
		err := node.Do(ctx, http.MethodPost, fmt.Sprint(target, "&again=", again), bytes.NewReader(block), nil)
		refused := (*nodeclient.Error)(nil)
		switch {
		case err == nil:
			return nil
		case nodeclient.HasStatus(err, http.StatusInsufficientStorage):
			if err := onAlarm(err); err != nil {
				return err
			}
			deadline = time.Now().Add(blockTimeout)
		case errors.As(err, &refused) && refused.Status != http.StatusServiceUnavailable, time.Now().After(deadline):
			return nodeclient.WithoutURL(err)
		default:
			again = true
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// SetPositions tells the target how far the shovels of an archive had come.
func SetPositions(run *operation.Run, m *archive.Manifest) error {
	for names := range slices.Chunk(slices.Collect(maps.Keys(m.Positions)), 1000) {
		some := object{}
		for _, name := range names {
			some[name] = m.Positions[name]
		}
		if err := run.Post("/api/restore/positions", some); err != nil {
			return err
		}
	}
	return nil
}

// RestoreRoute returns the path that takes the blocks of a source.
func RestoreRoute(s archive.Source) string {
	if s.InTable() {
		return nodeclient.Path("restore", holdings.HolderOf(s).Route, s.Vhost)
	}
	return nodeclient.Path("restore", holdings.HolderOf(s).Route, s.Vhost, s.Name)
}
