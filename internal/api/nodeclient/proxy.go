package nodeclient

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// A URL may lead through a reverse proxy, an ingress or a login gateway, which sometimes answers by itself. Traefik says 404
// while a node restarts, and nginx says 401 for a login of its own. Whoever took those for the node's answers would conclude
// that a queue was deleted, or that a cluster serves no clients. This file tells the two kinds of answer apart, and every
// request of a Client passes through it. So an Error, and a success, are always the node's.

// ProxyError is an answer that did not come from the node. It says nothing about the node or its objects, and leaves open
// whether the node has carried out the request. HasStatus is false for a ProxyError.
type ProxyError struct {
	Status   int
	Location string // where a redirect leads
}

// Error describes the answer. It leaves out the body, which is usually a page of HTML.
func (e *ProxyError) Error() string {
	status := strings.TrimSpace(fmt.Sprintf("%d %s", e.Status, http.StatusText(e.Status)))
	switch {
	case e.Location != "":
		return fmt.Sprintf("the address redirects to %s (%s); if the node is there, use that address in the URL", e.Location, status)
	case e.Status == http.StatusRequestEntityTooLarge:
		return fmt.Sprintf("a proxy has answered %q in place of the node; raise its limit on bodies, which is client_max_body_size in nginx", status)
	}
	return fmt.Sprintf("a proxy or another server has answered %q in place of the node", status)
}

// FromProxy reports whether err is a ProxyError.
func FromProxy(err error) bool {
	_, is := errors.AsType[*ProxyError](err)
	return is
}

// newProxyError describes an answer that is not the node's.
func newProxyError(got *http.Response) *ProxyError {
	e := &ProxyError{Status: got.StatusCode}
	to, err := got.Location()
	if err == nil && isRedirect(got) {
		e.Location = to.Scheme + "://" + to.Host + to.EscapedPath() // the query of a login page may hold a token
	}
	return e
}

func isRedirect(got *http.Response) bool { return got.StatusCode/100 == 3 }

// hasNodeHeaders reports whether an answer has the headers that every release of amqpd puts on every answer of its API. A
// proxy may add one of those headers to its own pages, or add values to Vary, so both headers must match.
func hasNodeHeaders(got *http.Response) bool {
	vary := strings.ToLower(strings.Join(got.Header.Values("Vary"), ","))
	policy := strings.Join(got.Header.Values("Content-Security-Policy"), ",")
	return strings.Contains(vary, "accept,") && strings.Contains(vary, "origin") && strings.Contains(policy, "default-src 'none'")
}

// isNodeSuccess reports whether the node has sent an answer with a status of 2xx, and not a proxy that shows a maintenance
// page or a login form. RabbitMQ lacks amqpd's headers, and a proxy may replace them, so the headers are only required once
// an earlier answer has had them. They are never required of JSON, because a node that leaves its cluster sends its last answer
// without them.
func (n *Client) isNodeSuccess(got *http.Response) bool {
	if hasNodeHeaders(got) {
		n.sawNodeHeaders.Store(true)
		return true
	}
	media := got.Header.Get("Content-Type")
	isPage := got.StatusCode == http.StatusOK && strings.HasPrefix(media, "text/html")
	return media == "application/json" || media == RawPage || (!isPage && !n.sawNodeHeaders.Load())
}

// isNodeRefusal reports whether the node has sent an error response. Without amqpd's headers, the response must have one of
// the forms that RabbitMQ's API gives its errors (management-api §9).
func isNodeRefusal(got *http.Response, body []byte) bool {
	switch {
	case isRedirect(got):
		return false
	case hasNodeHeaders(got):
		return true
	case len(body) == 0:
		return got.StatusCode == http.StatusMethodNotAllowed || got.StatusCode == http.StatusInternalServerError
	}
	var told struct{ Status, Reason any }
	err := json.Unmarshal(body, &told)
	return err == nil && told.Reason != nil && (told.Status == nil || told.Status == "failed") // the latter is a health check
}
