package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"amqpd/internal/api/nodeclient"
)

// node is a client of one node's management API.
type node struct{ *nodeclient.Client }

// apiError is an error response from the node.
type apiError = nodeclient.Error

// hasStatus reports whether err is an API error with the given status.
func hasStatus(err error, status int) bool { return nodeclient.HasStatus(err, status) }

// path builds a management API path, escaping each part as one segment.
func path(parts ...string) string { return nodeclient.Path(parts...) }

// reach connects to the target.
func (c *call) reach() error {
	client, err := c.target.Find(c.ctx)
	if failed := (*nodeclient.Unreachable)(nil); errors.As(err, &failed) {
		c.nodeIsDown = failed.Down
		return c.unreachable(asUsageFailure(err))
	}
	c.node = &node{client}
	return c.ready()
}

// ready fails if the broker is not in the state that the command requires.
func (c *call) ready() error {
	switch {
	case c.command.needs == running && c.node.Booting && c.node.WaitsFor != "": // start_app would not help
		return &failure{exitUsage, "Error: this command requires the 'rabbit' app to be running on the target node. Node " +
			c.node.Node + " has been started, and waits for its cluster."}
	case c.command.needs == running && !c.node.Running:
		return c.needsApp("running", "Start", "start_app")
	case c.command.needs == stopped && c.node.Running:
		return c.needsApp("stopped", "Stop", "stop_app")
	case c.command.needs == stopped && c.node.Booting:
		return fail(exitSoftware, "Node %s is still starting.\nPlease stop RabbitMQ with 'rabbitmqctl stop_app' first.", c.node.Node)
	}
	return nil
}

// needsApp returns the failure for a broker in the wrong state.
func (c *call) needsApp(state, do, with string) error {
	const text = "Error: this command requires the 'rabbit' app to be %s on the target node. %s it with 'rabbitmqctl %s'."
	return &failure{exitUsage, fmt.Sprintf(text, state, do, with) + c.howTo()}
}

// unreachable returns the failure for a node that cannot be reached. The text begins like that of RabbitMQ's tools,
// because scripts look for those words.
func (c *call) unreachable(why error) error {
	const text = `Error: unable to perform an operation on node '%s'. Please see diagnostics information and suggestions below.

%v

Most common reasons for this are:

 * The node is not running, or not ready yet: see its log
 * Its data directory is another one: name it with --data-dir or AMQPD_DATA_DIR
 * It runs on another machine or in another container: name it with -n rabbit@host and give this command its cookie,
   or name its management API with --url http://user:password@host:15672
 * This user may not reach it: only root and the user that runs the node may`
	return &failure{exitUnavailable, fmt.Sprintf(text, cmp.Or(c.target.Node, "amqpd"), why)}
}

// asUsageFailure gives the error for a malformed URL the form of a usage failure. Other errors are unchanged.
func asUsageFailure(err error) error {
	if errors.Is(err, nodeclient.ErrBadURL) {
		return fail(exitUsage, "%v", err)
	}
	return err
}

// close closes the connection.
func (n *node) close() {
	if n != nil {
		n.Close()
	}
}

// do sends a request. body is encoded as JSON unless it is an io.Reader. The response is decoded into
// answer, unless that is nil.
func (n *node) do(ctx context.Context, method, path string, body, answer any) error {
	return n.Do(ctx, method, path, body, answer)
}

// login checks a user name and password.
func (n *node) login(ctx context.Context, name, password string) error {
	r := http.Request{Header: http.Header{}}
	r.SetBasicAuth(name, password)
	return n.Send(ctx, http.MethodGet, "/api/whoami", r.Header, nil, nil)
}

// get sends a GET request.
func (c *call) get(path string, answer any) error {
	return c.node.do(c.ctx, http.MethodGet, path, nil, answer)
}

// put sends a PUT request.
func (c *call) put(path string, body any) error {
	return c.node.do(c.ctx, http.MethodPut, path, body, nil)
}

// post sends a POST request.
func (c *call) post(path string, body any) error {
	return c.node.do(c.ctx, http.MethodPost, path, body, nil)
}

// delete sends a DELETE request.
func (c *call) delete(path string) error {
	return c.node.do(c.ctx, http.MethodDelete, path, nil, nil)
}

// wait polls done until it returns true or the timeout expires.
func (c *call) wait(timeout time.Duration, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	again := time.NewTicker(100 * time.Millisecond)
	defer again.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
