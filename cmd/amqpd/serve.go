package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/ctl"
	"amqpd/disk"
	"amqpd/internal/budget"
	"amqpd/memory"
	"amqpd/protocol"
	"amqpd/protocol/stream"
	"amqpd/rabbitmq"
)

// stopTimeout is how long a clean stop may take before connections are dropped. It is below the ten
// seconds after which container runtimes send SIGKILL.
const stopTimeout = 8 * time.Second

// node is the part of a broker that a process uses.
type node interface {
	// Serve accepts clients until l is closed, then returns nil. It recognises connections with TLS.
	Serve(l net.Listener) error
	// ServeProtocol is like Serve for another protocol than AMQP.
	ServeProtocol(l net.Listener, p protocol.Protocol) error
	// SetStreamAddresses sets where clients of the stream protocol are told to reach the node.
	SetStreamAddresses(plain, tls protocol.Address)
	// Announce adds an address to the node's list of listeners.
	Announce(protocol string, a net.Addr)
	// Withdraw removes an address from that list.
	Withdraw(a net.Addr)
	// Stop notifies the clients, waits for them until ctx is done, and closes the store. No confirmed
	// message is lost, even if it returns an error.
	Stop(ctx context.Context) error
	// SetAlarm turns an alarm on or off; publishers are blocked while one is on.
	SetAlarm(a broker.Alarm, on bool)
	// SetLimits reports the alarm thresholds to the broker.
	SetLimits(l broker.Limits)
	// Tune changes options at runtime.
	Tune(o broker.Options)
	// Definitions returns the current users, queues, parameters and so on.
	Definitions() *meta.View
	// Membership returns the cluster's ID, or "", and the number of other members.
	Membership() (cluster string, others int)
	// Yield lets the other members make decisions without this node, which is about to stop.
	Yield(ctx context.Context) error
}

// httpServer is the part of the management API and the metrics server that a process uses.
type httpServer interface {
	// Serve handles requests on l until Stop is called, then returns nil.
	Serve(l net.Listener) error
	// Stop waits for requests in progress until ctx is done.
	Stop(ctx context.Context)
}

// apiServer is an httpServer that commands can also reach.
type apiServer interface {
	httpServer
	http.Handler
	// Depart asks the other cluster members to remove the stopped node.
	Depart(ctx context.Context) error
	// Abort closes all connections.
	Abort()
}

// services is a broker with its HTTP servers.
type services struct {
	node    node
	api     apiServer  // the management API
	metrics httpServer // for Prometheus
}

// opener opens the broker of a data directory and creates its HTTP servers.
type opener func(*config, *process) (services, error)

// process is a started node and everything around it that must be shut down.
type process struct {
	owner     *Process // nil for a guest
	version   string
	fs        disk.FS // nil means the system's
	begin     time.Time
	announced chan struct{} // closed when the node is first ready
	breaker   *breaker
	ending    context.Context // done after Server.Stop, or when the breaker has tripped
	end       context.CancelFunc

	opener     opener
	control    *control
	membership *membership // nil for a standalone node
	supervisor supervisor
	announce   func()      // reports readiness, once
	postponed  chan *order // holds an order that interrupted a start and is still to be handled
	halted     bool        // the broker is stopped but the process is running
	member     string      // the cluster's ID when the broker was stopped, or ""
	others     int         // the number of other members of that cluster
	ready      string      // the listeners' addresses, for the ready line
	log        *slog.Logger
	logs       logs
	certs      *certificates   // nil without TLS listeners
	watched    []*watchedFiles // the files of certs and membership
	settings   *running
	streams    *stream.Server
	services
	watcher       *watcher
	profiler      *profiler // nil if disabled
	listeners     openListeners
	reloading     sync.Mutex     // held during a reload
	reloadPending bool           // SIGHUP arrived before the broker was running
	serving       sync.WaitGroup // one Serve call per listener
	broken        chan error     // an error that Serve returned before the stop
}

// run runs a prepared node from start to stop.
func (p *process) run(c *config) error {
	defer p.closeLog()
	defer p.control.close()
	defer p.membership.endStandby()
	defer p.end()
	go p.watchCertificates(p.ending)
	var owner Process // a guest has no signals and no ready line
	if p.owner != nil {
		owner = *p.owner
	}
	out := newLineWriter(cmp.Or(owner.Stdout, io.Discard))
	out.start(nil, nil)
	defer out.close()
	p.announce = sync.OnceFunc(func() {
		p.logs.flush() // earlier log lines must be visible before the ready line
		fmt.Fprintf(out, "amqpd ready %s node=%s in %v\n", p.ready, c.nodeName, time.Since(p.begin).Round(time.Millisecond))
		p.supervisor.notify("READY=1")
		close(p.announced)
	})
	switch err := p.start(c, owner.Signals); {
	case errors.Is(err, errSignalled):
		return nil
	case err != nil && !errors.Is(err, errInterrupted):
		return err
	}
	return p.untilStopped(owner.Signals)
}

