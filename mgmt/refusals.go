package mgmt

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/protocol/refusal"
)

// getRefusals handles GET /api/refusals.
func getRefusals(c *call) error {
	all := c.all(0).Refusals()
	slices.SortFunc(all, refusal.LatestFirst)
	var rows []value
	for _, r := range all {
		if !c.isMonitor() && (r.User == "" || r.User != c.user.Name) {
			continue
		}
		rows = append(rows, of(obj(m("protocol", str(r.Protocol)), m("user", str(r.User)), m("address", str(r.Address)), m("vhost", str(r.Vhost)),
			m("reason", str(string(r.Reason))), m("object_kind", str(r.Kind)), m("object", str(r.Object)), m("text", str(r.Text)),
			m("connection_name", str(r.ConnectionName)), m("count", integer(r.Count)), m("first_at", integer(r.First)), m("last_at", integer(r.Last)),
			m("others", boolean(r.Others)))))
	}
	return c.respond(http.StatusOK, func(e *encoder) { e.Value(list(rows...), nil) })
}

// statusReasons has the reasons of the statuses that do not mean an invalid request.
var statusReasons = map[int]refusal.Reason{
	http.StatusUnauthorized: refusal.Permission, http.StatusForbidden: refusal.Permission, http.StatusNotFound: refusal.NotFound,
	http.StatusRequestEntityTooLarge: refusal.TooLarge, http.StatusTooManyRequests: refusal.Limit, http.StatusInternalServerError: refusal.Internal,
	http.StatusBadGateway: refusal.Unavailable, http.StatusServiceUnavailable: refusal.Unavailable, http.StatusGatewayTimeout: refusal.Unavailable,
}

// countRefusal counts the response e to a handler's error. It keeps the route and not the path, and no text of a
// validation, because both can hold a password.
func (c *call) countRefusal(err error, e *apiError) {
	if !c.isRefusal(e) {
		return
	}
	r := refusal.Refusal{Reason: statusReasons[e.status], Text: fmt.Sprintf("%d %s", e.status, http.StatusText(e.status))}
	if c.route.path != "" {
		r.Kind, r.Object = "route", c.route.method+" "+c.route.path
	}
	cause, ofBroker := errors.AsType[*amqp.Error](err)
	switch {
	case e.status == http.StatusNotFound && c.r.Method == http.MethodDelete:
		r.Reason = refusal.Routine
	case ofBroker:
		r = refusal.Of(cause)
	case e.asksForLogin():
		r.Reason = refusal.NoCredentials
	case e.status == http.StatusUnauthorized:
		why, _ := e.reason.AsString()
		r.Text += ": " + why
	case r.Reason == "":
		r.Reason = refusal.Invalid
	}
	who := refusal.Client{Protocol: "http", User: c.user.Name, Address: refusal.Host(c.r.RemoteAddr)}
	c.s.broker.Refusals().Add(who, r)
}

// isRefusal reports whether an error response is to be counted.
func (c *call) isRefusal(e *apiError) bool {
	switch {
	case c.loginFailed, c.isOperator, c.operator() != nil: // the broker counts logins
		return false
	case e.asksForLogin(): // that is how the console learns that it has no session
		return c.r.Header.Get(scriptHeader) == "" && c.r.Header.Get("Accept") != "text/event-stream"
	case c.session != nil: // the console checks its forms while they are filled in
		return e.status == http.StatusUnauthorized && c.isWrite()
	}
	return e.status != http.StatusNotFound || c.isWrite()
}

// asksForLogin reports whether r answers a request without credentials.
func (r *apiError) asksForLogin() bool { return r.status == http.StatusUnauthorized && r.kind == "" }
