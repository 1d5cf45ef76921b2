package mgmt

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/api/audit"
	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/outage"
	"amqpd/internal/links/shovel"
	"amqpd/internal/plumbing/admission"
	"amqpd/internal/plumbing/kv"
	"amqpd/internal/plumbing/socket"
	"amqpd/mgmt/nodes"
	"amqpd/mgmt/timeseries"
	"amqpd/web"
)

// Limits on what one client may cost. Timeouts apply to one step, not to a whole response, so a slow
// client that keeps reading gets its list of 50,000 queues.
const (
	headerTimeout  = 10 * time.Second // from the first byte to the end of the headers
	idleTimeout    = 2 * time.Minute  // between two requests on a connection
	bodyTimeout    = time.Minute      // for a whole request body
	writeTimeout   = 30 * time.Second // for one buffer of a response
	maxHeaderBytes = 64 << 10
)

// Options configures a Server.
type Options struct {
	Broker *broker.Broker // required
	Log    *slog.Logger   // nil: nothing is logged
	// Certificate returns the file and expiry of the TLS listeners' certificate. It is nil without
	// TLS.
	Certificate func() (file string, expires time.Time)
	// WebCertificate is the same for HTTPS. It is nil if HTTPS uses the same certificate.
	WebCertificate func() (file string, expires time.Time)
	// Certificates is the same for further listeners, by their protocol names.
	Certificates map[string]func() (file string, expires time.Time)

	Settings Settings // nil: none are shown
	Prefix   string   // also serves everything under this path, such as /broker, like RabbitMQ's path_prefix

	// History stores the samples of rates and queue lengths across restarts. Stop closes it. If it is
	// nil, samples are kept in memory only.
	History *kv.DB
	// Week stores eight days of coarser samples, and is used only together with History. Stop closes it. If it is nil, charts
	// reach back as far as the samples in memory.
	Week  *kv.DB
	Audit *audit.Trail // holds the audit trail and the timeline; may be nil

	Restrictions Restrictions
	SignOn       *SignOn // nil: the console has no login at an identity provider
	// TargetClusterSize is how many members the cluster needs for the reached-target-cluster-size
	// health check to pass. With 0 it always passes.
	TargetClusterSize int
	ShovelHTTPAllow   shovel.AllowList  // a shovel with another HTTP destination is refused
	NodeTags          map[string]string // the node's labels in the overview
	Webhook           Webhook

	// OnDeparture is called in a goroutine of its own when an administrator tells the leaving node to depart. It must
	// stop the broker, call Server.Depart, and pass the result to report. If it is nil, such a request is refused.
	OnDeparture func(report func(error))
}

// Server is the management API of one node. It is safe for concurrent use.
type Server struct {
	broker *broker.Broker // the local node
	nodes  *nodes.All     // all nodes of the cluster
	log    *slog.Logger
	routes []route
	tree   *tree
	static http.Handler // the console

	incrementAudits incrementAudits
	prefix          string // Options.Prefix

	restrictions Restrictions
	signOn       *SignOn
	targetSize   int // Options.TargetClusterSize
	httpAllow    shovel.AllowList
	nodeTags     map[string]string
	parts        blockParts
	onDeparture  func(report func(error)) // Options.OnDeparture

	drained atomic.Bool // a standalone node is under maintenance

	sessions sessions
	outages  outage.Tracker // of the nodes that sessions are shared with
	lookups  chan struct{}  // one element for each search for a session on other nodes
	unwatch  func()         // ends watchUsers
	attempts attempts
	bodies   bodyBudget
	costly   admission.Line // see http_cpu.go

	certificates map[string]func() (string, time.Time) // by listener protocol; nil without TLS
	settings     Settings
	clock        func() int64 // Unix milliseconds
	sampler      *timeseries.Sampler
	archive      *timeseries.Archive // nil if samples are not saved
	hub          *hub
	findings     *findingsMonitor
	attendance   *attendance
	mirroring    *mirroring
	announcer    *announcer
	recorder     recordWorker // writes the beginning and the end of findings to the trail
	trail        *audit.Trail

	http      *http.Server
	proxy     *httputil.ReverseProxy // to other nodes
	proxied   *cluster.Listener      // accepts requests proxied by other nodes
	stopping  chan struct{}          // closed when Stop begins; ends the event streams
	versioned sync.Mutex             // held while a write that names a version checks it and is applied
	sampling  sync.Once              // starts the sampler
	running   sync.WaitGroup         // the sampler's goroutine
}

