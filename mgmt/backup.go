package mgmt

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"amqpd/internal/broker"
)

// getBackup handles GET /api/backup. An error after the first byte is reported inside the archive.
func getBackup(c *call) error {
	w := &archiveWriter{c: c}
	vhost, partial := c.query("vhost"), c.query("partial") == "true"
	if !c.r.URL.Query().Has("vhost") {
		return w.send(func() error { return c.s.broker.Backup(c.r.Context(), w, partial) })
	}
	if _, exists := c.view().Vhost(vhost); !exists {
		return badRequest("there is no vhost '%s'", vhost)
	}
	return w.send(func() error { return c.s.broker.BackupVhost(c.r.Context(), w, vhost, partial) })
}

// getState handles GET /api/backup/state.
func getState(c *call) error {
	w := &archiveWriter{c: c}
	return w.send(func() error { return c.s.broker.ExportState(c.r.Context(), w) })
}

// send responds with the archive that write writes to w.
func (w *archiveWriter) send(write func() error) error {
	c := w.c
	if c.r.Method == http.MethodHead {
		w.begin()
		return nil
	}
	_ = c.control.SetReadDeadline(time.Time{}) // its expiry would cancel the request
	began := time.Now()
	err := write()
	event := broker.AuditEvent{
		Actor: c.actor(), Action: "backup", Vhost: c.query("vhost"), Detail: fmt.Sprintf("bytes=%d took=%s", w.written, time.Since(began).Round(time.Millisecond)),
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
	// nginx would read ahead into a temporary file, and then pause for longer than the write timeout while a slow client reads that.
	w.c.w.Header().Set("X-Accel-Buffering", "no")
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
