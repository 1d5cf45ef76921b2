package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"amqpd/cluster"
	"amqpd/ctl"
	"amqpd/mgmt"
)

// control is how commands reach the node: HTTP on a Unix socket in the data directory, and on
// connections to the cluster's port that have proved its secret. The management API answers there
// without a password; a few requests besides concern the process itself.
type control struct {
	log         *slog.Logger
	name        string // the node's
	pluginsFile string // for ctl.Identity
	server      *http.Server
	remote      *cluster.Listener // of the connections from other machines
	listens     bool              // the socket was opened, or that has failed
	orders      chan *order       // from requests, for the goroutine that runs the node

	mu      sync.Mutex
	api     http.Handler   // guarded by mu; nil: the broker does not run
	booting bool           // guarded by mu: it is being started
	calls   sync.WaitGroup // requests that are with api
}

// order is what a command wants of the process. It gets one answer.
type order struct {
	what string // one of ctl.Orders
	node string // which it is about, if it is about another one
	done chan error
}

// controlPatience is how long the head of a request may take.
const controlPatience = 10 * time.Second

// remoteOperator is the user in the audit log whose command came with the cluster's secret.
const remoteOperator = "cluster-secret"

// startControl answers commands, when connections come: see listen and takeRemote.
func startControl(name, pluginsFile string, settings mgmt.Settings, log *slog.Logger) *control {
	c := &control{name: name, pluginsFile: pluginsFile, log: log, remote: cluster.NewListener(), orders: make(chan *order)}
	mux := http.NewServeMux()
	for _, what := range ctl.Orders {
		mux.HandleFunc("POST "+ctl.OrderPath+what, func(w http.ResponseWriter, r *http.Request) { c.order(w, r, what) })
	}
	mux.HandleFunc("GET "+ctl.IdentityPath+"{$}", c.identify)
	mux.HandleFunc("GET "+ctl.SettingsPath, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(settings.Settings()) })
	mux.HandleFunc("/", c.manage)
	c.server = &http.Server{
		Handler: mux, ReadHeaderTimeout: controlPatience, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			if local, is := conn.(*ctl.Conn); is {
				return mgmt.ForOperator(ctx, local.Peer.User, local.Peer.String())
			}
			return mgmt.ForOperator(ctx, remoteOperator, conn.RemoteAddr().String())
		},
	}
	go c.serve(c.remote)
	return c
}

func (c *control) serve(l net.Listener) {
	if err := c.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		c.log.Error("rabbitmqctl and the like do not reach the node any more", "error", err)
	}
}

// listen opens the socket, once, in a data directory that this process has for itself. Without
// one the node runs all the same.
func (c *control) listen(dataDir string) {
	if c.listens {
		return
	}
	c.listens = true
	l, err := ctl.Listen(dataDir)
	if err != nil {
		c.log.Warn("rabbitmqctl and the like need --url and a password: there can be no socket in the data directory", "data_dir", dataDir, "error", err)
		return
	}
	go c.serve(l)
}

// takeRemote serves a connection whose other end has proved the cluster's secret.
func (c *control) takeRemote(conn net.Conn) {
	go func() {
		defer conn.Close()
		c.remote.Serve(cluster.Peer{}, conn)
	}()
}

// setBooting says whether the broker is being started.
func (c *control) setBooting(booting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.booting = booting
}

// order has the process do something, and answers when it is done.
func (c *control) order(w http.ResponseWriter, r *http.Request, what string) {
	o := &order{what, r.URL.Query().Get("node"), make(chan error, 1)}
	var err error
	select {
	case c.orders <- o:
		err = <-o.done
	case <-r.Context().Done():
		return
	}
	if err != nil {
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, err.Error())
	}
}

// identify tells which node this is, and whether its broker runs.
func (c *control) identify(w http.ResponseWriter, _ *http.Request) {
	c.mu.Lock()
	runs, booting := c.api != nil, c.booting && c.api == nil
	c.mu.Unlock()
	_ = json.NewEncoder(w).Encode(ctl.Identity{Node: c.name, Running: runs, Booting: booting, PID: os.Getpid(), PluginsFile: c.pluginsFile})
}

// manage passes a request on to the management API.
func (c *control) manage(w http.ResponseWriter, r *http.Request) {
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

// open passes requests on to a broker's API from now on.
func (c *control) open(api http.Handler) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.api = api
}

// release passes no more requests on, and waits for those that are with the API until ctx is done.
func (c *control) release(ctx context.Context) {
	c.open(nil)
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

// close takes the socket away, when answers that are on their way have left.
func (c *control) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if c.server.Shutdown(ctx) != nil {
		_ = c.server.Close()
	}
}
