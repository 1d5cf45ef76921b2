package mgmt

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// apiError is an error response (management-api §9).
type apiError struct {
	status int
	kind   string // the body's "error" field; "" means no body
	reason value
}

// Error formats the error for logs.
func (r *apiError) Error() string {
	return fmt.Sprintf("%d %s: %s", r.status, r.kind, r.reason.JSON())
}

// statusError returns an error response without a body, except that a 404 always gets one.
func statusError(status int) *apiError { return &apiError{status: status} }

// badRequest returns a 400 error for invalid input.
func badRequest(format string, args ...any) *apiError {
	return &apiError{http.StatusBadRequest, "bad_request", str(fmt.Sprintf(format, args...))}
}

// badValue returns a 400 error whose reason is a pair, such as ["not_boolean","yes"].
func badValue(what, got string) *apiError {
	return &apiError{http.StatusBadRequest, "bad_request", list(str(what), str(got))}
}

// unauthorised returns a 401 error for a caller who lacks permission.
func unauthorised(text string) *apiError {
	return &apiError{http.StatusUnauthorized, "not_authorised", str(text)}
}

// notFound returns the 404 error for a missing object named in the path.
func notFound() *apiError { return &apiError{status: http.StatusNotFound} }

// notFoundWhy returns a 404 error with a reason, for a failure during an operation.
func notFoundWhy(reason string) *apiError {
	return &apiError{http.StatusNotFound, "not_found", str(reason)}
}

// noVhost returns the error for a change in a virtual host that does not exist.
func noVhost() *apiError { return notFoundWhy("vhost_not_found") }

// writeError sends the response for a handler's error. Unexpected errors are logged and reported as
// 500.
func (c *call) writeError(err error) {
	r := c.toAPIError(err)
	switch {
	case r.status == http.StatusNotFound && r.kind == "":
		r = &apiError{r.status, "Object Not Found", str("Not Found")}
	case r.kind == "":
		c.w.Header().Set("Content-Length", "0")
		c.w.WriteHeader(r.status)
		return
	}
	_ = c.respond(r.status, func(e *encoder) {
		obj(m("error", str(r.kind)), m("reason", r.reason)).Write(e, nil)
	})
}

// toAPIError converts any error to an API error.
func (c *call) toAPIError(err error) *apiError {
	var r *apiError
	if errors.As(err, &r) {
		return r
	}
	if wire := (*amqp.Error)(nil); errors.As(err, &wire) {
		return fromAMQPError(wire)
	}
	if bad := (*policy.InvalidError)(nil); errors.As(err, &bad) {
		return validationError(bad.Faults)
	}
	if m := (*meta.Error)(nil); errors.As(err, &m) && !errors.Is(m, meta.ErrDecode) {
		return fromMetaError(m)
	}
	if errors.Is(err, cluster.ErrNoLeader) || errors.Is(err, cluster.ErrUnknown) || errors.Is(err, broker.ErrClosed) {
		return &apiError{http.StatusServiceUnavailable, "service_unavailable", str(err.Error())}
	}
	c.s.log.Error("an HTTP request failed", "method", c.r.Method, "path", amqp.Cut(c.r.URL.EscapedPath(), maxLogged), "error", err)
	return &apiError{status: http.StatusInternalServerError}
}

// maxLogged is how many bytes of a path are logged.
const maxLogged = 1024

// fromAMQPError converts the error of a declaration or deletion. The text omits the name of the AMQP
// code. The publish and get handlers convert their own errors (management-api §9.2, §11).
func fromAMQPError(e *amqp.Error) *apiError {
	switch e.Code {
	case amqp.CodeAccessRefused:
		return unauthorised("Access refused.")
	case amqp.CodeNotFound:
		return notFoundWhy(e.Text)
	case amqp.CodeConnectionForced: // sent to a client whose virtual host was deleted
		return noVhost()
	}
	return badRequest("%s", e.Text)
}

// validationError returns the error for an invalid policy or parameter. The text is HTML-escaped
// (management-api §14.2).
func validationError(faults []string) *apiError {
	return badRequest("%s", escapeHTML(validationFailed(faults)))
}

// unescaped converts a validation error without HTML escaping, as some endpoints do.
func unescaped(err error) error {
	var bad *policy.InvalidError
	if errors.As(err, &bad) {
		return badRequest("%s", validationFailed(bad.Faults))
	}
	return err
}

// validationFailed formats validation errors as RabbitMQ does.
func validationFailed(faults []string) string {
	return "Validation failed\n\n" + strings.Join(faults, "\n") + "\n"
}

// escapeHTML escapes like RabbitMQ, which leaves quotation marks alone.
func escapeHTML(text string) string {
	return strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(text)
}

// fromMetaError converts an error about a missing or conflicting object.
func fromMetaError(e *meta.Error) *apiError {
	switch {
	case errors.Is(e, meta.ErrNotFound) && e.Kind == "vhost":
		return noVhost()
	case errors.Is(e, meta.ErrNotFound):
		return notFound()
	}
	return badRequest("%s", e.Error())
}
