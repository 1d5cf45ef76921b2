package world

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/test/internal/ledger"
)

// backupIsWhole takes a backup while the clients go on. It must have each message that was confirmed before it, and is
// still owed after it, even one that changes queues meanwhile.
func backupIsWhole(w *World) error {
	began := w.now()
	data, err := w.anyNode().fetch("GET", "backup", nil)
	if err != nil {
		return err
	}
	r, err := archive.NewReader(bytes.NewReader(data))
	for err == nil {
		_, err = r.Next()
	}
	if !errors.Is(err, io.EOF) {
		return fmt.Errorf("the archive: %w", err)
	}
	has := map[ledger.Message]bool{}
	for m := range w.labelled(data) {
		has[m.Message] = true
	}
	if m := w.firstMissing(has, began); m != nil {
		w.violate("a backup has every confirmed message", "not %v", m)
	}
	return nil
}

// firstMissing returns a message that a copy of the whole cluster should have but lacks, or nil.
func (w *World) firstMissing(has map[ledger.Message]bool, began time.Duration) *message {
	for _, t := range w.traffic {
		for _, m := range t.messages {
			if !has[m.Message] && !t.temporary && m.isOwedSince(began) && (t.mayRemove == nil || !t.mayRemove(m)) {
				return m
			}
		}
	}
	return nil
}

// isOwedSince reports whether a message was confirmed before a time, and must still be in the broker.
func (m *message) isOwedSince(began time.Duration) bool {
	t := m.traffic
	isKept := (!m.arrived || t.kind == "stream") && !m.mayBeLost && !m.transient && !t.w.cameAfter(rewinds, m.sent)
	return isKept && m.confirmed != 0 && m.confirmed < began
}
