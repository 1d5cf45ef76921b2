package metrics

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"amqpd/internal/broker"
	"amqpd/internal/plumbing/socket"
	"amqpd/internal/protocol/stream"
)

// Limits of the listener.
const (
	headerTimeout  = 10 * time.Second
	idleTimeout    = 5 * time.Minute  // longer than a scrape interval
	answerTimeout  = 30 * time.Second // longer than Prometheus waits by default
	maxHeaderBytes = 16 << 10
	maxScrapes     = 4 // concurrent; more get 503
)

// contentType is the only format served, as in RabbitMQ.
const contentType = "text/plain; version=0.0.4"

// Options configures a Server.
type Options struct {
	Broker *broker.Broker // required
	Log    *slog.Logger   // nil discards the log
	// LinesDropped returns how many lines were dropped from the log and the audit log. It may be nil.
	LinesDropped func() (log, audit uint64)
	// Certificates returns the TLS certificates in use. It may be nil.
	Certificates func() []Certificate
	// Streams counts the errors of the stream protocol. It may be nil.
	Streams *stream.Server
	// Health has the findings. It may be nil.
	Health Health

	Path      string // where the metrics are served; default /metrics
	PerObject bool   // Path itself serves samples per queue, connection and channel
	Login     bool   // require a user with the monitoring tag
}

// Certificate is a file of TLS certificates that the node has loaded.
type Certificate struct {
	Use     string // "amqp", "http", "metrics" or "cluster", followed by "-ca" for the CAs that verify peers
	File    string
	Expires time.Time
}

// Server serves Prometheus metrics. It is safe for concurrent use.
type Server struct {
	broker       *broker.Broker
	dropped      func() (log, audit uint64)
	certificates func() []Certificate
	streams      *stream.Server
	health       Health
	http         *http.Server
	slots        chan struct{} // one for each scrape in progress
	writers      sync.Pool     // of *gzip.Writer

	path      string // Options.Path
	main      string // the registry at path itself
	needLogin bool

	runtime   *prometheus.Registry // Go and the process
	telemetry *prometheus.Registry // the three below
	duration  *prometheus.SummaryVec
	size      *prometheus.SummaryVec
	encoded   *prometheus.SummaryVec
}

// New returns a server for o.Broker. Call Serve to start it.
func New(o Options) *Server {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.LinesDropped == nil {
		o.LinesDropped = func() (log, audit uint64) { return 0, 0 }
	}
	if o.Certificates == nil {
		o.Certificates = func() []Certificate { return nil }
	}
	s := &Server{broker: o.Broker, dropped: o.LinesDropped, certificates: o.Certificates, slots: make(chan struct{}, maxScrapes), runtime: prometheus.NewRegistry()}
	s.streams = cmp.Or(o.Streams, new(stream.Server))
	s.health = cmp.Or[Health](o.Health, noHealth{})
	s.path, s.main, s.needLogin = cmp.Or(o.Path, "/metrics"), "aggregated", o.Login
	if o.PerObject {
		s.main = "per-object"
	}
	s.writers.New = func() any {
		w, _ := gzip.NewWriterLevel(io.Discard, gzip.BestSpeed) // fails for an unknown level only
		return w
	}
	summary := func(name, help string, labels ...string) *prometheus.SummaryVec {
		return prometheus.NewSummaryVec(prometheus.SummaryOpts{Name: name, Help: help}, labels)
	}
	s.duration = summary("telemetry_scrape_duration_seconds", "Duration of scrapes", "registry", "content_type")
	s.size = summary("telemetry_scrape_size_bytes", "Size of the responses", "registry", "content_type")
	s.encoded = summary("telemetry_scrape_encoded_size_bytes", "Size of the responses after compression", "registry", "content_type", "encoding")
	s.runtime.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s.telemetry = prometheus.NewRegistry()
	s.telemetry.MustRegister(s.duration, s.size, s.encoded)
	s.http = &http.Server{
		Handler: s, MaxHeaderBytes: maxHeaderBytes, ReadHeaderTimeout: headerTimeout, ReadTimeout: headerTimeout,
		IdleTimeout: idleTimeout, WriteTimeout: answerTimeout,
		ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug), ConnState: o.Broker.Refusals().WatchHTTP,
	}
	return s
}

