package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"amqpd/internal/api/controlsocket"
	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/config"
	"amqpd/internal/config/exitcode"
	"amqpd/internal/config/rabbitconf"
	"amqpd/server/internal/control"
)

// errRuns rejects an order that would remove the data of a running broker.
var errRuns = errors.New("the broker is running; stop it first with rabbitmqctl stop_app")

// How long orders wait for other cluster members.
const (
	yieldTimeout  = 5 * time.Second  // for another node to take over the vote and leadership
	departTimeout = 20 * time.Second // for the others to remove this node
	startTimeout  = 20 * time.Second // for the others to admit this node
)

// handleOrder carries out an order about the broker. Between stop_app and start_app the process runs
// without a broker.
func (p *process) handleOrder(o *control.Order, signals <-chan os.Signal) error {
	c, what := p.settings.InEffect(), o.What
	switch {
	case what == controlsocket.JoinCluster:
		return p.join(c, o)
	case what == controlsocket.StopApp && !p.halted:
		p.log.Info("stopping the broker as requested by a command")
		p.member, p.others = p.node.Membership()
		p.yield()
		err := p.stop()
		p.isBlank = err == nil && p.node.IsBlank()
		return err
	case what == controlsocket.StartApp && p.halted:
		return p.startAgain(c, signals)
	case what == controlsocket.Reset, what == controlsocket.ForceReset:
		return p.reset(c, o)
	}
	return nil // already in the requested state
}

// yield lets the other members make decisions without this node, which may stay down for a long time.
func (p *process) yield() {
	ctx, cancel := context.WithTimeout(p.ending, yieldTimeout)
	defer cancel()
	if err := p.node.Yield(ctx); err != nil {
		p.log.Warn("the other nodes may be unable to change definitions until this node is back", "error", err)
	}
}

// startAgain starts the broker after stop_app. If that fails, the process keeps running without a
// broker.
func (p *process) startAgain(c *config.Config, signals <-chan os.Signal) error {
	err := p.start(c, signals)
	p.isBlank = p.isBlank && err != nil
	if errors.Is(err, cluster.ErrLate) {
		others, _, _ := joinTargets(&c.Cluster, c.DataDir) // the failed start has just read the same file
		return fmt.Errorf("%w\nStart the other members (this node looks at %s) and run start_app again. "+
			"After force_reset they may still count this node's old identity as a member: run 'rabbitmqctl forget_cluster_node "+
			"%s' on one of them, which needs a majority of the voting members. If most of those are permanently lost, force_boot "+
			"lets this node continue without them", err, strings.Join(others, ","), c.NodeName)
	}
	return err
}

// reset moves all data of the stopped broker to the bin, or deletes it. Unless the order is force_reset, it first has the other
// members remove the node from the cluster.
func (p *process) reset(c *config.Config, o *control.Order) error {
	if !p.halted {
		return errRuns
	}
	if p.others > 0 && o.What != controlsocket.ForceReset {
		if p.api == nil {
			return errors.New("this node has not reached its cluster since it started, so it cannot leave it\nforce_reset resets it anyway, and loses any data that only this node has")
		}
		ctx, cancel := context.WithTimeout(p.ending, departTimeout)
		defer cancel()
		if err := p.api.Depart(ctx); err != nil {
			return fmt.Errorf("this node stays in its cluster: %w\nforce_reset resets it anyway, and loses any data that only this node has", err)
		}
	}
	p.member, p.others = "", 0
	p.log.Warn("clearing the data directory as requested by a command", "data_dir", c.DataDir)
	if err := removeJoin(c.DataDir); err != nil {
		return err
	}
	note, err := broker.Reset(p.brokerOptions(c), p.isBlank)
	if err != nil {
		return err
	}
	if note != "" {
		p.log.Warn("the node is reset", "old_data", note)
	}
	o.Note, p.isBlank = note, true
	return nil
}

// requestDeparture passes the API's action depart to the goroutine that runs the node.
func (p *process) requestDeparture(report func(error)) {
	select {
	case p.departures <- report:
	case <-p.ending.Done():
		report(errors.New("the node was stopping already"))
	}
}

// depart stops a node that has left, and has the other members remove it. The process then ends, also if they
// refuse. The data directory stays as it is, so that a node which is still a member can be started again.
func (p *process) depart(report func(error)) error {
	p.log.Info("stopping to be removed from the cluster, as requested by a command")
	if !p.halted {
		p.yield()
	}
	if err := p.stop(); err != nil {
		report(err)
		return exitcode.AsFailure(err)
	}
	ctx, cancel := context.WithTimeout(p.ending, departTimeout)
	defer cancel()
	err := p.api.Depart(ctx)
	if err != nil {
		p.log.Warn("the other nodes have not confirmed the removal; if amqpd node list still shows this node, repeat amqpd node remove", "error", err)
	}
	report(err)
	p.log.Info("stopped")
	return nil
}

// joinTimeout is how long the node named by join_cluster may take to respond.
const joinTimeout = 5 * time.Second

// join makes the broker's next start, in this process or a later one, join the cluster of another
// node, which must use the same cluster port. As in RabbitMQ, this node is reset first, unless it is
// already in that cluster.
func (p *process) join(c *config.Config, o *control.Order) error {
	node := o.Node
	_, port, err := net.SplitHostPort(c.Cluster.Listen)
	if err != nil {
		return errors.New("this node was started without --cluster-listen and --cluster-secret, which it needs to be in a cluster; " +
			"in rabbitmq.conf " + rabbitconf.PortKey + " = " + rabbitconf.ClusterPort + " and a cookie do the same")
	}
	if port == "0" {
		return errors.New("join_cluster needs the same cluster port on both nodes, and this one has picked its own; start it with cluster-join instead")
	}
	_, host, _ := strings.Cut(node, "@")
	address := net.JoinHostPort(host, port)
	ctx, cancel := context.WithTimeout(p.ending, joinTimeout)
	defer cancel()
	theirs, err := p.membership.keyring.Greet(ctx, address)
	if err != nil {
		return fmt.Errorf("%s does not answer at %s, or has another cluster-secret: %w", node, address, err)
	}
	if theirs != "" && theirs == p.member {
		return nil
	}
	if err := p.reset(c, o); err != nil {
		return err
	}
	return writeJoin(c.DataDir, address)
}
