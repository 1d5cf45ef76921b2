package nodeclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
)

// IdentityPath is where a node's control server returns its Identity.
const IdentityPath = "/control/"

// Client calls one node's management API.
type Client struct {
	Identity
	Base      *url.URL // with the user and password, if the node was named by a URL
	Dir       string   // the data directory, if the client uses the socket
	ViaPeer   bool     // the target is another node of the cluster than the node that answers
	ViaCookie bool     // connected through the cluster port, with the secret
	// TLSFiles has the parameters cacertfile, certfile and keyfile of the URL, which Base lacks.
	TLSFiles url.Values

	http           http.Client
	operation      string      // see BeginOperation
	sawNodeHeaders atomic.Bool // see isNodeSuccess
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
	// RabbitMQVersion is the version that the node announces.
	RabbitMQVersion string `json:"rabbitmq_version,omitempty"`
	// WaitsFor says what a node without a majority is waiting for, and what to do.
	WaitsFor string `json:"waits_for,omitempty"`
}

// Close closes the connection.
func (n *Client) Close() { n.http.CloseIdleConnections() }

// Path builds a management API path, escaping each part as one segment.
func Path(parts ...string) string {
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

// RawPage is the media type of a page of messages whose properties and bodies are not in JSON (mgmt/browse_raw.go).
const RawPage = "application/vnd.amqpd.messages"

// OperationHeader names the run of a command that a request belongs to, as a query string with kind, name and id.
const OperationHeader = "Amqpd-Operation"

// BeginOperation says that the following requests belong to one run of a command, which the timeline shows as one event.
// name is what the command works from, such as an archive. No request may be under way.
func (n *Client) BeginOperation(kind, name string) {
	n.operation = url.Values{"kind": {kind}, "name": {name}, "id": {rand.Text()}}.Encode()
}

// Do sends a request. body is encoded as JSON unless it is an io.Reader. The response is copied to answer
// if that is an io.Writer, and otherwise decoded into answer, unless that is nil.
func (n *Client) Do(ctx context.Context, method, path string, body, answer any) error {
	return n.Send(ctx, method, path, http.Header{}, body, answer)
}

// WithHeader is an answer for Do that also receives the response's header. Body is the usual answer.
type WithHeader struct {
	Header http.Header
	Body   any
}

// Send is like Do, with request headers.
func (n *Client) Send(ctx context.Context, method, path string, header http.Header, body, answer any) error {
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
	r, err := http.NewRequestWithContext(ctx, method, n.Base.String()+path, sent)
	if err != nil {
		return err
	}
	r.Header = header
	r.Header.Set("Content-Type", "application/json")
	if n.operation != "" {
		r.Header.Set(OperationHeader, n.operation)
	}
	got, err := n.exchange(r)
	if err != nil {
		return err
	}
	defer got.Body.Close()
	if whole, wantsHeader := answer.(*WithHeader); wantsHeader {
		whole.Header, answer = got.Header, whole.Body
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

// Open returns the body of a GET, which may take any time to arrive.
func (n *Client) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	return n.Stream(ctx, http.MethodGet, path, http.Header{}, nil)
}

// Stream is like Open for any method, with request headers. body is JSON, or nil.
func (n *Client) Stream(ctx context.Context, method, path string, header http.Header, body io.Reader) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, n.Base.String()+path, body)
	if err != nil {
		return nil, err
	}
	request.Header = header
	got, err := n.exchange(request)
	if err != nil {
		return nil, WithoutURL(err)
	}
	return got.Body, nil
}

// exchange sends a request, and returns the response if that is a success from the node. The node's refusal is an Error, and
// anybody else's answer is a ProxyError.
func (n *Client) exchange(request *http.Request) (*http.Response, error) {
	got, err := n.http.Do(request)
	if err != nil {
		n.http.CloseIdleConnections() // whatever has broken this connection has probably broken the idle connections too
		return nil, err
	}
	isDirect := n.Dir != "" || n.ViaCookie
	isSuccess := got.StatusCode < http.StatusMultipleChoices
	if isSuccess && (isDirect || n.isNodeSuccess(got)) {
		return got, nil
	}
	defer got.Body.Close()
	if isSuccess {
		return nil, newProxyError(got)
	}
	refusal := readError(got)
	if isDirect || isNodeRefusal(got, refusal.Body) {
		return nil, refusal
	}
	return nil, newProxyError(got)
}

// AddressOf returns the address at which this machine reaches a listener of the node. For a listener on all interfaces,
// that is the node's host, the URL's host or else localhost.
func (n *Client) AddressOf(host string, port int) string {
	host = strings.Trim(host, "[]")
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		switch {
		case n.ViaPeer || n.ViaCookie:
			_, host, _ = strings.Cut(n.Node, "@")
		case n.Dir == "":
			host = n.Base.Hostname()
		default:
			host = "127.0.0.1"
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// ClusterName returns the name of the node's cluster, with the address if a URL has named the node. Commands show the name
// before and after a change, so that a person notices a command that is aimed at the wrong cluster.
func (n *Client) ClusterName(ctx context.Context) string {
	var cluster struct{ Name string }
	_ = n.Do(ctx, http.MethodGet, "/api/cluster-name", nil, &cluster) // the node's name will do
	name := cmp.Or(cluster.Name, n.Node)
	if n.Dir == "" && !n.ViaCookie {
		name += " at " + n.Base.Host
	}
	return name
}
