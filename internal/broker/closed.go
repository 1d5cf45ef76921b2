package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/socket"
)

// An operator closes a cluster before a switchover, or to keep clients away from a site that another one has replaced.
// The state is a record in the definitions, so a node that starts or rejoins has it before it admits a client.
//
// Each node ends its own clients when it applies the record. Relays stay allowed, because the management API reaches
// queues on other nodes through them, and the relay of a client ends with that client.
//
// The clients did not choose to leave, so their departure must not remove messages. Their deliveries are requeued
// without being counted, even beyond a length limit. Auto-delete queues wait for their next consumer, no will is sent, and the time until
// x-expires starts again when the cluster reopens (peer.Node.LastDisruption).

// serviceClosed asks a node what it has yet to stop after the cluster was closed. The answer is "" if that is nothing.
const serviceClosed = "closed"

const (
	// closeTimeout limits the wait for all nodes. A deleted federation link may clean up for half a minute.
	closeTimeout = 40 * time.Second
	// closeAskTimeout limits one request to serviceClosed, and closePollPause is the time between two.
	closeAskTimeout = 2 * time.Second
	closePollPause  = 20 * time.Millisecond
	// closeGrace is how long a client has to read why its connection ends, before the node closes the socket.
	closeGrace = time.Second
	// reopenWait limits how long reopening waits for the clients that closing is still ending.
	reopenWait = 5 * time.Second
)

// ErrClosed is the error that callers other than connected clients get from a closed cluster.
var ErrClosed = errors.New(api.Closed)

// closedError returns the error that ends and refuses connections. It has the cause of a shutdown, after which
// the clients of every protocol try again.
func closedError() *amqp.Error {
	return amqp.ConnectionForced(api.Closed).Because(amqp.CauseShutdown)
}

// CloseToClients closes the cluster, or replaces the reason if it is closed already. It returns nil once every running
// node has ended its clients and stopped its links. If that takes too long the error is an ErrUnavailable, and
// the cluster stays closed.
func (b *Broker) CloseToClients(ctx context.Context, who Actor, reason string) error {
	if err := b.node.CatchUp(); err != nil {
		return err
	}
	state := api.ParseClosure(b.state.View().ClosedRecord())
	if !state.Closed {
		state.Since = time.Now().UTC().Truncate(time.Second)
	}
	state.Closed, state.Reason, state.User = true, reason, who.User
	record := meta.GlobalParameter{Name: meta.ClosedParameter, Value: state.Record()}
	if err := b.ApplyFor(who, meta.PutGlobalParameter{Parameter: record}); err != nil {
		return err
	}
	return b.entrance.awaitAllNodes(ctx, closeTimeout)
}

// ReopenToClients undoes CloseToClients, and does nothing if the cluster is open. On return this node admits clients.
func (b *Broker) ReopenToClients(ctx context.Context, who Actor) error {
	if err := b.node.CatchUp(); err != nil {
		return err
	}
	if !b.state.View().Closed() {
		return nil
	}
	// A queue's leader spares the departing clients of other nodes only while it sees the cluster as closed.
	// A node that is stuck must not keep the cluster closed, though.
	_ = b.entrance.awaitAllNodes(ctx, reopenWait)
	err := b.ApplyFor(who, meta.DeleteGlobalParameter{Name: meta.ClosedParameter})
	if errors.Is(err, meta.ErrNotFound) { // another request was faster
		return nil
	}
	return err
}

// entrance is this node's part in closing the cluster.
type entrance struct {
	b        *Broker
	requests atomic.Int64 // publishes, gets and decisions of agents that are in progress
}

// begin admits a request of an agent that lets messages in or out. Unless it fails, the caller must call end.
func (e *entrance) begin(vhost string) error {
	e.requests.Add(1) // before the check, so that unfinished cannot miss a request that has passed it
	if e.b.state.View().Closed() {
		e.end()
		return ErrClosed
	}
	if e.b.holds.has(vhost, "") {
		e.end()
		return heldError{vhost}
	}
	return nil
}

func (e *entrance) end() { e.requests.Add(-1) }

