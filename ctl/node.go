package ctl

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// defaultDirs lists the data directories that are tried if none is given.
var defaultDirs = []string{"/var/lib/rabbitmq/amqpd", "/var/lib/rabbitmq", "/var/lib/amqpd", "/data", "/bitnami/rabbitmq/mnesia/amqpd", "./data", "./amqpd-data"}

// node is a client of one node's management API.
type node struct {
	client    http.Client
	base      *url.URL
	dir       string // the data directory; "" when using a URL
	viaPeer   bool   // the target is another node of the cluster
	viaCookie bool   // connected through the cluster port, with the secret
	Identity
}

// Identity is what a node reports on its socket, whether or not its broker is running.
type Identity struct {
	Node    string `json:"node"`
	Running bool   `json:"running"`
	Booting bool   `json:"booting,omitempty"` // the broker is starting, and may be waiting for its cluster
	PID     int    `json:"pid"`               // 0 for a remote or embedded node
	// PluginsFile is the path of the node's enabled_plugins file, or "" if it reads none.
	PluginsFile string `json:"plugins_file,omitempty"`
	// PinnedPlugins names, with spaces between them, the plugins for which settings override that file.
	PinnedPlugins string `json:"pinned_plugins,omitempty"`
	// RabbitMQVersion is the version that the node announces. An earlier release does not report it.
	RabbitMQVersion string `json:"rabbitmq_version,omitempty"`
	// WaitsFor says what a node without a majority is waiting for, and what to do. An earlier release does not report it.
	WaitsFor string `json:"waits_for,omitempty"`
}

// Paths of the control server. IdentityPath returns the node's Identity, and orders are posted below
// OrderPath. SettingsPath lists the settings, even while the broker is stopped.
const (
	SettingsPath = "/control/settings"
	IdentityPath = "/control/"
	OrderPath    = "/control/order/"
)

// The orders that a node's process accepts on its socket.
const (
	Stop        = "stop"
	StopApp     = "stop_app"
	StartApp    = "start_app"
	Reset       = "reset"
	ForceReset  = "force_reset"
	JoinCluster = "join_cluster"
)

// Orders lists all orders.
var Orders = []string{Stop, StopApp, StartApp, Reset, ForceReset, JoinCluster}

// apiError is an error response from the node.
type apiError struct {
	status int
	reason string
	queues []string // the queues that a health check names, in RabbitMQ's wording
}

// Error returns the node's reason.
func (r *apiError) Error() string { return r.reason }

// hasStatus reports whether err is an API error with the given status.
func hasStatus(err error, status int) bool {
	r := (*apiError)(nil)
	return errors.As(err, &r) && r.status == status
}

// reach connects to the node named by the flags and the environment, or else to the local node.
func (c *call) reach() error {
	var failed error
	down := true
	for _, where := range c.places() {
		n, err := where(c.ctx)
		if err == nil {
			err = n.selectTarget(c.ctx, c.wanted)
		}
		if err == nil {
			c.node = n
			return c.ready()
		}
		if !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
			down = down && errors.Is(err, syscall.ECONNREFUSED)
		}
	}
	c.nodeIsDown = down
	if failed == nil {
		failed = errors.New("no node runs here; looked for its data directory in " + strings.Join(c.dirs(), " or "))
	}
	return c.unreachable(failed)
}

// places returns the ways to reach a node, in the order in which they are tried.
func (c *call) places() []func(context.Context) (*node, error) {
	if address := cmp.Or(c.url, os.Getenv("AMQPD_URL")); address != "" {
		return []func(context.Context) (*node, error){func(ctx context.Context) (*node, error) { return remote(ctx, address) }}
	}
	dirs := c.dirs()
	var list []func(context.Context) (*node, error)
	for _, dir := range dirs {
		list = append(list, func(ctx context.Context) (*node, error) { return local(ctx, dir, len(dirs) == 1) })
	}
	if name := cmp.Or(c.wanted, os.Getenv("RABBITMQ_NODENAME")); strings.Contains(name, "@") {
		list = append(list, func(ctx context.Context) (*node, error) { return c.byCookie(ctx, name) })
	}
	return list
}

// dirs returns the candidate data directories.
func (c *call) dirs() []string {
	if dir := cmp.Or(c.dataDir, os.Getenv("AMQPD_DATA_DIR")); dir != "" {
		return []string{dir}
	}
	// A pod's probes and hooks inherit the variables that set the node's data directory.
	if dir := cmp.Or(os.Getenv("RABBITMQ_MNESIA_DIR"), os.Getenv("RABBITMQ_MNESIA_BASE")); dir != "" {
		return append([]string{filepath.Join(dir, "amqpd")}, defaultDirs...)
	}
	return defaultDirs
}

