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
	"time"
)

// usual are the places where a node's data directory is when nobody says.
var usual = []string{"/var/lib/rabbitmq/amqpd", "/var/lib/rabbitmq", "/var/lib/amqpd", "/data", "/bitnami/rabbitmq/mnesia/amqpd", "./data", "./amqpd-data"}

// node is the one that a command speaks with, over the management API.
type node struct {
	client    http.Client
	base      *url.URL
	dir       string // its data directory; "" with a URL
	away      bool   // another node of its cluster is meant
	elsewhere bool   // it is reached on its cluster's port, with the secret
	Identity
}

// Identity is what a node answers on its socket, whether its broker runs or not.
type Identity struct {
	Node    string `json:"node"`
	Running bool   `json:"running"`
	Booting bool   `json:"booting,omitempty"` // the broker is being started, and may wait for its cluster
	PID     int    `json:"pid"`               // 0: elsewhere
	// PluginsFile is where the node looks for RabbitMQ's enabled_plugins; "" nowhere.
	PluginsFile string `json:"plugins_file,omitempty"`
}

// IdentityPath is where a node tells its Identity, OrderPath what orders are sent below. SettingsPath
// lists its settings, also while the broker does not run.
const (
	SettingsPath = "/control/settings"
	IdentityPath = "/control/"
	OrderPath    = "/control/order/"
)

// The orders that a node takes on its socket.
const (
	Stop        = "stop"
	StopApp     = "stop_app"
	StartApp    = "start_app"
	Reset       = "reset"
	ForceReset  = "force_reset"
	JoinCluster = "join_cluster"
)

// Orders are all of them.
var Orders = []string{Stop, StopApp, StartApp, Reset, ForceReset, JoinCluster}

// refusal is an answer of the node that is no success.
type refusal struct {
	status int
	reason string
	queues []string // in RabbitMQ's words, those that a health check is about
}

// Error is the node's reason.
func (r *refusal) Error() string { return r.reason }

// refused tells whether err is the node's answer of that status.
func refused(err error, status int) bool {
	r := (*refusal)(nil)
	return errors.As(err, &r) && r.status == status
}

// reach connects to the node that the flags and the environment name, or that is here.
func (c *call) reach() error {
	var failed error
	for _, where := range c.places() {
		n, err := where(c.ctx)
		if err == nil {
			err = n.speakFor(c.ctx, c.wanted)
		}
		if err == nil {
			c.node = n
			return c.ready()
		}
		if !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
	}
	if failed == nil {
		failed = errors.New("no node runs here, whose data directory would be " + strings.Join(usual, " or "))
	}
	return c.unreachable(failed)
}

// places are the ways to a node, in the order in which they are tried.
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

// dirs are where the node's data may be.
func (c *call) dirs() []string {
	if dir := cmp.Or(c.dataDir, os.Getenv("AMQPD_DATA_DIR")); dir != "" {
		return []string{dir}
	}
	// Probes and hooks of a pod get the variables from which the node has its data directory.
	if dir := cmp.Or(os.Getenv("RABBITMQ_MNESIA_DIR"), os.Getenv("RABBITMQ_MNESIA_BASE")); dir != "" {
		return append([]string{filepath.Join(dir, "amqpd")}, usual...)
	}
	return usual
}

// speakFor finds the node that a name means: this one, or another one of its cluster, which it speaks for
// from then on. A name without a host is that on any.
func (n *node) speakFor(ctx context.Context, wanted string) error {
	means := func(name string) bool {
		short, _, _ := strings.Cut(name, "@")
		return wanted == "" || wanted == name || wanted == short
	}
	if means(n.Node) || n.elsewhere {
		return nil
	}
	var others []struct {
		Name    string
		Running bool
	}
	if n.Running {
		_ = n.do(ctx, http.MethodGet, "/api/nodes?columns=name,running", nil, &others) // without an answer it knows no others
	}
	for _, o := range others {
		switch {
		case means(o.Name) && o.Running:
			n.Identity, n.away = Identity{Node: o.Name, Running: true}, true
			return nil
		case means(o.Name):
			return fmt.Errorf("%s is not running, as %s says", o.Name, n.Node)
		}
	}
	return errors.New("the node here is " + n.Node)
}

