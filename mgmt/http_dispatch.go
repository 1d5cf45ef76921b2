package mgmt

import (
	"errors"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"amqpd/amqp"
)

// headers are set on every response (management-api §1); the console's files override some. No
// response allows another origin to read or embed it.
var headers = [][2]string{
	{"Vary", "accept, accept-encoding, origin"},
	{"Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'"},
	{"X-Content-Type-Options", "nosniff"},
	{"X-Frame-Options", "DENY"},
	{"Referrer-Policy", "no-referrer"},
	{"Cross-Origin-Resource-Policy", "same-origin"},
	{"Cache-Control", "no-cache"},
}

// redirects maps legacy and short paths to their targets (management-api §1).
var redirects = map[string]string{
	"/api": "/api/index.html", "/api/": "/api/index.html",
	"/cli": "/cli/index.html", "/cli/": "/cli/index.html",
	"/doc": "/api/index.html", "/doc/": "/api/index.html",
	"/stats": "/api/index.html", "/stats/": "/api/index.html", "/doc/stats.html": "/api/index.html",
	"/mgmt": "/", "/mgmt/": "/",
}

// ServeHTTP implements http.Handler. Every path is served both under the configured prefix, for
// reverse proxies, and without it.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if policy := s.restrictions.HSTS; policy != "" {
		w.Header().Set("Strict-Transport-Security", policy)
	}
	if s.prefix != "" && strings.HasPrefix(r.URL.Path+"/", s.prefix+"/") {
		http.StripPrefix(s.prefix, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s.serve(w, r, s.prefix)
		})).ServeHTTP(w, r)
		return
	}
	s.serve(w, r, "")
}

// serve handles a request whose prefix has been stripped.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, prefix string) {
	path := r.URL.EscapedPath()
	for _, h := range headers {
		w.Header().Set(h[0], h[1])
	}
	// A connection keeps the deadlines of its previous request, so each request sets its own. Test
	// recorders do not support deadlines, which is harmless.
	control, now := http.NewResponseController(w), time.Now()
	_ = control.SetReadDeadline(now.Add(bodyTimeout))
	_ = control.SetWriteDeadline(now.Add(bodyTimeout + writeTimeout))
	// A reply without a body is written after the return, and the request may have waited long for dead letters.
	defer func() { _ = control.SetWriteDeadline(time.Now().Add(writeTimeout)) }()
	to, moved := redirects[path]
	if path == "" && prefix != "" {
		to, moved = "/", true
	}
	if moved {
		w.Header().Set("Location", prefix+to)
		w.WriteHeader(http.StatusMovedPermanently)
		return
	}
	if path == signOnCallback && s.signOn != nil {
		c := &call{s: s, w: w, r: r, control: control}
		_ = c.backToConsole(c.finishSignOn())
		return
	}
	if !isAPIPath(path) {
		s.static.ServeHTTP(w, r)
		return
	}
	c := &call{s: s, w: w, r: r, control: control}
	if c.isWrite() {
		c.caller = s.broker.NewCaller(presence(r.Context()))
	}
	defer func() {
		c.endTurn()
		s.bodies.release(&c.taken)
		fault := recover()
		if fault == nil {
			return
		}
		if fault != http.ErrAbortHandler {
			s.log.Error("an HTTP handler failed", "method", r.Method, "path", amqp.Cut(path, maxLogged), "fault", fault, "stack", string(debug.Stack()))
		}
		panic(http.ErrAbortHandler) // closes the connection: part of the response may have been sent
	}()
	if err := s.dispatch(c, path); err != nil {
		r := c.toAPIError(err)
		c.auditDenial(r)
		c.countRefusal(err, r)
		c.writeError(r)
	}
}

// isAPIPath reports whether a path belongs to the route table rather than to the console.
func isAPIPath(path string) bool {
	return strings.HasPrefix(path, "/api/") || strings.HasPrefix(path, "/cli/")
}

// dispatch finds the call's route, checks access and runs the handler.
func (s *Server) dispatch(c *call, path string) error {
	segments, ok := splitPath(path)
	var found *leaf
	if ok {
		found, c.values = s.tree.find(segments)
	}
	if found == nil {
		return s.noSuchPath(c)
	}
	c.names = found.names
	if c.r.Method == http.MethodOptions {
		c.w.Header().Set("Allow", found.allow)
		c.w.WriteHeader(http.StatusOK)
		return nil
	}
	method := c.r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	if c.route, ok = found.routes[method]; !ok {
		c.w.Header().Set("Allow", found.allow)
		return statusError(http.StatusMethodNotAllowed)
	}
	s.broker.CatchUpIfSlow()
	if err := c.admit(); err != nil {
		return err
	}
	if err := c.negotiate(); err != nil {
		return err
	}
	if c.isWrite() {
		c.catchUp()
		defer s.nodes.Stale()
		if err := c.checkConditions(); err != nil {
			return err
		}
		return c.route.handle(c)
	}
	err := c.route.handle(c)
	if missing := (*apiError)(nil); errors.As(err, &missing) && missing.status == http.StatusNotFound && s.broker.Cluster() != nil {
		c.catchUp() // the object may have just been created on another node
		return c.route.handle(c)
	}
	return err
}

// noSuchPath handles a path without a route. Such a path allows GET, which returns 404, and OPTIONS
// (management-api §1).
func (s *Server) noSuchPath(c *call) error {
	switch c.r.Method {
	case http.MethodGet, http.MethodHead:
		return notFound()
	case http.MethodOptions:
		c.w.Header().Set("Allow", "HEAD, GET, OPTIONS")
		c.w.WriteHeader(http.StatusOK)
		return nil
	default:
		c.w.Header().Set("Allow", "HEAD, GET, OPTIONS")
		return statusError(http.StatusMethodNotAllowed)
	}
}
