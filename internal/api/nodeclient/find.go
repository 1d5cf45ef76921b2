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

	"amqpd/internal/rabbitmq/rabbitenv"
)

// defaultDirs lists the data directories that are tried if none is given.
var defaultDirs = []string{"/var/lib/rabbitmq/amqpd", "/var/lib/rabbitmq", "/var/lib/amqpd", "/data", "/bitnami/rabbitmq/mnesia/amqpd", "./data", "./amqpd-data"}

// localClusterDirs are the data directories of "make cluster", which are tried next.
var localClusterDirs = []string{"./amqpd-cluster/node1", "./amqpd-cluster/node2", "./amqpd-cluster/node3"}

// ErrBadURL means that a URL is not that of a management API.
var ErrBadURL = errors.New("--url must be of the form http://user:password@host:15672")

// errOtherNode means that a node has answered, but that no member of its cluster has the wanted name.
var errOtherNode = errors.New("the node here is")

// Target says where a node is. A command gets its Target from Choose. The empty Target stands for the node of this machine.
type Target struct {
	Node        string // "" means whichever node is found
	DataDir     string
	URL         string
	Cookie      string        // the cluster's secret
	DialTimeout time.Duration // for the cluster port; 0 means the default

	isFromVariables bool // no flag has named the node
	// first is the cluster of AMQPD_URL or AMQPD_DATA_DIR, if the only flag is --node. Find looks for the node there first.
	first *Target
}

func (t Target) isEmpty() bool { return t.Node == "" && t.searches() }

// Unreachable is the error of Find.
type Unreachable struct {
	Cause error
	Down  bool // nothing listens in any place where the node was sought
}

// Error says what was tried.
func (u *Unreachable) Error() string { return u.Cause.Error() }

// Unwrap returns the cause.
func (u *Unreachable) Unwrap() error { return u.Cause }

// Find connects to the target's node, whose broker need not be running. If that node is down, Find fails.
func (t Target) Find(ctx context.Context) (*Client, error) {
	if t.first == nil {
		return t.find(ctx)
	}
	inCluster, anywhere := t, t
	inCluster.URL, inCluster.DataDir, anywhere.first = t.first.URL, t.first.DataDir, nil
	n, err := inCluster.find(ctx)
	if errors.Is(err, errOtherNode) || errors.Is(err, ErrBadURL) { // the flag wins over the variables
		elsewhere, failed := anywhere.find(ctx)
		if failed == nil {
			return elsewhere, nil
		}
	}
	return n, err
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
				err = n.selectTarget(ctx, t.required())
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
	isContradicted := t.DataDir != "" && errors.Is(failed, errOtherNode) // the directory and the name lead to two clusters
	if !isContradicted {
		if n := try(t.clusterPort()); n != nil {
			return n, nil
		}
	}
	if t.isFromVariables && t.Node != "" { // a variable is easily forgotten
		failed = errors.Join(fmt.Errorf("%s names %s", nodeVariable, t.Node), cmp.Or(failed, errors.New("no such node runs here")))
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

// nameVariables are RabbitMQ's variable for the node's name, and Bitnami's.
var nameVariables = []string{nodeVariable, "RABBITMQ_NODE_NAME"}

// name returns the name of the node that is wanted, or "". The node of this machine has the name that it is configured with.
func (t Target) name() string {
	if !t.isEmpty() {
		return t.Node
	}
	return rabbitenv.Get(nameVariables...)
}

// required returns the node name that the search must match, or "" if any node will do. rabbitmq-env.conf may belong to a
// RabbitMQ on the same machine, so a name in that file counts only if amqpd has data where the file puts it.
func (t Target) required() string {
	isInEnvironment := slices.ContainsFunc(nameVariables, func(name string) bool { return os.Getenv(name)+os.Getenv(name+"_FILE") != "" })
	if !t.isEmpty() || isInEnvironment || holdsNode(t.Dirs()[0]) {
		return t.name()
	}
	return ""
}

// holdsNode reports whether a node has its data in dir. That node need not be running.
func holdsNode(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "FORMAT"))
	return dir != "" && err == nil
}

// provesAbsence reports whether the error of one place means that no node runs there. A node of this machine would have answered on
// its socket, so it does not matter that its cluster port cannot be tried without a cookie.
func (t Target) provesAbsence(err error) bool {
	_, host, _ := strings.Cut(t.name(), "@")
	own, _ := os.Hostname()
	isLocal := (t.Node == "" || t.isFromVariables) && (host == "localhost" || sameNode(host, own))
	return errors.Is(err, syscall.ECONNREFUSED) || (isLocal && errors.Is(err, errNoCookie))
}

// searches reports whether the node is to be sought on this machine, because nothing says where the node is.
func (t Target) searches() bool { return t.URL == "" && t.DataDir == "" }

// place is one way to reach a node.
type place func(context.Context) (*Client, error)

// places returns the URL, or else the sockets on this machine, in the order in which they are tried.
func (t Target) places() []place {
	if t.URL != "" {
		return []place{func(ctx context.Context) (*Client, error) { return Remote(ctx, t.URL) }}
	}
	dirs := t.Dirs()
	if t.searches() && t.ownDir() == "" {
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
	if t.URL != "" || !strings.Contains(t.name(), "@") {
		return nil
	}
	return []place{func(ctx context.Context) (*Client, error) { return t.ByCookie(ctx, t.name()) }}
}

// Dirs returns the candidate data directories.
func (t Target) Dirs() []string {
	if t.first != nil && t.first.DataDir != "" {
		return []string{t.first.DataDir}
	}
	if dir := cmp.Or(t.DataDir, t.ownDir()); dir != "" {
		return []string{dir}
	}
	if dir := configuredDir(); dir != "" {
		return append([]string{dir}, defaultDirs...)
	}
	return defaultDirs
}

// ownDir returns configuredDir if a node has its data there, and no name can lead the search to the right node. Otherwise it
// returns "". While that node is down, a command must not take the node in the next of the usual places.
func (t Target) ownDir() string {
	dir := configuredDir()
	if t.Node != "" || !holdsNode(dir) {
		return ""
	}
	return dir
}

// configuredDir returns the data directory that RabbitMQ's variables give a node, or "".
func configuredDir() string {
	dir := rabbitenv.Get("RABBITMQ_MNESIA_DIR", "RABBITMQ_MNESIA_BASE")
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, "amqpd")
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
