package nodeclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"amqpd/internal/rabbitenv"
)

// defaultDirs lists the data directories that are tried if none is given.
var defaultDirs = []string{"/var/lib/rabbitmq/amqpd", "/var/lib/rabbitmq", "/var/lib/amqpd", "/data", "/bitnami/rabbitmq/mnesia/amqpd", "./data", "./amqpd-data"}

// localClusterDirs are the data directories of "make cluster", which are tried next.
var localClusterDirs = []string{"./amqpd-cluster/node1", "./amqpd-cluster/node2", "./amqpd-cluster/node3"}

// ErrBadURL means that a URL is not that of a management API.
var ErrBadURL = errors.New("--url must be of the form http://user:password@host:15672")

// errOtherNode means that a node has answered, but that no member of its cluster has the wanted name.
var errOtherNode = errors.New("the node here is")

// Target is what the command line says about the node. The environment supplies what the command line leaves open, and a
// flag wins over every variable: with DataDir or URL, no variable can lead to another node.
type Target struct {
	Node        string // "" means whichever node is found
	DataDir     string
	URL         string
	Cookie      string        // the cluster's secret
	DialTimeout time.Duration // for the cluster port; 0 means the default
	// Lenient accepts the node in one of the usual places even if RABBITMQ_NODENAME names another, which is not running. Scripts
	// rely on that in RabbitMQ's tools.
	Lenient bool

	withoutVariables bool // AMQPD_URL and AMQPD_DATA_DIR lead to a cluster that lacks the node of the command line
}

// IdleFlags returns a warning for each flag that has no effect beside the others.
func (t Target) IdleFlags() (warnings []string) {
	if t.URL != "" && t.DataDir != "" {
		warnings = append(warnings, "--data-dir has no effect: --url names the node")
	}
	if t.URL != "" && t.Cookie != "" {
		warnings = append(warnings, "--erlang-cookie has no effect: the user in --url logs in")
	}
	return warnings
}

// Unreachable is the error of Find.
type Unreachable struct {
	Cause error
	Down  bool // nothing listens in any place where the node was sought
}

// Error says what was tried.
func (u *Unreachable) Error() string { return u.Cause.Error() }

// Unwrap returns the cause.
func (u *Unreachable) Unwrap() error { return u.Cause }

// Find connects to the node that the target and the environment name, or else to the local node.
// The node's broker need not be running.
func (t Target) Find(ctx context.Context) (*Client, error) {
	n, err := t.find(ctx)
	switch {
	case err == nil && t.URL != "" && t.DataDir != "":
		if conflict := t.checkSameCluster(ctx, n); conflict != nil {
			n.Close()
			return nil, &Unreachable{Cause: conflict}
		}
	case (errors.Is(err, errOtherNode) || (errors.Is(err, ErrBadURL) && t.Node != "")) && t.URL == "" && t.DataDir == "" && !t.searches():
		t.withoutVariables = true
		if elsewhere, failed := t.find(ctx); failed == nil {
			return elsewhere, nil
		}
	}
	return n, err
}

// checkSameCluster fails if a node runs in the data directory that is not in the cluster of the URL. Nobody can tell which
// of the two clusters the person means.
func (t Target) checkSameCluster(ctx context.Context, byURL *Client) error {
	here, err := local(ctx, t.DataDir, true)
	if err != nil {
		return nil //nolint:nilerr // only the URL leads to a node
	}
	defer here.Close()
	probe := &Client{Identity: byURL.Identity, Base: byURL.Base, http: byURL.http}
	if errors.Is(probe.selectTarget(ctx, here.Node), errOtherNode) {
		return fmt.Errorf("--url leads to %s, and --data-dir to %s; give only one of these flags", byURL.Node, here.Node)
	}
	return nil
}

// find tries the places in their order.
func (t Target) find(ctx context.Context) (*Client, error) {
	var failed error
	down := true
	// try returns the first node in some places that can take the command. It prefers the wanted node itself to another
	// member of its cluster, because only a node's own socket takes the commands that stop or start that node.
	try := func(places []place) (found *Client) {
		for _, where := range places {
			n, err := where(ctx)
			if err == nil {
				err = n.selectTarget(ctx, t.required(n))
			}
			switch {
			case errors.Is(err, fs.ErrNotExist):
			case err != nil:
				failed = errors.Join(failed, err)
				down = down && t.provesAbsence(err)
			case means(t.name(), n.Node) && !n.ViaPeer:
				if found != nil {
					found.Close()
				}
				return n
			case found == nil:
				found = n
			default:
				n.Close()
			}
		}
		return found
	}
	if n := try(t.places()); n != nil {
		return n, nil
	}
	if n := try(t.clusterPort()); n != nil {
		return n, nil
	}
	if failed == nil {
		failed = errors.New("no node runs here; looked for its data directory in " + strings.Join(t.Dirs(), " or "))
	}
	if t.searches() {
		_, unread := rabbitenv.OfTool()
		failed = errors.Join(failed, unread)
		if others := announced(""); len(others) > 0 {
			failed = errors.Join(failed, errors.New("--node can name "+describe(others)))
		}
	}
	return nil, &Unreachable{Cause: failed, Down: down}
}

// name returns the name of the node that is wanted, or "".
func (t Target) name() string {
	if t.Node != "" || t.DataDir != "" || t.url() != "" {
		return t.Node
	}
	return rabbitenv.Get("RABBITMQ_NODENAME", "RABBITMQ_NODE_NAME") // the second is Bitnami's
}