// ready refuses a command that needs the broker to run, or not to.
func (c *call) ready() error {
	switch {
	case c.command.needs == running && !c.node.Running:
		return c.needsApp("running", "Start", "start_app")
	case c.command.needs == stopped && c.node.Running:
		return c.needsApp("stopped", "Stop", "stop_app")
	case c.command.needs == stopped && c.node.Booting:
		return fail(exitSoftware, "Node %s is still starting.\nPlease stop RabbitMQ with 'rabbitmqctl stop_app' first.", c.node.Node)
	}
	return nil
}

// needsApp is the failure of a command that the broker's state is in the way of.
func (c *call) needsApp(state, do, with string) error {
	const text = "Error: this command requires the 'rabbit' app to be %s on the target node. %s it with 'rabbitmqctl %s'."
	return &failure{exitUsage, fmt.Sprintf(text, state, do, with) + c.howTo()}
}

// unreachable is the failure of a command that finds no node.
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

// cause leaves out of an error what the sentence around it says already.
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

// local speaks with the node whose data are in dir. Where nobody named that, one without a node is
// no more than fs.ErrNotExist.
func local(ctx context.Context, dir string, named bool) (*node, error) {
	n := &node{dir: dir, base: &url.URL{Scheme: "http", Host: "node"}}
	n.client.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return Dial(dir) }}
	err := n.do(ctx, http.MethodGet, IdentityPath, nil, &n.Identity)
	if err != nil && (named || !errors.Is(err, fs.ErrNotExist)) {
		err = fmt.Errorf("no answer at %s: %w", filepath.Join(dir, socketName), cause(err))
	}
	return n, err
}

// remote speaks with a node elsewhere, as the user in its URL.
func remote(ctx context.Context, text string) (*node, error) {
	base, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, fail(exitUsage, "--url has to be like http://user:password@host:15672")
	}
	n := &node{base: base, Identity: Identity{Running: true}}
	return n, n.do(ctx, http.MethodGet, "/api/overview?columns=node", nil, &n.Identity)
}

// close lets go of the connection.
func (n *node) close() {
	if n != nil {
		n.client.CloseIdleConnections()
	}
}

// path is a path of the management API, each part one segment.
func path(parts ...string) string {
	var b strings.Builder
	b.WriteString("/api")
	for _, p := range parts {
		b.WriteString("/" + url.PathEscape(p))
	}
	return b.String()
}

// do sends a request with body, as JSON unless it is an io.Reader, and reads the answer into
// answer, where there is one.
func (n *node) do(ctx context.Context, method, path string, body, answer any) error {
	return n.send(ctx, method, path, http.Header{}, body, answer)
}

// login tries the name and password of a user.
func (n *node) login(ctx context.Context, name, password string) error {
	r := http.Request{Header: http.Header{}}
	r.SetBasicAuth(name, password)
	return n.send(ctx, http.MethodGet, "/api/whoami", r.Header, nil, nil)
}

// send is do with a header.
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
		return refusalOf(got)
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

// refusalOf reads why the node refused something.
func refusalOf(got *http.Response) error {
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
	r := &refusal{status: got.StatusCode, reason: reason}
	for _, q := range told.Queues {
		r.queues = append(r.queues, q.Name)
	}
	return r
}

// get reads what is at a path.
func (c *call) get(path string, answer any) error {
	return c.node.do(c.ctx, http.MethodGet, path, nil, answer)
}

// put sends body to a path.
func (c *call) put(path string, body any) error {
	return c.node.do(c.ctx, http.MethodPut, path, body, nil)
}

// post sends body to a path that acts.
func (c *call) post(path string, body any) error {
	return c.node.do(c.ctx, http.MethodPost, path, body, nil)
}

// delete removes what is at a path.
func (c *call) delete(path string) error {
	return c.node.do(c.ctx, http.MethodDelete, path, nil, nil)
}

// wait looks each moment whether done holds, until patience is over.
func (c *call) wait(patience time.Duration, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(c.ctx, patience)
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