// follow ends this node's clients if a change has closed the cluster. REQUIRES definitions.
func (e *entrance) follow(result *meta.Result) {
	changed := slices.ContainsFunc(result.Settings, func(s meta.Setting) bool {
		return s.Kind == "global-parameter" && s.Name == meta.ClosedParameter
	})
	if !changed {
		return
	}
	if !e.b.state.View().Closed() {
		e.b.log.Info("the cluster is open to clients again")
		return
	}
	// As in Stop, links end their own connections, so that they can settle what they have in flight.
	clients := slices.DeleteFunc(e.connections(), func(c *conn) bool {
		_, inProcess := c.nc.(*socket.Pipe)
		return inProcess && c.login.command == nil
	})
	e.b.log.Warn("the cluster is closed to clients until 'amqpd standby reopen'", slog.Int("connections", e.sendAway(clients, closedError())))
}

// report reminds the operator of a node that starts in a closed cluster.
func (e *entrance) report() {
	state := api.ParseClosure(e.b.state.View().ClosedRecord())
	if state.Closed {
		e.b.log.Warn("the cluster is closed to clients until 'amqpd standby reopen'",
			slog.String("user", state.User), slog.String("reason", state.Reason))
	}
}

// connections returns the connections that have entered a virtual host, and the relays of other nodes.
func (e *entrance) connections() (list []*conn) {
	r := &e.b.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	for c := range r.conns {
		if c.login.entered != nil || c.origin.relayed {
			list = append(list, c)
		}
	}
	return list
}

// sendAway ends those of the connections that belong to this node's clients, and returns how many it has not ended
// before. It reorders the list.
func (e *entrance) sendAway(conns []*conn, why *amqp.Error) int {
	conns = slices.DeleteFunc(conns, func(c *conn) bool { return c.origin.relayed || c.life.shutOut.Swap(true) })
	if len(conns) == 0 {
		return 0
	}
	forceClose(conns, why)
	time.AfterFunc(closeGrace, func() {
		for _, c := range conns {
			c.hangUp()
		}
	})
	return len(conns)
}

// unfinished serves serviceClosed.
func (e *entrance) unfinished(bool) string {
	b := e.b
	if !b.state.View().Closed() {
		return "has not yet learned that the cluster is closed"
	}
	b.node.LastDisruption() // it notices a closed cluster only when it is called, which is otherwise once a second
	if !b.runner.AtRest() {
		return "is still stopping shovels or federation links"
	}
	conns := e.connections()
	if n := len(conns) + int(e.requests.Load()); n > 0 {
		e.sendAway(conns, closedError()) // a program that embeds the broker may have local connections that are no links
		return fmt.Sprintf("is still ending %d connections or requests", n)
	}
	return ""
}

// awaitAllNodes waits until no running node has anything unfinished. A node that does not answer is waited for until
// the cluster has marked it as down.
func (e *entrance) awaitAllNodes(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		pending := e.askAllNodes()
		if pending == "" {
			// A client of the last node may have opened a relay to the first after that had answered.
			pending = e.askAllNodes()
		}
		switch {
		case !e.b.state.View().Closed():
			return peer.Unavailable("the cluster was reopened before all its clients had ended")
		case pending == "":
			return nil
		case ctx.Err() != nil, e.b.node.Context().Err() != nil:
			return peer.Unavailable("the cluster admits no new clients, but " + pending + "; repeat the request")
		}
		e.b.node.Sleep(closePollPause)
	}
}

// askAllNodes names a node and what it has yet to stop, or returns "" if all running nodes are done.
func (e *entrance) askAllNodes() string {
	node := e.b.node
	if what := e.unfinished(true); what != "" {
		return fmt.Sprintf("node '%s' %s", node.Name(), what)
	}
	for other := range node.View().Nodes() {
		if !other.Alive || other.ID == node.ID() {
			continue
		}
		what, err := peer.Ask[string](node, other.ID, serviceClosed, closeAskTimeout, true)
		if err != nil {
			what = "does not answer"
		}
		if what != "" {
			return fmt.Sprintf("node '%s' %s", other.Name, what)
		}
	}
	return ""
}

// ShutOut reports whether the connection is ending because the cluster was closed, or a restore holds its virtual host.
func (c *conn) ShutOut() bool {
	if s := c.session.Load(); s != nil && c.b.holds.has(s.vhost, "") {
		return true
	}
	return c.life.shutOut.Load() || c.b.state.View().Closed()
}

// keepForNextConsumer makes auto-delete queues whose consumers were shut out wait like new ones.
func keepForNextConsumer(queues []*localQueue) {
	for _, q := range queues {
		q.mu.Lock()
		q.cancelAutoDelete()
		q.mu.Unlock()
	}
}