// prepare does the startup steps that can fail without touching the data directory.
func prepare(c *config, o Options) (*process, error) {
	p := &process{broken: make(chan error, 1), streams: &stream.Server{FrameMax: c.stream.frameMax, Heartbeat: c.stream.heartbeat}}
	p.owner, p.fs, p.opener, p.version = o.Process, o.fs, o.open, broker.Version
	p.begin, p.announced, p.breaker = time.Now(), make(chan struct{}), newBreaker()
	p.ending, p.end = context.WithCancel(p.breaker.tripped)
	p.watched = p.certificateFiles(c)
	var err error
	if p.certs, err = loadCertificates(c); err != nil {
		return nil, asUsage(err)
	}
	l, err := openLogs(c, cmp.Or(o.Log, io.Discard))
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.ENXIO): // a full disk, or a pipe without a reader yet
		return nil, err
	case err != nil:
		return nil, asUsage(err)
	}
	p.logs, p.log, p.settings = l, l.log, newRunning(c, l.log, p.apply)
	identity := ctl.Identity{Node: c.nodeName, PluginsFile: c.pluginsFile, RabbitMQVersion: rabbitmq.VersionOf(c.generation)}
	if p.owner != nil {
		p.version, p.supervisor.socket, identity.PID = cmp.Or(p.owner.Version, p.version), os.Getenv("NOTIFY_SOCKET"), os.Getpid()
		p.logs.crashes = c.logFile != ""
	}
	if p.logs.crashes {
		p.logs.logCrashes()
	}
	logUnused(p.log, c.unused)
	p.supervisor.log, p.postponed = p.log, make(chan *order, 1)
	if p.membership, err = newMembership(c, func(conn net.Conn) { p.control.takeRemote(conn) }, p.log); err != nil {
		p.closeLog()
		return nil, asUsage(err)
	}
	p.control = startControl(identity, p.settings, p.log)
	p.breaker.connect(commandSockets, p.control.abort)
	return p, nil
}

// start opens the broker and starts accepting clients.
func (p *process) start(c *config, signals <-chan os.Signal) error {
	begin := time.Now()
	budget := p.memoryBudget(c)
	defer p.control.setBooting(false)
	defer p.supervisor.status("")
	opened, err := p.open(c, signals)
	if errors.Is(err, errInterrupted) {
		p.halted = true
	}
	if err != nil {
		return err
	}
	p.services, p.halted = opened, false
	p.control.listen(c.dataDir)
	p.breaker.connect(httpSockets, p.api.Abort)
	limits := broker.Limits{Memory: budget, DiskFree: c.diskFreeLimit}
	p.node.SetLimits(limits)
	p.watcher = watchAlarms(c.dataDir, limits, p.node.SetAlarm, p.log)
	if err := p.breaker.cause(); err != nil {
		return errors.Join(err, p.stop())
	}
	if p.ready, err = p.listen(c); err != nil {
		return errors.Join(err, p.stop())
	}
	p.control.open(p.api)
	p.log.Info("ready", "version", p.version, "console", p.consoleURL(c), "node", c.nodeName, "data_dir", c.dataDir, "memory_limit", budget,
		"took", time.Since(begin).Round(time.Millisecond), "status", "Server startup complete") // RabbitMQ's text, which test suites wait for
	p.announce()
	if p.reloadPending {
		p.reloadPending = false
		p.reload(p.readAgain)
	}
	return nil
}

// An empty node needs about emptyNodeMemory. A smaller memory-limit is a way to test how clients cope
// with an alarm, so it only gets a warning. One below leastMemoryLimit is a size that lacks its unit.
const (
	emptyNodeMemory  = 32 << 20
	leastMemoryLimit = 1e6
)

// checkMemoryLimit rejects a limit with which no node should start. A running node accepts any, because
// scripts block publishers that way.
func (c *config) checkMemoryLimit() error {
	if n := c.memoryLimit.bytes; n > 0 && n < leastMemoryLimit {
		return fmt.Errorf("%s: %d bytes would block all publishers, as an empty node needs %d MiB; give a unit, as in 512MiB",
			c.sources["memory-limit"], n, emptyNodeMemory>>20)
	}
	return nil
}

// memoryBytes returns memory-limit in bytes, or 0 if it is a fraction of an unknown total.
func (c *config) memoryBytes() uint64 { return c.memoryLimit.of(cmp.Or(c.memoryTotal, memory.Total())) }

