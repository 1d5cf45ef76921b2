package mgmt

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/definitions/topology"
)

// A commit waits for the disks of a majority, so one request for each object would make a large file take minutes. A batch has
// many requests to one route. Each passes that route's own access check and handler, and then all share one commit.

var batchInputs = []input{
	{name: "requests", kind: "array", required: true, doc: "Up to 1000 requests with the same method, route and query", open: true, members: []input{
		{name: "method", kind: "string", required: true, doc: "The request's method"},
		{name: "path", kind: "string", required: true, doc: "Its path from /api on, with the query"},
		{name: "body", kind: "object", doc: "Its body"},
	}},
}

// batchable has the routes whose handlers do nothing after their change, and whose checks hold for many changes at once.
var batchable = map[string]bool{
	"PUT /api/vhosts/{vhost}":                                                   true,
	"PUT /api/users/{user}":                                                     true,
	"DELETE /api/users/{user}":                                                  true,
	"PUT /api/permissions/{vhost}/{user}":                                       true,
	"DELETE /api/permissions/{vhost}/{user}":                                    true,
	"PUT /api/topic-permissions/{vhost}/{user}":                                 true,
	"DELETE /api/topic-permissions/{vhost}/{user}/{exchange}":                   true,
	"PUT /api/global-parameters/{name}":                                         true,
	"DELETE /api/global-parameters/{name}":                                      true,
	"PUT /api/policies/{vhost}/{name}":                                          true,
	"DELETE /api/policies/{vhost}/{name}":                                       true,
	"PUT /api/exchanges/{vhost}/{exchange}":                                     true,
	"DELETE /api/exchanges/{vhost}/{exchange}":                                  true,
	"PUT /api/queues/{vhost}/{queue}":                                           true,
	"PATCH /api/queues/{vhost}/{queue}/arguments":                               true,
	"DELETE /api/queues/{vhost}/{queue}":                                        true,
	"POST /api/bindings/{vhost}/e/{source}/{type}/{destination}":                true,
	"DELETE /api/bindings/{vhost}/e/{source}/{type}/{destination}/{properties}": true,
}

// batch is what the requests of one batch share.
type batch struct {
	group    *broker.Group
	who      broker.Actor             // in the group
	agents   map[string]*broker.Agent // by virtual host
	patterns map[string]int           // the size of the group's policy patterns, by virtual host
}

// postBatch handles POST /api/topology/batch.
func postBatch(c *call) error {
	text, err := c.readAll()
	if err != nil {
		return err
	}
	var body topology.Batch[raw]
	if json.Unmarshal(text, &body) != nil || len(body.Requests) == 0 || len(body.Requests) > broker.MostInGroup {
		return badRequest("the body must be a JSON object with a list of 1 to %d requests", broker.MostInGroup)
	}
	who := c.requester()
	group := c.s.broker.NewGroup(who)
	if err := c.collect(body.Requests, &batch{group, who.In(group), map[string]*broker.Agent{}, map[string]int{}}); err != nil {
		return err
	}
	err = group.Commit()
	if errors.Is(err, broker.ErrGroupChanged) || errors.Is(err, cluster.ErrTooLarge) {
		return batchConflict(err.Error())
	}
	if err != nil {
		return c.batchError("the batch", err)
	}
	return c.noContent()
}

// collect passes the requests to their route, whose handler adds their changes to the batch.
func (c *call) collect(requests []topology.Call[raw], b *batch) error {
	outer, inner, w, route := c.r, *c.r, c.w, c.route
	defer func() {
		c.r, c.w, c.route, c.names, c.values, c.parsedQuery, c.batch = outer, w, route, nil, nil, nil, nil
	}()
	url := *outer.URL
	_, url.RawQuery, _ = strings.Cut(requests[0].Path, "?")
	inner.Method, inner.URL = requests[0].Method, &url
	c.r, c.w, c.parsedQuery, c.batch = &inner, &capture{header: http.Header{}}, nil, b
	var first *leaf
	for i, request := range requests {
		path, query, _ := strings.Cut(request.Path, "?")
		segments, _ := splitPath(path)
		found, values := c.s.tree.find(segments)
		first = cmp.Or(first, found)
		if found == nil || found != first || request.Method != inner.Method || query != url.RawQuery {
			return badRequest("request %d: all requests of a batch must have the same method, route and query", i+1)
		}
		c.route, c.names, c.values = found.routes[request.Method], found.names, values
		inner.Body, inner.ContentLength = io.NopCloser(bytes.NewReader(request.Body)), int64(len(request.Body))
		if err := c.handleInBatch(); err != nil {
			return c.batchError(fmt.Sprint("request ", i+1), err)
		}
	}
	return nil
}

// handleInBatch checks the caller's access to the present route, and runs its handler.
func (c *call) handleInBatch() error {
	name := c.route.method + " " + c.route.path
	switch {
	case c.r.Context().Err() != nil:
		return errClientLeft
	case !batchable[name]:
		return badRequest("this route cannot be in a batch")
	case name == "DELETE /api/queues/{vhost}/{queue}" && c.query("strict") != "true":
		return badRequest("a batch deletes a queue only with strict=true")
	case c.route.path == "/api/users/{user}" && c.path("user") == c.user.Name: // the batch may remove all other administrators
		return badRequest("a batch cannot change your own user")
	}
	if err := c.allowed(); err != nil {
		return err
	}
	return c.route.handle(c)
}

// batchError turns the refusal of a part of a batch into that of the whole. It keeps the status, unless that would say that the
// node has no route for batches.
func (c *call) batchError(part string, err error) error {
	r := c.toAPIError(err)
	if r.status >= http.StatusInternalServerError {
		return r
	}
	reason, isText := r.reason.AsString()
	if !isText {
		reason = http.StatusText(r.status)
	}
	if r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed {
		return batchConflict(part + ": " + reason)
	}
	return &apiError{r.status, r.kind, str(part + ": " + reason)}
}

func batchConflict(reason string) *apiError {
	return &apiError{http.StatusConflict, "conflict", str(reason)}
}
