package world

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"amqpd/internal/archive"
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
	for m := range w.labelled(data) {
		m.saved = began
	}
	for _, t := range w.traffic {
		i := slices.IndexFunc(t.messages, func(m *message) bool {
			owed := (!m.arrived || t.kind == "stream") && !m.mayBeLost && !t.temporary && !m.transient && !w.cameAfter(rewinds, m.sent)
			return owed && m.confirmed != 0 && m.confirmed < began && m.saved != began && (t.mayRemove == nil || !t.mayRemove(m))
		})
		if i >= 0 {
			w.violate("a backup has every confirmed message", "not %v", t.messages[i])
		}
	}
	return nil
}
