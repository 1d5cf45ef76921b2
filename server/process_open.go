package server

import (
	"errors"
	"os"
	"syscall"
	"time"

	"amqpd/internal/api/controlsocket"
	"amqpd/internal/config"
	"amqpd/server/internal/control"
)

// ErrStopped means that a signal or a command has stopped the node before it was ready.
var ErrStopped = errors.New("told to stop before the node was ready")

// statusEvery is how often a node that waits for its cluster updates systemd's status line.
const statusEvery = time.Second

// open opens the data directory and waits for the cluster, if any. A stop signal takes effect
// immediately, because the next start can redo anything that opening does. Commands are served from
// the moment the broker owns the directory and waits for the cluster, which can take forever.
func (p *process) open(c *config.Config, signals <-chan os.Signal) (services, error) {
	type result struct {
		services services
		err      error
	}
	opened := make(chan result, 1)
	go func() {
		s, err := p.opener(c, p)
		opened <- result{s, err}
	}()
	p.control.SetBooting(true)
	status := time.NewTicker(statusEvery)
	defer status.Stop()
	var page waitingPage
	defer page.close()
	var waiting *joining
	var orders <-chan *control.Order
	for {
		select {
		case r := <-opened:
			select {
			case <-p.membership.started(): // the wait ended before it was noticed
			default:
			}
			return r.services, r.err
		case waiting = <-p.membership.started():
			p.control.Listen(c.DataDir)
			orders = p.control.Orders()
		case <-status.C:
			if waiting != nil {
				p.supervisor.status("This node " + waiting.Waits())
				page.openIfDue(p, c, waiting)
			}
		case o := <-orders:
			if p.handleOrderWhileWaiting(o, waiting) {
				orders = nil
			}
		case s := <-signals:
			if s != syscall.SIGHUP {
				p.log.Info(ErrStopped.Error(), "signal", s.String())
				return services{}, ErrStopped
			}
			p.reload(p.readCredentials)
			p.reloadPending = true
		}
	}
}

// handleOrderWhileWaiting handles an order while the node waits for its cluster. An order that stops
// the broker interrupts the wait and is postponed, because the wait may just have succeeded.
func (p *process) handleOrderWhileWaiting(o *control.Order, waiting *joining) (postponed bool) {
	switch o.What {
	case controlsocket.Stop, controlsocket.StopApp:
		if id := waiting.Status().Cluster; id != "" { // the Raft log may not be applied yet, but a waiting node has peers
			p.member, p.others = id, max(1, len(waiting.Members())-1)
		}
		p.postponed <- o
		waiting.interrupt()
		return true
	case controlsocket.StartApp: // as in RabbitMQ
		o.Reply(nil)
	default:
		o.Reply(errRuns)
	}
	return false
}
