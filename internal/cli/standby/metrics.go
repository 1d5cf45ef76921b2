package standby

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"amqpd/internal/api/standbyreport"
)

// gauges lists the standby's metrics. The page needs no login, so no metric names a queue.
var gauges = []struct {
	name, help string
	value      func(*Status) float64
}{
	{standbyreport.MetricPointTime, "When the last complete point began; 0 before the first", func(s *Status) float64 { return unixTime(s.Point.Began) }},
	{standbyreport.MetricInterval, "The standby's value of --interval", func(s *Status) float64 { return s.Interval.Seconds() }},
	{standbyreport.MetricLacking, "Messages that the standby's last round has not brought", func(s *Status) float64 { return float64(s.Lacking) }},
	{standbyreport.MetricFailing, "1 while the standby reports an error", (*Status).failing},
	{"standby_oldest_point_timestamp_seconds", "The time of the oldest complete point; 0 before the first", func(s *Status) float64 { return unixTime(s.Oldest) }},
	{"standby_point_messages", "Messages in the last complete point", func(s *Status) float64 { return float64(s.Point.Messages) }},
}

// ServeMetrics answers GET /metrics until ctx ends. The metrics have the names and labels that the primary gives them, so the
// same alerts work on both. But these are current, and still there when the primary is lost.
func (f *Follower) ServeMetrics(ctx context.Context, listener net.Listener) error {
	registry, labels := prometheus.NewRegistry(), prometheus.Labels{"standby": hostName(), "id": f.Status().ID}
	for _, g := range gauges {
		options := prometheus.GaugeOpts{Namespace: "amqpd", Name: g.name, Help: g.help, ConstLabels: labels}
		err := registry.Register(prometheus.NewGaugeFunc(options, func() float64 {
			status := f.Status()
			return g.value(&status)
		}))
		if err != nil {
			return err
		}
	}
	routes := http.NewServeMux()
	routes.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	server := &http.Server{Handler: routes, ReadTimeout: connectTimeout, WriteTimeout: connectTimeout, IdleTimeout: 5 * time.Minute}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (s *Status) failing() float64 {
	if s.RoundError != "" || s.UpkeepError != "" {
		return 1
	}
	return 0
}

func unixTime(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.Unix())
}
