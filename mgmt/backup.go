package mgmt

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"amqpd/broker"
)

// getBackup handles GET /api/backup. An error after the first byte is reported inside the archive.
func getBackup(c *call) error {
	w := &archiveWriter{c: c}
	if c.r.Method == http.MethodHead {
		w.begin()
		return backupError(c.s.broker.CheckBackups())
	}
	_ = c.control.SetReadDeadline(time.Time{}) // its expiry would cancel the request
	began := time.Now()
	err := c.s.broker.Backup(c.r.Context(), w, c.query("partial") == "true")
	event := broker.AuditEvent{
		Actor: c.actor(), Action: "backup", Detail: fmt.Sprintf("bytes=%d took=%s", w.written, time.Since(began).Round(time.Millisecond)),
	}
	if err != nil {
		event.Refused = err.Error()
	}
	c.s.broker.Audit(event)
	if w.written > 0 || c.r.Context().Err() != nil {
		return nil
	}
	return backupError(err)
}

// archiveWriter sends an archive as the response.
type archiveWriter struct {
	c       *call
	written int64
}

func (w *archiveWriter) begin() {
	w.c.w.Header().Set("Content-Type", "application/x-tar")
	w.c.w.Header().Set("Content-Disposition", `attachment; filename="amqpd-backup.tar"`)
}

// Write sends p in pieces, because the write timeout applies to each.
func (w *archiveWriter) Write(p []byte) (n int, err error) {
	if w.written == 0 {
		w.begin()
	}
	for piece := range slices.Chunk(p, 256<<10) {
		w.written += int64(len(piece))
		if _, err := (&deadlineWriter{w.c.w, w.c}).Write(piece); err != nil {
			return n, err
		}
		n += len(piece)
	}
	return n, nil
}

// onQueueLeader is like onQueueNode, but answers 503 while the leader is down, so that the client
// retries.
func onQueueLeader(handle handler) handler {
	return func(c *call) error {
		q, err := c.queue()
		if err != nil {
			return err
		}
		return c.onNamed(c.s.nodes.NodeOf(q), handle)
	}
}

// restoreMessages handles the POSTs below /api/restore.
func restoreMessages(c *call) error {
	block, err := c.readAll()
	if err != nil {
		return err
	}
	to := broker.RestoreTarget{Vhost: c.path("vhost"), Exchange: c.has("exchange"), Again: c.query("again") == "true"}
	to.Stream, to.Append = c.query("stream") == "true", c.query("append") == "true"
	switch {
	case to.Exchange:
		to.Name = c.path("exchange")
	case c.has("queue"):
		to.Name = c.path("queue")
	default:
		to.Retained = true
	}
	if err := c.s.broker.Restore(c.r.Context(), to, block); err != nil {
		return backupError(err)
	}
	if c.query("first") == "true" {
		c.audited("messages.restore", to.Vhost, to.Name, "")
	}
	return c.noContent()
}

// backupError converts the errors after which a later attempt may succeed. 507 tells the client that
// nothing was stored.
func backupError(err error) error {
	switch {
	case errors.Is(err, broker.ErrUnavailable):
		return &apiError{http.StatusServiceUnavailable, "service_unavailable", str(err.Error())}
	case errors.Is(err, broker.ErrAlarm):
		return &apiError{http.StatusInsufficientStorage, "alarm", str(err.Error())}
	}
	return err
}
