package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"amqpd/broker"
	"amqpd/cluster"
	"amqpd/ctl"
)

// errRuns refuses what would pull the data away from under a broker.
var errRuns = errors.New("the broker runs; stop it first with rabbitmqctl stop_app")

// How long orders wait for other members.
const (
	yieldPatience  = 5 * time.Second  // for one that votes and leads in this node's place
	departPatience = 20 * time.Second // for their forgetting this node
	startPatience  = 20 * time.Second // for their taking it in
)

// obey carries out an order about the broker. The process goes on without one after stop_app,
// until start_app.
func (p *process) obey(o *order, signals <-chan os.Signal) error {
	c, what := p.settings.inForce(), o.what
	switch {
	case what == ctl.JoinCluster:
		return p.join(c, o.node)
	case what == ctl.StopApp && !p.halted:
		p.log.Info("stopping the broker: told to by a command")
		p.member, p.others = p.node.Membership()
		p.yield()
		return p.stop()
	case what == ctl.StartApp && p.halted:
		return p.startAgain(c, signals)
	case what == ctl.Reset, what == ctl.ForceReset:
		return p.reset(c, what == ctl.ForceReset)
	}
	return nil // it is so already
}

// yield has the other members decide without this node, which may stay away for long.
func (p *process) yield() {
	ctx, cancel := context.WithTimeout(context.Background(), yieldPatience)
	defer cancel()
	if err := p.node.Yield(ctx); err != nil {
		p.log.Warn("the others may not be able to change definitions until this node is back", "error", err)
	}
}

// startAgain starts the broker after stop_app. Where it does not start, the process goes on without.
func (p *process) startAgain(c *config, signals <-chan os.Signal) error {
	err := p.start(c, signals)
	if errors.Is(err, cluster.ErrLate) {
		others, _, _ := c.cluster.whomToJoin(c.dataDir) // the start has just read the same
		return fmt.Errorf("%w\nStart the other members (this node looks at %s) and run start_app again. After force_reset they may still count what this node was: "+
			"'rabbitmqctl forget_cluster_node %s' on one of them ends that, where a majority of the voting members runs. Where most of these are lost for good, "+
			"force_boot has this node go on without them", err, strings.Join(others, ","), c.nodeName)
	}
	return err
}

// reset deletes all that the stopped broker has kept. Unless forced, the other members of its cluster
// take it out first.
func (p *process) reset(c *config, forced bool) error {
	if !p.halted {
		return errRuns
	}
	if p.others > 0 && !forced {
		if p.api == nil {
			return errors.New("this node has not reached its cluster since its start, so it cannot leave it\nforce_reset resets it all the same; what it alone has is lost then")
		}
		ctx, cancel := context.WithTimeout(context.Background(), departPatience)
		defer cancel()
		if err := p.api.Depart(ctx); err != nil {
			return fmt.Errorf("this node stays in its cluster: %w\nforce_reset resets it all the same; what it alone has is lost then", err)
		}
	}
	p.member, p.others = "", 0
	p.log.Warn("deleting all data: told to by a command", "data_dir", c.dataDir)
	if err := removeJoin(c.dataDir); err != nil {
		return err
	}
	return broker.Reset(c.dataDir)
}

// joinPatience is how long another node may take to answer.
const joinPatience = 5 * time.Second

// join has the next start of the broker, in this process or another, look for a cluster at another node, which listens on the
// port that this one does. As in RabbitMQ the node is reset for it, unless it is in that cluster.
func (p *process) join(c *config, node string) error {
	_, port, err := net.SplitHostPort(c.cluster.listen)
	if err != nil {
		return errors.New("this node was started without --cluster-listen and --cluster-secret, which it needs to be in a cluster; " +
			"in rabbitmq.conf " + portKey + " = " + clusterPort + " and a cookie do the same")
	}
	_, host, _ := strings.Cut(node, "@")
	address := net.JoinHostPort(host, port)
	ctx, cancel := context.WithTimeout(context.Background(), joinPatience)
	defer cancel()
	theirs, err := p.membership.keyring.Greet(ctx, address)
	if err != nil {
		return fmt.Errorf("%s does not answer at %s, or has another cluster-secret: %w", node, address, err)
	}
	if theirs != "" && theirs == p.member {
		return nil
	}
	if err := p.reset(c, false); err != nil {
		return err
	}
	return writeJoin(c.dataDir, address)
}