// Serve serves requests on l. It returns nil after Stop or when l is closed, and may be called for
// several listeners. If l has a method Protocol() string, the listener is listed under that name.
func (s *Server) Serve(l net.Listener) error {
	protocol := "http/prometheus"
	if p, ok := l.(interface{ Protocol() string }); ok {
		protocol = p.Protocol()
	}
	if !socket.IsAnnounced(l) {
		s.broker.Announce(protocol, l.Addr())
	}
	err := s.http.Serve(l)
	if errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Stop waits for scrapes in progress until ctx is done, then closes every connection. Call it once.
func (s *Server) Stop(ctx context.Context) {
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close()
	}
}

// ServeHTTP implements http.Handler. The status codes are RabbitMQ's (reference §1).
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	rest, ok := strings.CutPrefix(r.URL.Path, s.path)
	if !ok || rest != "" && rest[0] != '/' {
		answer(w, http.StatusNotFound, "application/json", `{"error":"Object Not Found","reason":"Not Found"}`)
		return
	}
	name := strings.Trim(rest, "/")
	if name == "" {
		name = s.main
	}
	if s.needLogin && !s.admit(w, r) {
		return
	}
	switch {
	case r.Method == http.MethodHead:
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodOptions:
		w.Header().Set("Allow", allowed)
		w.WriteHeader(http.StatusOK)
	case r.Method != http.MethodGet:
		w.Header().Set("Allow", allowed)
		w.WriteHeader(http.StatusMethodNotAllowed)
	case !takesText(r.Header.Values("Accept")):
		w.WriteHeader(http.StatusNotAcceptable)
	default:
		which, known := registries[name]
		if !known {
			answer(w, http.StatusNotFound, "text/plain", "Unknown Registry")
			return
		}
		s.scrape(w, r, which, name)
	}
}

const allowed = "HEAD, GET, OPTIONS"

func answer(w http.ResponseWriter, status int, contentType, text string) {
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text)
}

// takesText reports whether an Accept header allows plain text.
func takesText(headers []string) bool {
	all := strings.Join(headers, ",")
	if strings.TrimSpace(all) == "" {
		return true
	}
	for item := range strings.SplitSeq(all, ",") {
		kind, params, _ := strings.Cut(item, ";")
		switch strings.ToLower(strings.TrimSpace(kind)) {
		case "text/plain", "text/*", "*/*":
			if !strings.HasSuffix(strings.ReplaceAll(params, " ", ""), "q=0") {
				return true
			}
		}
	}
	return false
}

// counting is a writer that counts bytes.
type counting struct {
	to io.Writer
	n  int
}

func (c *counting) Write(b []byte) (int, error) {
	n, err := c.to.Write(b)
	c.n += n
	return n, err
}

// scrape writes the response, one metric at a time.
func (s *Server) scrape(w http.ResponseWriter, r *http.Request, which registry, name string) {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		answer(w, http.StatusServiceUnavailable, "text/plain", "too many scrapes at a time")
		return
	}
	begin := time.Now()
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Vary", "Accept-Encoding")
	sent := &counting{to: w}
	plain := &counting{to: sent}
	encoding := "identity"
	if takesGzip(r.Header.Values("Accept-Encoding")) {
		encoding = "gzip"
		packed := s.writers.Get().(*gzip.Writer)
		defer s.writers.Put(packed)
		packed.Reset(sent)
		defer packed.Close()
		plain.to = packed
	}
	w.Header().Set("Content-Encoding", encoding)
	s.write(plain, newScrape(s, which, name), r.URL.Query())
	label := map[registry]string{aggregated: "default"}[which]
	if label == "" {
		label = name
	}
	s.duration.WithLabelValues(label, contentType).Observe(time.Since(begin).Seconds())
	s.size.WithLabelValues(label, contentType).Observe(float64(plain.n))
	s.encoded.WithLabelValues(label, contentType, encoding).Observe(float64(sent.n))
}

// write writes the broker's metrics, then those of Go and the process, and those of the scrapes themselves.
func (s *Server) write(w io.Writer, sc *scrape, query url.Values) {
	sc.ask(query)
	out := &page{out: w}
	for i := range table {
		if m := &table[i]; m.shown(sc.registry, sc.families) {
			out.write(sc, m)
		}
	}
	if sc.registry != detailed {
		out.sendAll(s.runtime)
	}
	out.sendAll(s.telemetry)
}

// takesGzip reports whether an Accept-Encoding header allows gzip.
func takesGzip(headers []string) bool {
	for item := range strings.SplitSeq(strings.Join(headers, ","), ",") {
		name, params, _ := strings.Cut(item, ";")
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "gzip", "*":
			return !strings.HasSuffix(strings.ReplaceAll(params, " ", ""), "q=0")
		}
	}
	return false
}