// memoryBudget returns the memory limit in bytes, or 0 for none. A node that owns its process also
// sizes the buffers and configures the garbage collector for it.
func (p *process) memoryBudget(c *config) uint64 {
	limit := c.memoryBytes()
	if limit == 0 {
		p.log.Warn("no memory alarm: cannot determine the system's memory size; set memory-limit to a size")
	} else if limit < emptyNodeMemory {
		p.log.Warn("memory-limit is below what an empty node needs, so publishers will be blocked", "limit", limit, "needed", emptyNodeMemory)
	}
	if p.owner != nil {
		budget.SetLimit(limit)
		boundHeap(limit, os.Getenv("GOMEMLIMIT"))
	}
	return limit
}

// untilStopped handles signals and orders until one of them, Server.Stop or a failure stops the node.
func (p *process) untilStopped(signals <-chan os.Signal) error {
	for {
		orders := p.control.Orders()
		if len(p.postponed) > 0 {
			orders = p.postponed
		}
		select {
		case o := <-orders:
			if o.what == ctl.Stop {
				p.log.Info("stopping as requested by a command")
				err := p.stopUnless(signals)
				o.reply(err) // scripts start the next process after this reply
				return err
			}
			err := p.handleOrder(o, signals)
			if errors.Is(err, errSignalled) {
				o.reply(err)
				return nil
			}
			if p.halted {
				p.membership.standBy()
			}
			o.reply(err)
		case s := <-signals:
			switch {
			case s == syscall.SIGHUP && p.halted:
				p.reload(p.readCredentials)
				continue
			case s == syscall.SIGHUP:
				p.reload(p.readAgain)
				continue
			}
			p.log.Info("stopping; a second signal stops immediately", "signal", s.String())
			return p.stopUnless(signals)
		case <-p.ending.Done():
			return p.stopUnless(signals)
		case err := <-p.broken:
			p.log.Error("stopping: a listener failed", "error", err)
			return asFailure(errors.Join(err, p.stop()))
		}
	}
}

// stopUnless stops cleanly, unless a second signal forces an immediate exit.
func (p *process) stopUnless(signals <-chan os.Signal) error {
	stopped := make(chan error, 1)
	go func() { stopped <- p.stop() }()
	for {
		select {
		case err := <-stopped:
			if err != nil {
				return asFailure(err)
			}
			p.log.Info("stopped")
			return nil
		case s := <-signals:
			if s != syscall.SIGHUP {
				return asFailure(fmt.Errorf("stopped immediately by a second signal (%v)", s))
			}
		}
	}
}

// stop shuts down in the reverse order of the start: it stops accepting clients, notifies the
// connected ones, and closes the data directory.
func (p *process) stop() error {
	if p.halted {
		return nil
	}
	p.halted = true
	ctx, cancel := context.WithTimeout(p.breaker.tripped, stopTimeout)
	defer cancel()
	p.listeners.close()
	p.watcher.stop()
	p.stopHTTP(ctx)
	err := p.node.Stop(ctx)
	p.serving.Wait()
	if p.profiler != nil {
		p.profiler.stop(ctx)
		p.profiler = nil
	}
	if err != nil {
		return fmt.Errorf("the stop was not clean: %w", err)
	}
	return nil
}

// stopHTTP stops the HTTP servers, leaving most of stopTimeout for AMQP clients.
func (p *process) stopHTTP(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout/4)
	defer cancel()
	p.api.Stop(ctx)
	p.control.release(ctx)
	p.metrics.Stop(ctx)
}

// reloadTimeout is how long a reload may delay the handling of other signals.
const reloadTimeout = time.Second

// reload handles SIGHUP. A file that cannot be reread stays in use unchanged. If the disk hangs, the
// reload continues in the background.
func (p *process) reload(read func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.reloading.Lock()
		defer p.reloading.Unlock()
		read()
	}()
	select {
	case <-done:
	case <-time.After(reloadTimeout):
	}
}

// readAgain reloads everything that can change at runtime. The caller holds reloading.
func (p *process) readAgain() {
	p.logs.reopen()
	if err := cmp.Or(p.settings.reload(), p.membership.reload(p.settings.inEffect())); err != nil {
		p.log.Error("reload failed in part", "error", err)
		return
	}
	p.log.Info("reloaded on SIGHUP")
}

// readCredentials is the part of readAgain that needs no broker: a node may be waiting because its
// secret is wrong. The caller holds reloading.
func (p *process) readCredentials() {
	p.logs.reopen()
	if err := p.membership.reload(p.settings.inEffect()); err != nil {
		p.log.Error("could not reload the cluster credentials; keeping the old ones", "error", err)
	}
}

// closeLog closes the log files, if any. There is nowhere left to report an error.
func (p *process) closeLog() { _ = p.logs.close() }
