package mgmt

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"amqpd/mgmt/nodes"
)

// The action depart is the last step of a node's removal. Only a stopped node can be removed, and an administrator
// who has only the HTTP API cannot stop a node otherwise.
//
// The stop closes the HTTP server, and the caller may know no other node to ask for the result. So the handler takes
// the connection away from the server, and answers after the removal. A proxied request and HTTP/2 do not allow that.
// Such a request gets 202 at once.

// resignTimeout is how long a departure waits for the other nodes to take over the vote.
const resignTimeout = 10 * time.Second

// postDeparture handles the action depart, on the node that departs.
func postDeparture(c *call) error {
	name := c.s.broker.NodeName()
	all := nodes.Standings(c.s.broker).Nodes
	i := slices.IndexFunc(all, func(n nodes.Standing) bool { return n.Self })
	switch {
	case c.s.onDeparture == nil:
		return badRequest("node '%s' cannot stop itself", name)
	case i < 0 || !all[i].Leaving:
		return badRequest("node '%s' is not leaving: send the action leave first", name)
	case c.s.nodes.Outage() != nil:
		return unavailable("the cluster has no majority, so it cannot remove a node")
	case all[i].InSync > 0 || len(all[i].HeldAlone) > 0:
		return &apiError{http.StatusConflict, "conflict", str("node '" + name + "' still has data that the other nodes need")}
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), resignTimeout)
	defer cancel()
	err := c.s.broker.Resign(ctx)
	if err != nil {
		return unavailable("node '" + name + "' cannot give up its vote: " + err.Error())
	}
	c.audited("node.depart", "", name, "")
	if !c.proxied() {
		if conn, _, err := c.control.Hijack(); err == nil {
			go c.s.onDeparture(func(err error) { reportDeparture(conn, err) })
			return nil
		}
	}
	go c.s.onDeparture(func(error) {})
	return c.respond(http.StatusAccepted, func(e *encoder) { obj(m("removed", boolean(false))).Write(e, nil) })
}

// reportDeparture writes the result of a departure to a connection that the HTTP server no longer owns, and closes the connection.
func reportDeparture(conn net.Conn, failed error) {
	defer conn.Close()
	status, answer := http.StatusOK, obj(m("removed", boolean(true)))
	if failed != nil {
		status = http.StatusInternalServerError
		answer = obj(m("error", str("not_removed")), m("reason", str("the node has stopped, but is still a member: "+failed.Error())))
	}
	text := []byte(of(answer).JSON())
	response := http.Response{
		StatusCode: status, ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: http.Header{"Content-Type": {"application/json"}},
		ContentLength: int64(len(text)), Body: io.NopCloser(bytes.NewReader(text)),
	}
	_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	_ = response.Write(conn) // the caller may have gone
}
