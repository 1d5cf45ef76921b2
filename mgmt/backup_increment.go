package mgmt

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"amqpd/internal/api/archive"
	"amqpd/internal/policy"
)

// postIncrement handles POST /api/backup/increment. An error after the first byte is reported inside the archive.
func postIncrement(c *call) error {
	body, err := c.readIncrementRequest()
	if err != nil {
		return err
	}
	var request archive.Request
	err = json.Unmarshal(body, &request)
	if err == nil {
		err = checkExcludeSize(request.Exclude)
	}
	if err == nil {
		err = request.Check()
	}
	if err != nil {
		return badRequest("the request for an increment is invalid: %v", err)
	}
	_ = c.control.SetReadDeadline(time.Time{}) // its expiry would cancel the request
	if c.s.incrementAudits.isDue(c.actor().User, time.Now()) {
		c.audited("backup.increment", "", "", "")
	}
	w := &archiveWriter{c: c}
	// One goroutine compresses, so that a standby takes at most one processor from the clients.
	compressed, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err != nil {
		return err
	}
	plain := &countingWriter{to: compressed}
	err = c.s.broker.WriteIncrement(c.r.Context(), plain, &request)
	if plain.written > 0 {
		_ = compressed.Close() // the standby notices an answer that is cut
		return nil
	}
	return backupError(err)
}

// readIncrementRequest reads a body that a standby may have compressed with gzip. The route's limit applies to the result.
func (c *call) readIncrementRequest() ([]byte, error) {
	if c.r.Header.Get("Content-Encoding") == "gzip" {
		plain, err := gzip.NewReader(http.MaxBytesReader(nil, c.r.Body, policy.MaxLargeBody))
		if err != nil {
			return nil, badRequest("the body is not compressed with gzip: %v", err)
		}
		c.r = c.r.Clone(c.r.Context()) // the server needs the original body to finish the request
		c.r.Body, c.r.ContentLength = plain, -1
	}
	return c.readAll()
}

// checkExcludeSize applies the limit of all regular expressions to a standby's --exclude, before a node compiles it.
func checkExcludeSize(pattern string) error {
	if err := policy.CheckPattern(pattern); policy.TooLarge(err) {
		return fmt.Errorf("exclude: %w", err)
	}
	return nil
}

// countingWriter counts the bytes that pass through it.
type countingWriter struct {
	to      io.Writer
	written int64
}

// Write implements io.Writer.
func (w *countingWriter) Write(p []byte) (int, error) {
	w.written += int64(len(p))
	return w.to.Write(p)
}

// incrementAudits decides which increments the audit trail records. An increment can read every message, so the trail must
// show who asks for them. But a standby asks every few seconds, and would push all other records out.
type incrementAudits struct {
	mu   sync.Mutex
	last map[string]time.Time // guarded by mu: the latest record of each user, for an hour
}

// isDue reports whether a user's request gets a record, which happens once an hour.
func (a *incrementAudits) isDue(user string, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.last, func(_ string, at time.Time) bool { return now.Sub(at) >= time.Hour })
	if _, recorded := a.last[user]; recorded {
		return false
	}
	if a.last == nil {
		a.last = map[string]time.Time{}
	}
	a.last[user] = now
	return true
}
