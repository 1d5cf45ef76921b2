package main

import (
	"errors"
	"os"
	"syscall"
	"time"

	"amqpd/ctl"
)

// errSignalled ends a start that a signal does not want to wait for.
var errSignalled = errors.New("told to stop before the node was ready")

// statusEvery is how often a node that waits for its cluster looks whether systemd's status line is still right.
const statusEvery = time.Second

// open opens the data directory, and waits for the cluster if there is one. A signal that asks to stop meanwhile
// is obeyed at once: opening changes nothing that the next start could not do again. Commands are answered from
// when the broker has the directory and waits for the cluster, which can take for ever.
func (p *process) open(c *config, signals <-chan os.Signal) (services, error) {
	type result struct {
		services services
		err      error
	}
	opened := make(chan result, 1)
	go func() {
		s, err := p.opener(c, p)
		opened <- result{s, err}
	}()
	p.control.setBooting(true)
	status := time.NewTicker(statusEvery)
	defer status.Stop()
	var waiting *joining
	var orders <-chan *order
	for {
		select {
		case r := <-opened:
			select {
			case <-p.membership.started(): // the wait was over before it was noticed
			default:
			}
			return r.services, r.err
		case waiting = <-p.membership.started():
			p.control.listen(c.dataDir)
			orders = p.control.orders
		case <-status.C:
			if waiting != nil {
				p.supervisor.status("This node " + waiting.Waits())
			}
		case o := <-orders:
			if p.obeyWaiting(o, waiting) {
				orders = nil
			}
		case s := <-signals:
			if s != syscall.SIGHUP {
				p.log.Info(errSignalled.Error(), "signal", s.String())
				return services{}, errSignalled
			}
			p.reload(p.readCredentials)
			p.asked = true
		}
	}
}

// obeyWaiting answers an order while the node waits for its cluster. One that stops the broker ends the wait and is
// postponed, because the wait may have succeeded at this moment.
func (p *process) obeyWaiting(o *order, waiting *joining) (postponed bool) {
	switch o.what {
	case ctl.Stop, ctl.StopApp:
		if id := waiting.Status().Cluster; id != "" { // its log may not be applied yet; who has to wait is not alone
			p.member, p.others = id, max(1, len(waiting.Members())-1)
		}
		p.postponed <- o
		waiting.interrupt()
		return true
	case ctl.StartApp: // as in RabbitMQ
		o.done <- nil
	default:
		o.done <- errRuns
	}
	return false
}
