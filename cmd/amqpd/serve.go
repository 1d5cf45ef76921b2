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
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"amqpd/broker"
	"amqpd/ctl"
	"amqpd/disk"
	"amqpd/memory"
)

// stopTimeout is what a clean stop may take before connections are dropped. It
// is below the ten seconds after which container runtimes kill.
const stopTimeout = 8 * time.Second

// node is what serve needs of a broker.
type node interface {
	// Serve accepts clients until l is closed, then returns nil. It knows a
	// *tls.Conn when it accepts one.
	Serve(l net.Listener) error
	// Announce shows an address among those that the node listens on.
	Announce(protocol string, a net.Addr)
	// Withdraw takes that back.
	Withdraw(a net.Addr)
	// Stop tells the clients, waits for them until ctx is done, and closes the
	// store. Nothing confirmed is lost, whatever it returns.
	Stop(ctx context.Context) error
	// SetAlarm turns an alarm on or off; publishers are blocked while one is on.
	SetAlarm(a broker.Alarm, on bool)
	// SetLimits tells what the alarms are set to.
	SetLimits(l broker.Limits)
	// Tune changes options while clients are served.
	Tune(o broker.Options)
	// Membership tells which cluster it is in, "" none, and how many others are.
	Membership() (cluster string, others int)
	// Yield has these decide without the node, which is about to stop.
	Yield(ctx context.Context) error
}

// site is what serve needs of what answers HTTP: the management API, metrics.
type site interface {
	// Serve answers requests on l until Stop, then returns nil.
	Serve(l net.Listener) error
	// Stop waits for requests that are being answered until ctx is done.
	Stop(ctx context.Context)
}

// managed is a site that commands reach, too.
type managed interface {
	site
	http.Handler
	// Depart has the other members of the cluster forget the node, which has stopped.
	Depart(ctx context.Context) error
}

// services are a node and what answers HTTP for it.
type services struct {
	node    node
	api     managed // the management API
	metrics site    // for Prometheus
}

// opener opens the node of a data directory, and its sites.
type opener func(*config, *process) (services, error)

// process is a started node with everything around it that has to be ended.
type process struct {
	opener     opener
	control    *control
	membership *membership // nil: the node runs alone
	supervisor supervisor
	announce   func()      // tells the world, once, that the node is ready
	postponed  chan *order // holds one that has interrupted a start, and is yet to be obeyed
	halted     bool        // the broker is stopped and the process goes on
	member     string      // the cluster that it was in when the broker was stopped, "" none
	others     int         // members of that, without this one
	ready      string      // where it takes clients, for the ready line
	log        *slog.Logger
	logs       logs
	certs      *certificates // nil: no TLS listener
	settings   *running
	services
	watcher   *watcher
	profiler  *profiler // nil: off
	listeners openListeners
	reloading sync.Mutex     // held while files are read again
	asked     bool           // SIGHUP came before there was a node
	serving   sync.WaitGroup // one Serve for each listener
	broken    chan error     // what a Serve returned before the stop
}

// serve runs a node from its settings to the end of its stop. The ready line
// goes to stdout, logs to stderr unless a log-file is set; neither is ever waited
// for. Signals come in on a channel so that a test can send them.
func serve(c *config, stdout, stderr io.Writer, signals <-chan os.Signal, open opener) error {
	begin := time.Now()
	p, err := prepare(c, stderr)
	if err != nil {
		return err
	}
	defer p.closeLog()
	defer p.control.close()
	defer p.membership.endStandby()
	p.opener = open
	out := newLineWriter(stdout)
	out.start()
	defer out.close()
	p.announce = sync.OnceFunc(func() {
		p.logs.flush() // a script that has read the ready line finds what was logged before
		fmt.Fprintf(out, "amqpd ready %s node=%s in %v\n", p.ready, c.nodeName, time.Since(begin).Round(time.Millisecond))
		tellSupervisor("READY=1", p.log)
	})
	switch err := p.start(c, signals); {
	case errors.Is(err, errSignalled):
		return nil
	case err != nil && !errors.Is(err, errInterrupted):
		return err
	}
	return p.untilStopped(signals)
}

