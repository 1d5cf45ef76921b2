package mgmt

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"

	"amqpd/broker/auth"
	"amqpd/cluster"
	"amqpd/mgmt/nodes"
)

// A request about what another node has, such as the messages of a queue, is handed whole to
// that node, on a connection of the cluster. There it is a request like any other, by the same
// user from the same address, and the audit log is that node's. It is not handed on.
//
//	client ─► ServeHTTP ─► login ─► onQueueNode ─► handOver ══► ServeHTTP ─► handler
//	       ◄──────────────────────── as it comes ◄═══════════════════════════┘

// serviceHTTP is what requests are handed over on.
const serviceHTTP = "http"

// ProxyService belongs in cluster.Config.Private. Requests that are handed over carry passwords, and headers that
// say in whose name they are.
const ProxyService = serviceHTTP

// The headers of a request that was handed over. From anybody else they mean nothing.
const (
	handedUser     = "X-Amqpd-User"
	handedPeer     = "X-Amqpd-Peer"
	handedOperator = "X-Amqpd-Operator" // there is one where the user is the operator of another node
)

// dialPatience is how long a node may take to take a request.
const dialPatience = 3 * time.Second

// catchUpPatience is how long a request waits for what was agreed on before it came.
const catchUpPatience = time.Second

// handedKey marks the context of connections from other nodes.
type handedKey struct{}

// markHanded is a http.Server's ConnContext.
func markHanded(ctx context.Context, conn net.Conn) context.Context {
	if _, handed := conn.(*cluster.Accepted); handed {
		return context.WithValue(ctx, handedKey{}, true)
	}
	return ctx
}

// handed tells whether another node has handed the request over.
func (c *call) handed() bool { return c.r.Context().Value(handedKey{}) != nil }

// newProxy hands requests to nodes; the host of their address is a node's ID.
func (s *Server) newProxy() *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Rewrite: func(*httputil.ProxyRequest) {}, // handOver has made the request as it is to be
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				ctx, cancel := context.WithTimeout(ctx, dialPatience)
				defer cancel()
				id, _, _ := net.SplitHostPort(address)
				return s.broker.Cluster().Dial(ctx, id, serviceHTTP)
			},
			DisableKeepAlives:  true, // a request that changes something must not meet a connection that ends
			DisableCompression: true,
		},
		FlushInterval: -1,
		ErrorHandler: func(_ http.ResponseWriter, r *http.Request, err error) {
			*r.Context().Value(failedKey{}).(*error) = err
		},
	}
}

// failedKey is where in its context a request that is handed over finds what went wrong.
type failedKey struct{}

// errNodeDown is refused with where a node is to answer that is not there.
func errNodeDown(name string) error {
	return &refusal{http.StatusServiceUnavailable, "service_unavailable", str("node '" + name + "' is down or inaccessible")}
}

// onNamed runs a handler on the node of that name.
func (c *call) onNamed(name string, handle handler) error {
	n, _ := c.s.nodes.Named(name)
	return c.on(&n, handle)
}

// on runs a handler on a node.
func (c *call) on(n *nodes.Node, handle handler) error {
	if n.ID == c.s.broker.ID() || c.handed() {
		return handle(c)
	}
	if !n.Running {
		return errNodeDown(n.Name)
	}
	return c.handOver(n, c.w)
}

// handOver has another node answer.
func (c *call) handOver(n *nodes.Node, w http.ResponseWriter) error {
	var failed error
	r := c.r.Clone(context.WithValue(c.r.Context(), failedKey{}, &failed))
	r.URL = &url.URL{Scheme: "http", Host: n.ID, Path: c.r.URL.Path, RawPath: c.r.URL.RawPath, RawQuery: c.r.URL.RawQuery}
	r.Host = n.ID
	for _, own := range []string{"Authorization", "Cookie", "Connection"} { // the last names headers that go no further
		r.Header.Del(own)
	}
	r.Header.Set(handedUser, c.user.Name)
	r.Header.Set(handedPeer, c.actor().Peer)
	r.Header.Del(handedOperator)
	if c.operates {
		r.Header.Set(handedOperator, "true")
	}
	for _, h := range headers {
		w.Header().Del(h[0]) // the other node sets them
	}
	c.s.proxy.ServeHTTP(&patientWriter{w, c}, r)
	if failed == nil || c.r.Context().Err() != nil {
		return nil
	}
	c.s.log.Warn("a request could not be handed to another node", "node", n.Name, "error", failed)
	return errNodeDown(n.Name)
}

