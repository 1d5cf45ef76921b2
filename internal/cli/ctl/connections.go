package ctl

import (
	"fmt"
	"net/http"
	"time"
)

// connection is a client connection.
type connection struct {
	Name  string `json:"name"`
	Vhost string `json:"vhost"`
	User  string `json:"user"`
	Node  string `json:"node"`
}

// connections returns the connections that want accepts.
func (c *call) connections(want func(*connection) bool) (list []connection, err error) {
	var all []connection
	if err := c.get("/api/connections?columns=name,vhost,user,node", &all); err != nil {
		return nil, err
	}
	for i := range all {
		if want(&all[i]) {
			list = append(list, all[i])
		}
	}
	return list, nil
}

// closeConnection implements rabbitmqctl close_connection.
func closeConnection(c *call) error {
	pid, reason := c.args[0], c.args[1]
	c.banner("Closing connection %s, reason: %s...", pid, reason)
	found, err := c.connections(func(one *connection) bool { return pidOf(one.Node, one.Name) == process(pid) || one.Name == pid })
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return fail(exitUnavailable, `Error:`+"\n"+`{:invalid_pid_syntax, "%s"}`, pid)
	}
	return c.closeAll(found, reason, 0)
}

// closeAll closes connections, pausing between them. A connection that has already ended counts as
// closed.
func (c *call) closeAll(list []connection, reason string, pause time.Duration) error {
	for i, one := range list {
		if i > 0 {
			time.Sleep(pause)
		}
		err := c.node.Send(c.ctx, http.MethodDelete, path("connections", one.Name), http.Header{"X-Reason": {reason}}, nil, nil)
		if err != nil && !hasStatus(err, http.StatusNotFound) {
			return err
		}
	}
	return nil
}

// closeAllConnections implements rabbitmqctl close_all_connections.
func closeAllConnections(c *call) error {
	reason := c.args[0]
	limit, err := c.number("limit", 0)
	pause, failed := c.number("per-connection-delay", 0)
	if err != nil || failed != nil {
		return c.misused("--limit and --per-connection-delay are numbers")
	}
	if c.flag("global") {
		c.banner("Closing all connections to node %s (across all vhosts), reason: %s...", c.node.Node, reason)
	} else {
		c.banner("Closing all connections in vhost %s, reason: %s...", c.vhost, reason)
	}
	list, err := c.connections(func(one *connection) bool {
		if c.flag("global") {
			return one.Node == c.node.Node
		}
		return one.Vhost == c.vhost
	})
	if err != nil {
		return err
	}
	if limit > 0 && len(list) > limit {
		list = list[:limit]
	}
	if err := c.closeAll(list, reason, time.Duration(pause)*time.Millisecond); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Closed %d connections\n", len(list))
	return nil
}

// closeAllUserConnections implements rabbitmqctl close_all_user_connections.
func closeAllUserConnections(c *call) error {
	c.banner("Closing connections of user %s, reason: %s...", c.args[0], c.args[1])
	list, err := c.connections(func(one *connection) bool { return one.User == c.args[0] })
	if err != nil {
		return err
	}
	return c.closeAll(list, c.args[1], 0)
}