// selectTarget resolves a node name to this node or to another member of its cluster, which then
// becomes the target of requests. A name without a host matches any host.
func (n *node) selectTarget(ctx context.Context, wanted string) error {
	means := func(name string) bool {
		short, _, _ := strings.Cut(name, "@")
		return wanted == "" || wanted == name || wanted == short
	}
	if means(n.Node) || n.viaCookie {
		return nil
	}
	var others []struct {
		Name    string
		Running bool
		Release string `json:"rabbitmq_version"`
	}
	if n.Running {
		_ = n.do(ctx, http.MethodGet, "/api/nodes?columns=name,running,rabbitmq_version", nil, &others) // on failure no other nodes are known
	}
	for _, o := range others {
		switch {
		case means(o.Name) && o.Running:
			n.Identity, n.viaPeer = Identity{Node: o.Name, Running: true, RabbitMQVersion: o.Release, WaitsFor: n.WaitsFor}, true
			return nil
		case means(o.Name) && n.WaitsFor != "":
			return fmt.Errorf("%s is not running or cannot be reached, as %s says. %s", o.Name, n.Node, n.WaitsFor)
		case means(o.Name):
			return fmt.Errorf("%s is not running, as %s says", o.Name, n.Node)
		}
	}
	return errors.New("the node here is " + n.Node)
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

// unreachable returns the failure for a node that cannot be reached.
func (c *call) unreachable(why error) error {
	name := cmp.Or(c.wanted, "amqpd")
	return &failure{exitUnavailable, fmt.Sprintf(`Error: unable to perform an operation on node '%s'. Please see diagnostics information and suggestions below.

%v

Most common reasons for this are:

 * The node is not running, or not ready yet: see its log
 * Its data directory is another one: name it with --data-dir or AMQPD_DATA_DIR
 * It runs on another machine or in another container: name it with -n rabbit@host and give this command its cookie,
   or name its management API with --url http://user:password@host:15672
 * This user may not reach it: only root and the user that runs the node may`, name, why)}
}

// cause strips from an error what the surrounding message already says.
func cause(err error) error {
	var op *net.OpError
	var sys *os.SyscallError
	switch {
	case errors.As(err, &sys):
		return sys.Err
	case errors.As(err, &op):
		return op.Err
	}
	return err
}

// local connects to the node whose data directory is dir. Unless the user named that directory, a
// missing socket is returned as a plain fs.ErrNotExist.
func local(ctx context.Context, dir string, named bool) (*node, error) {
	n := &node{dir: dir, base: &url.URL{Scheme: "http", Host: "node"}}
	n.client.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return Dial(dir) }}
	err := n.do(ctx, http.MethodGet, IdentityPath, nil, &n.Identity)
	if err != nil && (named || !errors.Is(err, fs.ErrNotExist)) {
		err = fmt.Errorf("no answer at %s: %w", filepath.Join(dir, socketName), cause(err))
	}
	return n, err
}

// remote connects to a management API by URL, as the user in the URL.
func remote(ctx context.Context, text string) (*node, error) {
	base, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, fail(exitUsage, "--url must be of the form http://user:password@host:15672")
	}
	n := &node{base: base, Identity: Identity{Running: true}}
	return n, n.do(ctx, http.MethodGet, "/api/overview?columns=node,rabbitmq_version,waits_for", nil, &n.Identity)
}

// close closes the connection.
func (n *node) close() {
	if n != nil {
		n.client.CloseIdleConnections()
	}
}

// path builds a management API path, escaping each part as one segment.
func path(parts ...string) string {
	var b strings.Builder
	b.WriteString("/api")
	for _, p := range parts {
		segment := url.PathEscape(p)
		if p == "." || p == ".." { // a server would resolve these, and act on another object
			segment = strings.Repeat("%2E", len(p))
		}
		b.WriteString("/" + segment)
	}
	return b.String()
}

// do sends a request. body is encoded as JSON unless it is an io.Reader. The response is decoded into
// answer, unless that is nil.
func (n *node) do(ctx context.Context, method, path string, body, answer any) error {
	return n.send(ctx, method, path, http.Header{}, body, answer)
}

// login checks a user name and password.
func (n *node) login(ctx context.Context, name, password string) error {
	r := http.Request{Header: http.Header{}}
	r.SetBasicAuth(name, password)
	return n.send(ctx, http.MethodGet, "/api/whoami", r.Header, nil, nil)
}

// send is like do, with request headers.
func (n *node) send(ctx context.Context, method, path string, header http.Header, body, answer any) error {
	var sent io.Reader
	switch b := body.(type) {
	case nil:
	case io.Reader:
		sent = b
	default:
		text, err := json.Marshal(b)
		if err != nil {
			return err
		}
		sent = bytes.NewReader(text)
	}
	r, err := http.NewRequestWithContext(ctx, method, n.base.String()+path, sent)
	if err != nil {
		return err
	}
	r.Header = header
	r.Header.Set("Content-Type", "application/json")
	got, err := n.client.Do(r)
	if err != nil {
		return err
	}
	defer got.Body.Close()
	if got.StatusCode >= 300 {
		return readAPIError(got)
	}
	switch to := answer.(type) {
	case nil:
		return nil
	case io.Writer:
		_, err = io.Copy(to, got.Body)
		return err
	}
	d := json.NewDecoder(got.Body)
	d.UseNumber()
	return d.Decode(answer)
}

// readAPIError reads an error response.
func readAPIError(got *http.Response) error {
	text, _ := io.ReadAll(io.LimitReader(got.Body, 64<<20))
	told := struct {
		Reason any
		Queues []struct {
			Name string `json:"readable_name"`
		}
	}{}
	reason := strings.TrimSpace(string(text))
	if json.Unmarshal(text, &told) == nil && told.Reason != nil {
		reason = inspect(told.Reason)
	}
	if reason == "" {
		reason = got.Status
	}
	r := &apiError{status: got.StatusCode, reason: reason}
	for _, q := range told.Queues {
		r.queues = append(r.queues, q.Name)
	}
	return r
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
