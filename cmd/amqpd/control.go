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

	"amqpd/ctl"
	"amqpd/mgmt"
)

// control is how commands on the node's own machine reach it: HTTP on a Unix socket in
// the data directory. The management API answers there without a password; a few requests
// besides concern the process itself.
type control struct {
	log         *slog.Logger
	name        string       // the node's
	pluginsFile string       // for ctl.Identity
	server      *http.Server // nil: there is no socket
	orders      chan *order  // from requests, for the goroutine that runs the node

	mu    sync.Mutex
	api   http.Handler   // guarded by mu; nil: the broker is stopped
	calls sync.WaitGroup // requests that are with api
}

// order is what a command wants of the process. It gets one answer.
type order struct {
	what string // one of ctl.Orders
	node string // which it is about, if it is about another one
	done chan error
}

// controlPatience is how long the head of a request may take.
const controlPatience = 10 * time.Second

// startControl opens the socket in a data directory that this process has for itself. Without
// one the node runs all the same.
func startControl(name, dataDir, pluginsFile string, log *slog.Logger) *control {
	c := &control{name: name, pluginsFile: pluginsFile, log: log, orders: make(chan *order)}
	l, err := ctl.Listen(dataDir)
	if err != nil {
		log.Warn("rabbitmqctl and the like need --url and a password: there can be no socket in the data directory", "data_dir", dataDir, "error", err)
		return c
	}
	mux := http.NewServeMux()
	for _, what := range ctl.Orders {
		mux.HandleFunc("POST "+ctl.OrderPath+what, func(w http.ResponseWriter, r *http.Request) { c.order(w, r, what) })
	}
	mux.HandleFunc("GET "+ctl.IdentityPath+"{$}", c.identify)
	mux.HandleFunc("/", c.manage)
	c.server = &http.Server{
		Handler: mux, ReadHeaderTimeout: controlPatience, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			p := conn.(*ctl.Conn).Peer
			return mgmt.ForOperator(ctx, p.User, p.String())
		},
	}
	go func() {
		if err := c.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("rabbitmqctl and the like do not reach the node any more", "error", err)
		}
	}()
	return c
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
	runs := c.api != nil
	c.mu.Unlock()
	_ = json.NewEncoder(w).Encode(ctl.Identity{Node: c.name, Running: runs, PID: os.Getpid(), PluginsFile: c.pluginsFile})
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
	if c == nil || c.server == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if c.server.Shutdown(ctx) != nil {
		_ = c.server.Close()
	}
}
