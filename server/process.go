package server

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
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"amqpd/internal/api/controlsocket"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/config"
	"amqpd/internal/config/exitcode"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/logfile"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/plumbing/tick"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/refusal"
	"amqpd/internal/protocol/stream"
	"amqpd/internal/rabbitmq"
	"amqpd/server/internal/alarm"
	"amqpd/server/internal/control"
)

// stopTimeout is how long a clean stop may take before connections are dropped. It is below the ten
// seconds after which container runtimes send SIGKILL.
const stopTimeout = 8 * time.Second

// node is the part of a broker that a process uses.
type node interface {
	// ServeProtocol accepts clients until l is closed, then returns nil. It recognises connections with TLS.
	ServeProtocol(l net.Listener, p protocol.Protocol) error
	// SetStreamAddresses sets where clients of the stream protocol are told to reach the node.
	SetStreamAddresses(plain, tls protocol.Address)
	// Announce adds an address to the node's list of listeners.
	Announce(protocol string, a net.Addr)
	// Withdraw removes an address from that list.
	Withdraw(a net.Addr)
	// IsBlank reports whether the node has no data that a reset would lose. It also works after Stop.
	IsBlank() bool
	// Refusals returns the table in which refused clients are counted.
	Refusals() *refusal.Table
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
	api     apiServer      // the management API
	metrics httpServer     // for Prometheus
	dial    control.Dialer // for the commands that speak AMQP
}

// opener opens the broker of a data directory and creates its HTTP servers.
type opener func(*config.Config, *process) (services, error)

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
	control    *control.Server
	membership *membership // nil for a standalone node
	supervisor supervisor
	announce   func()              // reports readiness, once
	postponed  chan *control.Order // holds an order that interrupted a start and is still to be handled
	departures chan func(error)    // requests to depart; see requestDeparture
	halted     bool                // the broker is stopped but the process is running
	member     string              // the cluster's ID when the broker was stopped, or ""
	isBlank    bool                // the stopped broker is known to have no data that a reset would lose
	others     int                 // the number of other members of that cluster
	ready      string              // the listeners' addresses, for the ready line
	log        *slog.Logger
	logs       logs
	certs      *certificates   // nil without TLS listeners
	watched    []*watchedFiles // the files of certs and membership
	limits     hostLimits
	settings   *config.Running
	streams    *stream.Server
	services
	watcher       *alarm.Watcher
	memoryLimit   atomic.Uint64 // the last result of memoryBudget
	profiler      *profiler     // nil if disabled
	listeners     openListeners
	reloading     sync.Mutex     // held during a reload
	reloadPending bool           // SIGHUP arrived before the broker was running
	serving       sync.WaitGroup // one Serve call per listener
	broken        chan error     // an error that Serve returned before the stop
}

// run runs a prepared node from start to stop.
func (p *process) run(c *config.Config) error {
	defer p.closeLog()
	defer p.control.Close()
	defer p.membership.endStandby()
	defer p.end()
	go p.watchCertificates(p.ending)
	go steady.Follow(p.ending)
	var owner Process // a guest has no signals and no ready line
	if p.owner != nil {
		owner = *p.owner
	}
	out := logfile.New(cmp.Or(owner.Stdout, io.Discard))
	out.Start(nil, nil)
	defer out.Close()
	p.announce = sync.OnceFunc(func() {
		p.logs.flush() // earlier log lines must be visible before the ready line
		fmt.Fprintf(out, "amqpd ready %s node=%s in %v\n", p.ready, c.NodeName, time.Since(p.begin).Round(time.Millisecond))
		p.supervisor.notify("READY=1")
		close(p.announced)
	})
	switch err := p.start(c, owner.Signals); {
	case errors.Is(err, ErrStopped):
		return nil
	case err != nil && !errors.Is(err, errInterrupted):
		return err
	}
	return p.untilStopped(owner.Signals)
}

