package standby

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// ServeMetrics answers GET /metrics until ctx ends. The metrics have the names and labels that the primary gives them, so the
// same alerts work on both. But these are current, and still there when the primary is lost.
func (f *Follower) ServeMetrics(ctx context.Context, listener net.Listener) error {
	name := hostName()
	routes := http.NewServeMux()
	routes.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		status := f.Status()
		status.writeMetrics(w, name)
	})
	server := &http.Server{Handler: routes, ReadTimeout: connectTimeout, WriteTimeout: connectTimeout, IdleTimeout: 5 * time.Minute}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// writeMetrics writes the status in Prometheus's text format. The page needs no login, so it names no queue.
func (s *Status) writeMetrics(w io.Writer, host string) {
	gauge := func(name, help string, value any) {
		name = "amqpd_standby_" + name
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s gauge\n%s{standby=%q,id=%q} %v\n", name, help, name, name, host, s.ID, value)
	}
	failing := 0
	if s.RoundError != "" || s.UpkeepError != "" {
		failing = 1
	}
	gauge("point_timestamp_seconds", "When the last complete point began; 0 before the first", unixTime(s.Point.Began))
	gauge("oldest_point_timestamp_seconds", "The time of the oldest complete point; 0 before the first", unixTime(s.Oldest))
	gauge("point_messages", "Messages in the last complete point", s.Point.Messages)
	gauge("interval_seconds", "The standby's value of --interval", s.Interval.Seconds())
	gauge("lacking_messages", "Messages that the standby's last round has not brought", s.Lacking)
	gauge("failing", "1 while the standby reports an error", failing)
}

func unixTime(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Unix()
}