// required returns the name that a node which the search has found, or a member of its cluster, must have. A name from
// rabbitmq-env.conf is only a preference, because that file may belong to a RabbitMQ on the same machine.
func (t Target) required(found *Client) string {
	if t.Node != "" || !t.searches() || (t.Lenient && !slices.Contains(localClusterDirs, found.Dir)) {
		return t.Node
	}
	return rabbitenv.Environment()["RABBITMQ_NODENAME"]
}

// provesAbsence reports whether the error of one place means that no node runs there. A node of this machine would have answered on
// its socket, so it does not matter that its cluster port cannot be tried without a cookie.
func (t Target) provesAbsence(err error) bool {
	_, host, _ := strings.Cut(t.name(), "@")
	own, _ := os.Hostname()
	isLocal := t.Node == "" && (host == "localhost" || sameNode(host, own))
	return errors.Is(err, syscall.ECONNREFUSED) || (isLocal && errors.Is(err, errNoCookie))
}

// url returns the URL of the node's management API, or "".
func (t Target) url() string { return cmp.Or(t.URL, t.variable("AMQPD_URL")) }

// dataDir returns the node's data directory, or "".
func (t Target) dataDir() string { return cmp.Or(t.DataDir, t.variable("AMQPD_DATA_DIR")) }

// variable returns the value of a variable that says where the node is, or "" if a flag overrules the variable.
func (t Target) variable(name string) string {
	if t.URL != "" || t.DataDir != "" || t.withoutVariables {
		return ""
	}
	return os.Getenv(name)
}

// searches reports whether the node is to be sought on this machine, because nothing says where the node is.
func (t Target) searches() bool { return t.url() == "" && t.dataDir() == "" }

// place is one way to reach a node.
type place func(context.Context) (*Client, error)

// places returns the URL, or else the sockets on this machine, in the order in which they are tried.
func (t Target) places() []place {
	if t.url() != "" {
		return []place{func(ctx context.Context) (*Client, error) { return Remote(ctx, t.url()) }}
	}
	dirs := t.Dirs()
	if t.searches() {
		dirs = slices.Concat(dirs, localClusterDirs)
	}
	var list []place
	for _, dir := range dirs {
		list = append(list, func(ctx context.Context) (*Client, error) { return local(ctx, dir, len(dirs) == 1) })
	}
	if t.searches() && t.name() != "" {
		list = append(list, func(ctx context.Context) (*Client, error) { return byName(ctx, t.name()) })
	}
	return list
}

// clusterPort returns the last resort for a name with a host, or nothing.
func (t Target) clusterPort() []place {
	if t.url() != "" || !strings.Contains(t.name(), "@") {
		return nil
	}
	return []place{func(ctx context.Context) (*Client, error) { return t.ByCookie(ctx, t.name()) }}
}

// Dirs returns the candidate data directories.
func (t Target) Dirs() []string {
	if dir := t.dataDir(); dir != "" {
		return []string{dir}
	}
	// The same variables have set the node's data directory.
	if dir := rabbitenv.Get("RABBITMQ_MNESIA_DIR", "RABBITMQ_MNESIA_BASE"); dir != "" {
		return append([]string{filepath.Join(dir, "amqpd")}, defaultDirs...)
	}
	return defaultDirs
}

// means reports whether a name that the user has given fits a node. A name without a host matches any host, and "" any node.
func means(wanted, node string) bool {
	short, _, _ := strings.Cut(node, "@")
	return wanted == "" || wanted == node || wanted == short
}

// selectTarget resolves a node name to this node or to another member of its cluster, which then
// becomes the target of requests.
func (n *Client) selectTarget(ctx context.Context, wanted string) error {
	if means(wanted, n.Node) || n.ViaCookie {
		return nil
	}
	var others []struct {
		Name    string
		Running bool
		Release string `json:"rabbitmq_version"`
	}
	if n.Running {
		_ = n.Do(ctx, http.MethodGet, "/api/nodes?columns=name,running,rabbitmq_version", nil, &others) // on failure no other nodes are known
	}
	for _, o := range others {
		switch {
		case means(wanted, o.Name) && o.Running:
			n.Identity, n.ViaPeer = Identity{Node: o.Name, Running: true, RabbitMQVersion: o.Release, WaitsFor: n.WaitsFor}, true
			return nil
		case means(wanted, o.Name) && n.WaitsFor != "":
			return fmt.Errorf("%s is not running or cannot be reached, as %s says. %s", o.Name, n.Node, n.WaitsFor)
		case means(wanted, o.Name):
			return fmt.Errorf("%s is not running, as %s says", o.Name, n.Node)
		}
	}
	return fmt.Errorf("%w %s", errOtherNode, n.Node)
}

// local connects to the node whose data directory is dir. Unless the user named that directory, a
// missing socket is returned as a plain fs.ErrNotExist.
func local(ctx context.Context, dir string, named bool) (*Client, error) {
	n := OnSocket(dir)
	err := n.Do(ctx, http.MethodGet, IdentityPath, nil, &n.Identity)
	if err != nil && (named || !errors.Is(err, fs.ErrNotExist)) {
		err = fmt.Errorf("no answer at %s: %w", filepath.Join(dir, SocketName), cause(err))
	}
	return n, err
}
