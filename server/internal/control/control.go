package control

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"amqpd/internal/api/controlsocket"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cluster"
	"amqpd/mgmt"
)

// Server is the server through which commands reach the node. It speaks HTTP on a Unix socket in the
// data directory, and on connections to the cluster port that have proved the cluster secret. It
// serves the management API without a password, plus a few requests about the process itself.
type Server struct {
	log      *slog.Logger
	identity nodeclient.Identity // the fields that never change
	waitsFor func(booting bool) string
	server   *http.Server
	remote   *cluster.Listener // connections from other machines
	listens  bool              // opening the socket has been attempted
	withdraw func()            // ends what nodeclient.Announce began; nil before that
	orders   chan *Order       // passes orders to the goroutine that runs the node

	mu      sync.Mutex
	api     http.Handler   // guarded by mu; nil while the broker is stopped
	dial    Dialer         // guarded by mu; nil while the broker is stopped
	booting bool           // guarded by mu; the broker is starting
	calls   sync.WaitGroup // requests in progress in api
}

// Order is a command's request to the process, such as stop_app. It gets exactly one reply.
type Order struct {
	What string // one of controlsocket.Orders
	Node string // the other node, for orders that name one
	Note string // for the person who gave the order; set it before Reply
	done chan error
}

// Reply ends the command with the result of the order.
func (o *Order) Reply(err error) { o.done <- err }

// controlTimeout limits the time to read a request's headers.
const controlTimeout = 10 * time.Second

// remoteOperator is the audit log's user name for commands authenticated by the cluster secret.
const remoteOperator = "cluster-secret"

// Start starts the server. Connections arrive through listen and TakeRemote. waitsFor returns nodeclient.Identity.WaitsFor.
func Start(identity nodeclient.Identity, waitsFor func(booting bool) string, settings mgmt.Settings, log *slog.Logger) *Server {
	c := &Server{identity: identity, waitsFor: waitsFor, log: log, remote: cluster.NewListener(), orders: make(chan *Order)}
	mux := http.NewServeMux()
	for _, what := range controlsocket.Orders {
		mux.HandleFunc("POST "+controlsocket.OrderPath+what, func(w http.ResponseWriter, r *http.Request) { c.order(w, r, what) })
	}
	mux.HandleFunc("GET "+nodeclient.IdentityPath+"{$}", c.identify)
	mux.HandleFunc("GET "+controlsocket.SettingsPath, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(settings.Settings()) })
	mux.HandleFunc("GET "+nodeclient.TunnelPath, c.tunnel)
	mux.HandleFunc("/", c.manage)
	c.server = &http.Server{
		Handler: mux, ReadHeaderTimeout: controlTimeout, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			var who caller
			if local, is := conn.(*controlsocket.Conn); is {
				who = caller{local.Peer.User, local.Peer.String()}
			} else {
				who = caller{remoteOperator, conn.RemoteAddr().String()}
			}
			return mgmt.ForOperator(context.WithValue(ctx, callerKey{}, who), who.user, who.peer)
		},
	}
	go c.serve(c.remote)
	return c
}

func (c *Server) serve(l net.Listener) {
	if err := c.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		c.log.Error("command line tools can no longer reach the node", "error", err)
	}
}

// Listen opens the socket, once. The process must already own the data directory. If that fails, the
// node runs without a socket.
func (c *Server) Listen(dataDir string) {
	if c.listens {
		return
	}
	c.listens = true
	l, err := controlsocket.Listen(dataDir)
	if err != nil {
		c.log.Warn("cannot create the control socket in the data directory; command line tools need --url and a password", "data_dir", dataDir, "error", err)
		return
	}
	go c.serve(l)
	if c.identity.PID == 0 { // an embedded node leaves nothing outside its data directory
		return
	}
	c.withdraw, err = nodeclient.Announce(c.identity.Node, dataDir)
	if err != nil {
		c.log.Info("command line tools will find this node only with --data-dir, and not by its name", "data_dir", dataDir, "because", err)
	}
}

// TakeRemote serves a connection whose peer has proved the cluster secret.
func (c *Server) TakeRemote(conn net.Conn) {
	go func() {
		defer conn.Close()
		c.remote.Serve(cluster.Peer{}, conn)
	}()
}

// Orders returns the channel on which orders arrive.
func (c *Server) Orders() <-chan *Order { return c.orders }

// SetBooting records whether the broker is starting.
func (c *Server) SetBooting(booting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.booting = booting
}

// order passes an order to the process and responds when it is done.
func (c *Server) order(w http.ResponseWriter, r *http.Request, what string) {
	o := &Order{What: what, Node: r.URL.Query().Get("node"), done: make(chan error, 1)}
	var err error
	select {
	case c.orders <- o:
		err = <-o.done
	case <-r.Context().Done():
		return
	}
	if o.Note != "" {
		w.Header().Set(controlsocket.NoteHeader, o.Note)
	}
	if err != nil {
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, err.Error())
	}
}

// identify reports the node's name and whether its broker is running.
func (c *Server) identify(w http.ResponseWriter, _ *http.Request) {
	identity := c.identity
	c.mu.Lock()
	identity.Running, identity.Booting = c.api != nil, c.booting && c.api == nil
	c.mu.Unlock()
	identity.WaitsFor = c.waitsFor(identity.Booting)
	_ = json.NewEncoder(w).Encode(identity)
}

// manage forwards a request to the management API.
func (c *Server) manage(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	api := c.api
	if api != nil {
		c.calls.Add(1)
		defer c.calls.Done()
	}
	c.mu.Unlock()
	if api == nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	api.ServeHTTP(w, r)
}

// Open starts forwarding requests to a broker's API, and tunnels to its dialer.
func (c *Server) Open(api http.Handler, dial Dialer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.api, c.dial = api, dial
}

// Release stops forwarding requests, and waits for those in progress until ctx is done.
func (c *Server) Release(ctx context.Context) {
	c.Open(nil, nil)
	over := make(chan struct{})
	go func() {
		c.calls.Wait()
		close(over)
	}()
	select {
	case <-over:
	case <-ctx.Done():
	}
}

// Close removes the socket after pending responses have been sent.
func (c *Server) Close() {
	if c.withdraw != nil {
		c.withdraw()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if c.server.Shutdown(ctx) != nil {
		_ = c.server.Close()
	}
}

// Abort closes the socket and all connections, so that requests in progress get no response.
func (c *Server) Abort() { _ = c.server.Close() }
