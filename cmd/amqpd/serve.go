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

// node is the part of a broker that serve uses.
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

// httpServer is the part of the management API and the metrics server that serve uses.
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

// serve runs a node from start to stop. The ready line goes to stdout, and logs go to stderr unless
// log-file is set. Writing to either never blocks. Signals arrive on a channel so that tests can send
// them.
func serve(c *config, stdout, stderr io.Writer, signals <-chan os.Signal, open opener) error {
	begin := time.Now()
	p, err := prepare(c, stderr)
	if err != nil {
		return err
	}
	defer p.closeLog()
	defer p.control.close()
	defer p.membership.endStandby()
	watching, endWatch := context.WithCancel(context.Background())
	defer endWatch()
	go p.watchCertificates(watching)
	p.opener = open
	out := newLineWriter(stdout)
	out.start()
	defer out.close()
	p.announce = sync.OnceFunc(func() {
		p.logs.flush() // earlier log lines must be visible before the ready line
		fmt.Fprintf(out, "amqpd ready %s node=%s in %v\n", p.ready, c.nodeName, time.Since(begin).Round(time.Millisecond))
		notifySupervisor("READY=1", p.log)
	})
	switch err := p.start(c, signals); {
	case errors.Is(err, errSignalled):
		return nil
	case err != nil && !errors.Is(err, errInterrupted):
		return err
	}
	return p.untilStopped(signals)
}

// prepare does the startup steps that can fail without touching the data directory.
func prepare(c *config, stderr io.Writer) (*process, error) {
	p := &process{broken: make(chan error, 1), streams: &stream.Server{FrameMax: c.stream.frameMax, Heartbeat: c.stream.heartbeat}}
	p.settings = newRunning(c, nil, p.apply)
	p.watched = p.certificateFiles(c)
	var err error
	if p.certs, err = loadCertificates(c); err != nil {
		return nil, usageError{err}
	}
	l, err := openLogs(c, stderr)
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.ENXIO): // a full disk, or a pipe without a reader yet
		return nil, err
	case err != nil:
		return nil, usageError{err}
	}
	p.logs, p.log, p.settings.log = l, l.log, l.log
	logUnused(p.log, c.unused)
	p.supervisor.log, p.postponed = p.log, make(chan *order, 1)
	if p.membership, err = newMembership(c, func(conn net.Conn) { p.control.takeRemote(conn) }, p.log); err != nil {
		p.closeLog()
		return nil, usageError{err}
	}
	c.cluster.membership = p.membership
	p.control = startControl(ctl.Identity{
		Node: c.nodeName, PID: os.Getpid(), PluginsFile: c.pluginsFile, RabbitMQVersion: rabbitmq.VersionOf(c.generation),
	}, p.settings, p.log)
	return p, nil
}

// start opens the broker and starts accepting clients.
func (p *process) start(c *config, signals <-chan os.Signal) error {
	begin := time.Now()
	budget := memoryBudget(c, p.log)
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
	p.node.SetLimits(broker.Limits{Memory: budget, DiskFree: c.diskFreeLimit})
	p.watcher = startWatcher(p.log, p.gauges(c, budget)...)
	if p.ready, err = p.listen(c); err != nil {
		return errors.Join(err, p.stop())
	}
	p.control.open(p.api)
	p.log.Info("ready", "version", version, "console", p.consoleURL(c), "node", c.nodeName, "data_dir", c.dataDir, "memory_limit", budget,
		"took", time.Since(begin).Round(time.Millisecond), "status", "Server startup complete") // RabbitMQ's text, which test suites wait for
	p.announce()
	releaseParent()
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

// totalMemory returns the bytes that relative limits refer to.
func (c *config) totalMemory() uint64 { return cmp.Or(c.memoryTotal, memory.Total()) }

// memoryBudget returns the memory limit in bytes, or 0 for none, and configures the garbage collector
// for it.
func memoryBudget(c *config, log *slog.Logger) uint64 {
	limit := c.memoryLimit.of(c.totalMemory())
	if limit == 0 {
		log.Warn("no memory alarm: cannot determine the system's memory size; set memory-limit to a size")
	} else if limit < emptyNodeMemory {
		log.Warn("memory-limit is below what an empty node needs, so publishers will be blocked", "limit", limit, "needed", emptyNodeMemory)
	}
	budget.SetLimit(limit)
	boundHeap(limit, os.Getenv("GOMEMLIMIT"))
	return limit
}

// gauges returns the gauges behind the node's alarms. budget is the memory limit in bytes.
func (p *process) gauges(c *config, budget uint64) []*gauge {
	free := func(uint64) (uint64, error) { return disk.SystemFS{}.Free(c.dataDir) }
	return []*gauge{
		memoryGauge(budget, releasing(memory.Resident, releaseMemory),
			func(on bool) { p.node.SetAlarm(broker.AlarmMemory, on) }),
		diskGauge(c.diskFreeLimit, free,
			func(on bool) { p.node.SetAlarm(broker.AlarmDisk, on) }),
	}
}

// untilStopped handles signals and orders until one of them, or a listener failure, stops the node.
func (p *process) untilStopped(signals <-chan os.Signal) error {
	for {
		orders := p.control.orders
		if len(p.postponed) > 0 {
			orders = p.postponed
		}
		select {
		case o := <-orders:
			if o.what == ctl.Stop {
				p.log.Info("stopping as requested by a command")
				err := p.stopUnless(signals)
				o.done <- err // scripts start the next process after this reply
				return err
			}
			err := p.handleOrder(o, signals)
			if errors.Is(err, errSignalled) {
				o.done <- err
				return nil
			}
			if p.halted {
				p.membership.standBy()
			}
			o.done <- err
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
		case err := <-p.broken:
			p.log.Error("stopping: a listener failed", "error", err)
			return failure{errors.Join(err, p.stop())}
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
				return failure{err}
			}
			p.log.Info("stopped")
			return nil
		case s := <-signals:
			if s != syscall.SIGHUP {
				return failure{fmt.Errorf("stopped immediately by a second signal (%v)", s)}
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
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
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
