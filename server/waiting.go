package server

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"amqpd/internal/config"
	"amqpd/mgmt"
)

// waitingPageAfter is how long a starting node finds no majority before it explains that on the console's port. Nodes that
// start together thus open no port before they are ready.
const waitingPageAfter = 3 * time.Second

// waitingPageTimeout limits each request for that page.
const waitingPageTimeout = 10 * time.Second

// waitingPage serves mgmt.WaitingHandler on the ports of the management API. The zero value is closed.
type waitingPage struct {
	since   time.Time // when the node was first seen without a majority
	server  *http.Server
	serving sync.WaitGroup
}

// openIfDue opens the page once the node has been without a majority for waitingPageAfter.
func (w *waitingPage) openIfDue(p *process, c *config.Config, node *joining) {
	if w.server != nil || !c.Management || node.Outage() == nil {
		return
	}
	if w.since.IsZero() {
		w.since = time.Now()
	}
	if time.Since(w.since) < waitingPageAfter {
		return
	}
	summary := func() string {
		if o := node.Outage(); o != nil {
			return o.Summary
		}
		return "The node is catching up with the other nodes"
	}
	w.server = &http.Server{
		Handler: mgmt.WaitingHandler(summary), ReadTimeout: waitingPageTimeout, WriteTimeout: waitingPageTimeout,
		ErrorLog: slog.NewLogLogger(p.log.Handler(), slog.LevelDebug),
	}
	w.server.SetKeepAlivesEnabled(false)
	for i, address := range slices.Concat(c.HTTPListen, c.HTTPSListen) {
		l, err := net.Listen("tcp", address)
		if err != nil { // the start reports that, if it still holds when the wait is over
			continue
		}
		if c.HTTPTLS || i >= len(c.HTTPListen) {
			l = tls.NewListener(l, p.certs.webConfig())
		}
		w.serving.Go(func() { _ = w.server.Serve(l) })
	}
}

// close releases the ports for the management API.
func (w *waitingPage) close() {
	if w.server != nil {
		_ = w.server.Close()
		w.serving.Wait()
	}
}

// waitsFor says what the node is waiting for and what to do, or returns "" if it has a majority or is standalone.
func (m *membership) waitsFor(booting bool) string {
	if m == nil {
		return ""
	}
	m.mu.Lock()
	node := m.latest
	m.mu.Unlock()
	if node == nil {
		return ""
	}
	if o := node.Outage(); o != nil {
		return o.String()
	}
	if booting && !node.Leased() {
		return "This node " + node.Waits() + ". If this lasts, start the other nodes, and check the network and this node’s log."
	}
	return ""
}