// prepare does the startup steps that can fail without touching the data directory.
func prepare(c *config.Config, o Options) (*process, error) {
	p := &process{broken: make(chan error, 1), streams: &stream.Server{FrameMax: c.Stream.FrameMax, Heartbeat: c.Stream.Heartbeat}}
	anonymous := c.AMQP10()
	p.streams.AnonymousUser, p.streams.AnonymousPassword = anonymous.User, anonymous.Password
	p.owner, p.fs, p.opener, p.version = o.Process, o.fs, o.open, broker.Version
	p.begin, p.announced, p.breaker = time.Now(), make(chan struct{}), newBreaker()
	p.ending, p.end = context.WithCancel(p.breaker.tripped)
	p.watched = p.certificateFiles(c)
	var err error
	if p.certs, err = loadCertificates(c); err != nil {
		return nil, exitcode.AsUsage(err)
	}
	l, err := openLogs(c, cmp.Or(o.Log, io.Discard))
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.ENXIO): // a full disk, or a pipe without a reader yet
		return nil, err
	case err != nil:
		return nil, exitcode.AsUsage(err)
	}
	p.logs, p.log, p.settings = l, l.log, config.NewRunning(c, l.log, p.apply)
	identity := nodeclient.Identity{
		Node: c.NodeName, RabbitMQVersion: rabbitmq.VersionOf(c.Generation),
		PluginsFile: c.PluginsFile, PinnedPlugins: strings.Join(c.PinnedPlugins, " "),
	}
	if p.owner != nil {
		p.version, p.supervisor.socket, identity.PID = cmp.Or(p.owner.Version, p.version), os.Getenv("NOTIFY_SOCKET"), os.Getpid()
		p.logs.crashes = c.LogFile != ""
	}
	if p.logs.crashes {
		p.logs.logCrashes()
	}
	rabbitconf.LogUnused(p.log, c.Unused)
	c.LogKeptDefaults(p.log)
	p.supervisor.log, p.postponed = p.log, make(chan *control.Order, 1)
	p.departures = make(chan func(error))
	if p.membership, err = newMembership(c, func(conn net.Conn) { p.control.TakeRemote(conn) }, p.log); err != nil {
		p.closeLog()
		return nil, exitcode.AsUsage(err)
	}
	p.control = control.Start(identity, p.membership.waitsFor, p.settings, p.log)
	p.breaker.connect(commandSockets, p.control.Abort)
	return p, nil
}

// start opens the broker and starts accepting clients.
func (p *process) start(c *config.Config, signals <-chan os.Signal) error {
	begin := time.Now()
	budget := p.memoryBudget(c)
	defer p.control.SetBooting(false)
	defer p.supervisor.status("")
	follows := p.mayFollowCluster(c)
	opened, err := p.open(c, signals)
	if errors.Is(err, errInterrupted) {
		p.halted = true
	}
	if err != nil {
		return err
	}
	p.services, p.halted = opened, false
	p.control.Listen(c.DataDir)
	p.breaker.connect(httpSockets, p.api.Abort)
	limits := broker.Limits{Memory: budget, DiskFree: c.DiskFreeLimit}
	p.node.SetLimits(limits)
	p.watcher = alarm.Watch(c.DataDir, limits, p.node.SetAlarm, p.log)
	if err := p.breaker.cause(); err != nil {
		return errors.Join(err, p.stop())
	}
	if p.ready, err = p.listen(c); err != nil {
		return errors.Join(err, p.stop())
	}
	p.control.Open(p.api, p.dial)
	if follows {
		p.followClusterCertificateName(c)
	}
	p.log.Info("ready", "version", p.version, "console", p.consoleURL(c), "node", c.NodeName, "data_dir", c.DataDir, "memory_limit", budget,
		"took", time.Since(begin).Round(time.Millisecond), "status", "Server startup complete") // RabbitMQ's text, which test suites wait for
	p.announce()
	if p.reloadPending {
		p.reloadPending = false
		p.reload(p.readAgain)
	}
	return nil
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
			if o.What == controlsocket.Stop {
				p.log.Info("stopping as requested by a command")
				err := p.stopUnless(signals)
				o.Reply(err) // scripts start the next process after this reply
				return err
			}
			err := p.handleOrder(o, signals)
			if errors.Is(err, ErrStopped) {
				o.Reply(err)
				return nil
			}
			if p.halted {
				p.membership.standBy()
			}
			o.Reply(err)
		case report := <-p.departures:
			return p.depart(report)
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
		case <-tick.Next(memorySizeInterval):
			p.followMemorySize()
		case <-p.ending.Done():
			return p.stopUnless(signals)
		case err := <-p.broken:
			p.log.Error("stopping: a listener failed", "error", err)
			return exitcode.AsFailure(errors.Join(err, p.stop()))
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
				return exitcode.AsFailure(err)
			}
			p.log.Info("stopped")
			return nil
		case s := <-signals:
			if s != syscall.SIGHUP {
				return exitcode.AsFailure(fmt.Errorf("stopped immediately by a second signal (%v)", s))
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
	p.watcher.Stop()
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
	p.control.Release(ctx)
	p.metrics.Stop(ctx)
}

// closeLog closes the log files, if any. There is nowhere left to report an error.
func (p *process) closeLog() { _ = p.logs.close() }