// New returns a server for o.Broker. Until Serve is called, it serves only other nodes.
func New(o Options) *Server {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Settings == nil {
		o.Settings = noSettings{}
	}
	s := &Server{
		broker: o.Broker, nodes: nodes.New(o.Broker), log: o.Log, routes: routes, tree: newTree(routes),
		static: web.Handler(), prefix: o.Prefix, nodeTags: o.NodeTags, httpAllow: o.ShovelHTTPAllow, stopping: make(chan struct{}),
		settings: o.Settings, trail: o.Audit, clock: func() int64 { return time.Now().UnixMilli() },
	}
	s.signOn = o.SignOn
	s.onDeparture = o.OnDeparture
	s.restrictions, s.targetSize, s.sessions.life = o.Restrictions, o.TargetClusterSize, o.Restrictions.SessionLife
	if o.Certificate != nil {
		s.certificates = map[string]func() (string, time.Time){"amqp/ssl": o.Certificate, "stream/ssl": o.Certificate, "https": o.Certificate}
		if o.WebCertificate != nil {
			s.certificates["https"] = o.WebCertificate
		}
		maps.Copy(s.certificates, o.Certificates)
	}
	s.lookups, s.unwatch = make(chan struct{}, maxLookups), s.watchUsers()
	s.hub = newHub(s, rand.Text()[:8])
	s.sampler = timeseries.NewSampler(s.nodes, s.clock, s.log)
	s.findings = newFindingsMonitor(s)
	s.attendance, s.mirroring = newAttendance(s), newMirroring(s)
	s.startRecorder()
	s.announcer = startAnnouncer(s, o.Webhook)
	if o.History != nil {
		s.archive = s.sampler.Restore(o.History, o.Week, o.Broker.ID())
		go s.archive.Run()
		s.startSampling()
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	s.http = &http.Server{
		Handler: s, Protocols: protocols, MaxHeaderBytes: maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout,
		ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug), ConnContext: connContext, ConnState: o.Broker.Refusals().WatchHTTP,
	}
	s.proxy, s.proxied = s.newProxy(), cluster.NewListener()
	if c := o.Broker.Cluster(); c != nil {
		c.Handle(serviceHTTP, s.proxied.Serve)
		c.Handle(serviceSessions, s.serveSessions)
		s.running.Go(func() { _ = s.http.Serve(s.proxied) })
	}
	return s
}

// startSampling starts the sampler, unless it is already running or the server has stopped.
func (s *Server) startSampling() {
	s.sampling.Do(func() {
		s.attendance.watch()
		s.mirroring.watch()
		s.running.Go(func() { s.sampler.Run(s.stopping, s.sampled) })
		s.running.Go(s.findings.run)
	})
}

// sampled updates what depends on the rates.
func (s *Server) sampled() {
	s.hub.sample()
	s.attendance.wake()
	s.mirroring.wake()
	s.findings.wake()
}

// Serve handles requests on l until Stop is called or l is closed, and then returns nil. It may be
// called for several listeners. A listener with a Protocol() string method is listed under that name,
// such as "https".
func (s *Server) Serve(l net.Listener) error {
	protocol := "http"
	if p, ok := l.(interface{ Protocol() string }); ok {
		protocol = p.Protocol()
	}
	if !socket.IsAnnounced(l) {
		s.broker.Announce(protocol, l.Addr())
	}
	s.startSampling()
	err := s.http.Serve(plainListener{l, s.broker.Refusals()})
	if errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Stop ends the event streams, waits for other requests until ctx is done, and closes every
// connection. It must be called only once.
func (s *Server) Stop(ctx context.Context) {
	s.sampling.Do(func() {}) // keeps a late Serve from starting the sampler
	close(s.stopping)
	s.recorder.stop()
	s.announcer.stop()
	s.attendance.stop()
	s.mirroring.stop()
	s.unwatch()
	s.archive.Stop()
	_ = s.proxied.Close()
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close()
	}
	s.archive.Wait(ctx)
	s.nodes.Stop()
	s.outages.Close()
	s.running.Wait()
}

// Abort closes all listeners and connections, so that requests in progress get no response. Stop must still be called.
func (s *Server) Abort() { _ = s.http.Close() }
