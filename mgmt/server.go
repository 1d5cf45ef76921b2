package mgmt

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"time"

	"amqpd/audit"
	"amqpd/broker"
	"amqpd/cluster"
	"amqpd/kv"
	"amqpd/mgmt/nodes"
	"amqpd/web"
)

// Bounds on what one client may cost. Times are for one step, not for a whole
// answer: a slow but living client gets its list of 50,000 queues.
const (
	headerTimeout  = 10 * time.Second // from the first byte to the end of the head
	idleTimeout    = 2 * time.Minute  // between two requests of a connection
	bodyTimeout    = time.Minute      // for the whole body of a request
	writeTimeout   = 30 * time.Second // for one buffer of an answer
	maxHeaderBytes = 64 << 10
)

// Options of a Server.
type Options struct {
	Broker *broker.Broker // whose definitions and figures are shown; required
	Log    *slog.Logger   // nil: nothing is logged
	// Certificate gives the file of the certificate that TLS listeners show, and
	// when it expires; nil without TLS.
	Certificate func() (file string, expires time.Time)
	// WebCertificate is the same for what is served over HTTP; nil where it is the same certificate.
	WebCertificate func() (file string, expires time.Time)

	Settings Settings // nil: none are shown
	Prefix   string   // below this path everything is there too, as with RabbitMQ's path_prefix; "" or as /broker

	// History keeps the samples of rates and queue lengths across restarts; Stop closes it. nil: they are in memory only.
	History *kv.DB
	Audit   *audit.Trail // what GET /api/audit searches; nil: there is none

	Restrictions Restrictions
	// TargetClusterSize is how many members the cluster must have before the health check
	// reached-target-cluster-size passes; 0: any number.
	TargetClusterSize int
}

// Server is the management API of one node. It is safe for many goroutines.
type Server struct {
	broker *broker.Broker // this node
	nodes  *nodes.All     // all of them
	log    *slog.Logger
	routes []route
	tree   *tree
	static http.Handler // the console
	prefix string       // of Options

	restrictions Restrictions
	targetSize   int // Options.TargetClusterSize

	sessions sessions
	attempts attempts
	bodies   bodies

	certificates map[string]func() (string, time.Time) // by the protocol of a listener; nil without TLS
	settings     Settings
	clock        func() int64 // unix milliseconds
	sampler      *sampler
	hub          *hub
	trail        *audit.Trail

	http     *http.Server
	proxy    *httputil.ReverseProxy // to other nodes
	handed   *cluster.Listener      // from them
	stopping chan struct{}          // closed when Stop begins, for answers without an end
	sampling sync.Once              // starts the sampler
	running  sync.WaitGroup         // the sampler's goroutine
}

// New returns a server of o.Broker. Before Serve it serves nobody but other nodes.
func New(o Options) *Server {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Settings == nil {
		o.Settings = noSettings{}
	}
	s := &Server{
		broker: o.Broker, nodes: nodes.New(o.Broker), log: o.Log, routes: routes, tree: newTree(routes),
		static: web.Handler(), prefix: o.Prefix, stopping: make(chan struct{}),
		settings: o.Settings, trail: o.Audit, clock: func() int64 { return time.Now().UnixMilli() },
	}
	s.restrictions, s.targetSize, s.sessions.life = o.Restrictions, o.TargetClusterSize, o.Restrictions.SessionLife
	if o.Certificate != nil {
		s.certificates = map[string]func() (string, time.Time){"amqp/ssl": o.Certificate, "https": o.Certificate}
		if o.WebCertificate != nil {
			s.certificates["https"] = o.WebCertificate
		}
	}
	s.hub = newHub(s, rand.Text()[:8])
	s.sampler = newSampler(s.nodes, s.clock, s.log)
	if o.History != nil {
		go s.sampler.restore(o.History, o.Broker.ID()).run()
		s.startSampling()
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	s.http = &http.Server{
		Handler: s, Protocols: protocols, MaxHeaderBytes: maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout,
		ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug), ConnContext: markHanded,
	}
	s.proxy, s.handed = s.newProxy(), cluster.NewListener()
	if c := o.Broker.Cluster(); c != nil {
		c.Handle(serviceHTTP, s.handed.Serve)
		s.running.Go(func() { _ = s.http.Serve(s.handed) })
	}
	return s
}

// startSampling starts the sampler, unless it runs or the server has stopped.
func (s *Server) startSampling() {
	s.sampling.Do(func() { s.running.Go(func() { s.sampler.run(s.stopping, s.hub.sample) }) })
}

// Serve answers requests on l until Stop or until l is closed, and returns nil
// then. It may be called for several listeners. A listener with a method
// Protocol() string is shown under that name: "https" for one with TLS.
func (s *Server) Serve(l net.Listener) error {
	protocol := "http"
	if p, ok := l.(interface{ Protocol() string }); ok {
		protocol = p.Protocol()
	}
	s.broker.Announce(protocol, l.Addr())
	s.startSampling()
	err := s.http.Serve(l)
	if errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Stop ends answers that have no end of their own, waits for the others until
// ctx is done, and closes every connection. It is called once.
func (s *Server) Stop(ctx context.Context) {
	s.sampling.Do(func() {}) // a Serve that comes so late begins no sampling
	close(s.stopping)
	s.sampler.archive.stop()
	_ = s.handed.Close()
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close()
	}
	s.sampler.archive.wait(ctx)
	s.nodes.Stop()
	s.running.Wait()
}
