package mgmt

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"amqpd/broker"
	"amqpd/policy"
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

// getState handles GET /api/backup/state. Until all nodes are upgraded it answers as the earlier release does.
func getState(c *call) error {
	w := &archiveWriter{c: c}
	err := w.send(func() error { return c.s.broker.ExportState(c.r.Context(), w) })
	if errors.Is(err, errors.ErrUnsupported) {
		return notFound()
	}
	return err
}

// send responds with the archive that write writes to w.
func (w *archiveWriter) send(write func() error) error {
	c := w.c
	if c.r.Method == http.MethodHead {
		w.begin()
		return backupError(c.s.broker.CheckBackups())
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

// beginRestore handles POST /api/restore/begin.
func beginRestore(c *call) error {
	_ = c.control.SetReadDeadline(time.Time{}) // its expiry would cancel the request
	unfinished, err := c.s.broker.BeginRestore(c.r.Context(), c.actor())
	if errors.Is(err, errors.ErrUnsupported) {
		return &apiError{http.StatusNotImplemented, "not_implemented", str("links can be paused once all nodes are upgraded")}
	} else if err != nil {
		return backupError(err)
	}
	return c.item(obj(m("unfinished", boolean(unfinished))))
}

// endRestore handles POST /api/restore/end.
func endRestore(c *call) error {
	b, err := c.body()
	if err != nil {
		return err
	}
	var pauses []broker.LinkPause
	if b.has("links") && json.Unmarshal(b["links"], &pauses) != nil {
		return badRequest("links must be a list of objects with vhost, component, name and paused")
	}
	return c.done(c.s.broker.EndRestore(c.actor(), pauses))
}

// restorePositions handles POST /api/restore/positions.
func restorePositions(c *call) error {
	b, err := c.body()
	if err != nil {
		return err
	}
	positions := map[string]json.RawMessage{}
	for name, value := range b {
		if len(name) > policy.MaxName {
			return badRequest("the name of a position is too long")
		}
		positions[name] = slices.Clone(value)
	}
	c.audited("messages.restore", "", "positions of shovels", "")
	return c.done(c.s.broker.SetLinkPositions(positions))
}

// resumeLinks handles POST /api/restore/resume-links.
func resumeLinks(c *call) error { return c.done(c.s.broker.ResumeLinks(c.actor())) }

// The handlers of the POSTs that load a block.
func restoreMessages(c *call) error {
	return c.restore(broker.RestoreTarget{Exchange: c.has("exchange")})
}
func restoreRetained(c *call) error { return c.restore(broker.RestoreTarget{Retained: true}) }
func restoreWills(c *call) error    { return c.restore(broker.RestoreTarget{Wills: true}) }
func restoreSessions(c *call) error { return c.restore(broker.RestoreTarget{Sessions: true}) }

// restore loads the request's block into a target, which it completes from the path and the query.
func (c *call) restore(to broker.RestoreTarget) error {
	block, err := c.readAll()
	if err != nil {
		return err
	}
	to.Vhost, to.Again, to.KeepNewer = c.path("vhost"), c.query("again") == "true", c.query("keep_newer") == "true"
	to.Stream, to.Append = c.query("stream") == "true", c.query("append") == "true"
	switch {
	case to.Exchange:
		to.Name = c.path("exchange")
	case c.has("queue"):
		to.Name = c.path("queue")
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