// prepare does what can be refused without touching the data directory.
func prepare(c *config, stderr io.Writer) (*process, error) {
	certs, err := loadCertificates(c)
	if err != nil {
		return nil, mistake{err}
	}
	l, err := openLogs(c, stderr)
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.ENXIO): // a full disk, a pipe that nobody reads yet
		return nil, err
	case err != nil:
		return nil, mistake{err}
	}
	p := &process{
		log:    l.log,
		logs:   l,
		certs:  certs,
		broken: make(chan error, 1),
	}
	logIdle(p.log, c.idle)
	p.settings = newRunning(c, p.log, p.apply)
	p.supervisor.log, p.postponed = p.log, make(chan *order, 1)
	if p.membership, err = newMembership(c, func(conn net.Conn) { p.control.takeRemote(conn) }, p.log); err != nil {
		p.closeLog()
		return nil, mistake{err}
	}
	c.cluster.membership = p.membership
	p.control = startControl(c.nodeName, c.pluginsFile, p.settings, p.log)
	return p, nil
}

// start opens the broker and has it take clients.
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
	p.log.Info("ready", "node", c.nodeName, "data_dir", c.dataDir, "version", version, "memory_limit", budget, "took", time.Since(begin).Round(time.Millisecond))
	p.log.Info("Server startup complete") // RabbitMQ's words, which test suites wait for
	p.announce()
	if p.asked {
		p.asked = false
		p.reload(p.readAgain)
	}
	return nil
}

// memoryBudget gives the memory limit in bytes, 0 for none, and sets the
// garbage collector to it.
func memoryBudget(c *config, log *slog.Logger) uint64 {
	limit := c.memoryLimit.of(memory.Total())
	if limit == 0 {
		log.Warn("no memory alarm: this system does not tell how much memory it has; set memory-limit to a size")
	}
	boundHeap(limit, os.Getenv("GOMEMLIMIT"))
	return limit
}

// gauges are the alarms this node watches for, budget being the limit on memory in bytes.
func (p *process) gauges(c *config, budget uint64) []*gauge {
	free := func(uint64) (uint64, error) { return disk.SystemFS{}.Free(c.dataDir) }
	return []*gauge{
		memoryGauge(budget, releasing(memory.Resident, debug.FreeOSMemory),
			func(on bool) { p.node.SetAlarm(broker.AlarmMemory, on) }),
		diskGauge(c.diskFreeLimit, free,
			func(on bool) { p.node.SetAlarm(broker.AlarmDisk, on) }),
	}
}

// untilStopped waits for the signal, the order or the failure that ends the node, and
// ends it.
func (p *process) untilStopped(signals <-chan os.Signal) error {
	for {
		orders := p.control.orders
		if len(p.postponed) > 0 {
			orders = p.postponed
		}
		select {
		case o := <-orders:
			if o.what == ctl.Stop {
				p.log.Info("stopping: told to by a command")
				err := p.stopUnless(signals)
				o.done <- err // scripts start the next process then
				return err
			}
			err := p.obey(o, signals)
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
			p.log.Info("stopping; a second signal stops at once", "signal", s.String())
			return p.stopUnless(signals)
		case err := <-p.broken:
			p.log.Error("stopping: a listener failed", "error", err)
			return failure{errors.Join(err, p.stop())}
		}
	}
}

// stopUnless stops cleanly, unless a second signal asks to leave at once.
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
				return failure{fmt.Errorf("stopped at once by a second signal (%v)", s)}
			}
		}
	}
}

// stop ends everything in the reverse order of the start: no new clients, the
// old ones told, the data directory closed.
func (p *process) stop() error {
	if p.halted {
		return nil
	}
	p.halted = true
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	p.listeners.close()
	p.watcher.stop()
	p.stopSites(ctx)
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

// stopSites leaves most of the time that a stop has to AMQP clients.
func (p *process) stopSites(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout/4)
	defer cancel()
	p.api.Stop(ctx)
	p.control.release(ctx)
	p.metrics.Stop(ctx)
}

// reloadPatience is how long a reload may keep other signals waiting.
const reloadPatience = time.Second

// reload does what SIGHUP asks for. A file that cannot be read again stays in
// use as it was. Files on a disk that hangs are waited for without the caller.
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
	case <-time.After(reloadPatience):
	}
}

// readAgain reads again what can change while the node runs. REQUIRES reloading.
func (p *process) readAgain() {
	p.logs.reopen()
	if err := cmp.Or(p.settings.reload(), p.membership.reload(p.settings.inForce())); err != nil {
		p.log.Error("not everything could be read again", "error", err)
		return
	}
	p.log.Info("reloaded on SIGHUP")
}

// readCredentials is the part of readAgain that needs no broker: a node may be waiting because of a wrong secret.
// REQUIRES reloading.
func (p *process) readCredentials() {
	p.logs.reopen()
	if err := p.membership.reload(p.settings.inForce()); err != nil {
		p.log.Error("the cluster's credentials stay as they were", "error", err)
	}
}

// closeLog closes the log files, if there are any. There is nobody left to tell
// of an error.
func (p *process) closeLog() { _ = p.logs.close() }