// patientWriter gives the client time for each piece of an answer, not for the whole.
type patientWriter struct {
	http.ResponseWriter
	c *call
}

func (w *patientWriter) Write(p []byte) (int, error) {
	_ = w.c.control.SetWriteDeadline(time.Now().Add(writeTimeout))
	return w.ResponseWriter.Write(p)
}

// Unwrap is for http.ResponseController.
func (w *patientWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// admitHanded lets a request in whose user another node knows.
func (c *call) admitHanded() error {
	c.r.RemoteAddr = c.r.Header.Get(handedPeer)
	c.catchUp()
	if c.r.Header.Get(handedOperator) != "" {
		c.operate(&operator{name: c.r.Header.Get(handedUser)})
		return c.allowed()
	}
	return c.be(c.r.Header.Get(handedUser))
}

// be makes a user the caller who has shown before who that is.
func (c *call) be(user string) error {
	u, exists := c.view().User(user)
	if !exists {
		return unauthorised("Not management user")
	}
	c.user, c.tags = auth.User{Name: u.Name, Tags: u.Tags}, auth.ParseTags(u.Tags)
	return c.allowed()
}

// catchUp waits until this node knows what others had agreed on when the request came: the
// client may have heard of it from them.
func (c *call) catchUp() {
	if cluster := c.s.broker.Cluster(); cluster != nil {
		ctx, cancel := context.WithTimeout(c.r.Context(), catchUpPatience)
		defer cancel()
		_ = cluster.Barrier(ctx) // where nobody leads, what this node knows has to do
		c.definitions = nil
	}
}

// handler answers a call.
type handler = func(*call) error

// onQueueNode runs a handler on the node that has the queue of the path.
func onQueueNode(handle handler) handler {
	return func(c *call) error {
		q, err := c.queue()
		if err != nil {
			return handle(c) // says so in its own way
		}
		n, _ := c.s.nodes.Named(c.s.nodes.NodeOf(q))
		if err = c.on(&n, handle); err != nil && !n.Running {
			return notFoundWhy("NOT_FOUND - home node '" + n.Name + "' of durable queue '" + q.Name + "' in vhost '" + q.Vhost + "' is down or inaccessible")
		}
		return err
	}
}

// onNode runs a handler on the node of the path.
func onNode(handle handler) handler {
	return func(c *call) error {
		n, there := c.s.nodes.Named(c.path("node"))
		switch {
		case there && n.Running:
			return c.on(&n, handle)
		case there && !c.changes():
			return c.answer(http.StatusOK, func(e *encoder) { e.value(str(notAvailable), nil) })
		}
		return notFound()
	}
}

// onAskedNode runs a handler on the node that the query names, or here.
func onAskedNode(handle handler) handler {
	return func(c *call) error {
		name := c.query("node")
		if name == "" {
			return handle(c)
		}
		n, there := c.s.nodes.Named(name)
		if !there {
			return notFound()
		}
		return c.on(&n, handle)
	}
}

// notAvailable stands for what a node that does not run cannot say.
const notAvailable = "not_available"

// onEachNode runs a handler here and on all other nodes that are there. The answer is this
// one's, unless another one cannot be reached.
func onEachNode(handle handler) handler {
	return func(c *call) error {
		var failed error
		if !c.handed() {
			c.r.Body, c.r.ContentLength = http.NoBody, 0 // there is no use for one
			for _, n := range c.s.nodes.Nodes() {
				if n.Running && n.ID != c.s.broker.ID() {
					w := &capture{header: http.Header{}}
					failed = errors.Join(failed, c.handOver(&n, w))
				}
			}
		}
		if failed != nil {
			return failed
		}
		return handle(c)
	}
}
