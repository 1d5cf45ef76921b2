package mgmt

import (
	"context"
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"amqpd/internal/auth"
	"amqpd/mgmt/findings"
	"amqpd/mgmt/nodes"
	"amqpd/mgmt/timeline"
)

// Page sizes, in events.
const (
	defaultTimelinePage = 100
	maxTimelinePage     = 1000
)

// partTimeout is how long a request waits for another node's part. It exceeds catchUpTimeout, so that the nodes of a
// cluster without a majority still answer.
const partTimeout = 2 * time.Second

// timelineInputs describes the query parameters of GET /api/timeline.
var timelineInputs = []input{
	{name: "from", kind: "string", doc: "Start of the period, in RFC 3339 or Unix milliseconds"},
	{name: "to", kind: "string", doc: "End of the period (exclusive), in the same format"},
	{name: "vhost", kind: "string", doc: "Only events in this virtual host"},
	{name: "scope", kind: "string", doc: "Only events in this virtual host, and those that belong to none, such as crashes"},
	{name: "queue", kind: "string", doc: "Only events of this queue, its bindings, its failovers, and policies that were set with a matching pattern"},
	{name: "exchange", kind: "string", doc: "Only events of this exchange and its bindings"},
	{name: "node", kind: "string", doc: "Only events about this node"},
	{name: "kind", kind: "string", doc: "Comma-separated kinds such as queue.purge, or first words such as alarm; a leading - excludes"},
	{name: "routine", kind: "boolean", doc: "false leaves out routine events, such as logins and declarations"},
	{name: "limit", kind: "integer", doc: "Events per page, up to 1000; default 100"},
	{name: "cursor", kind: "string", doc: "The cursor returned with the previous page"},
}

// getTimeline handles GET /api/timeline. A request from another node gets only this node's part.
func getTimeline(c *call) error {
	query, err := c.timelineQuery()
	if err != nil {
		return err
	}
	if c.proxied() {
		return c.sendJSON(c.ownPart(query))
	}
	all, silent := c.s.nodes.Nodes(), c.s.nodes.Silent()
	parts := make([]timeline.Part, len(all))
	ctx, cancel := context.WithTimeout(c.r.Context(), partTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for i := range all {
		switch n := &all[i]; {
		case n.ID == c.s.broker.ID():
		case !n.Running:
			parts[i].Problem = "it is down"
		case slices.Contains(silent, n.Name):
			parts[i].Problem = noAnswer
		default:
			request := c.requestTo(ctx, n)
			asking.Go(func() { parts[i] = c.s.fetchPart(request) })
		}
	}
	parts[slices.IndexFunc(all, func(n nodes.Node) bool { return n.ID == c.s.broker.ID() })] = c.ownPart(query)
	asking.Wait()

	page := timelinePage{Missing: []string{}, Reasons: map[string]string{}}
	for i, part := range parts {
		if part.Problem != "" {
			page.Missing = append(page.Missing, all[i].Name)
			page.Reasons[all[i].Name] = part.Problem
		}
	}
	var cursor string
	page.Events, cursor = timeline.Merge(parts, query)
	if cursor != "" {
		page.Cursor = &cursor
	}
	return c.sendJSON(page)
}

// timelinePage is the response of GET /api/timeline.
type timelinePage struct {
	Events  []timeline.Event  `json:"events"`
	Missing []string          `json:"missing_nodes"`
	Reasons map[string]string `json:"missing_reasons"` // by node
	Cursor  *string           `json:"cursor"`
}

func (c *call) sendJSON(v any) error {
	return c.respond(http.StatusOK, func(e *encoder) { e.Value(jsonOf(v), nil) })
}

// ownPart reads this node's trail with the caller's permissions. That scans the whole file, so it takes a turn.
func (c *call) ownPart(q *timeline.Query) timeline.Part {
	if c.s.trail == nil {
		return timeline.Part{Problem: "it keeps no history"}
	}
	v := c.viewer()
	if c.user.Outside.Decides() { // ask the login backend now, and not while the trail is locked
		enterable := map[string]bool{}
		for vhost := range c.view().Vhosts() {
			enterable[vhost.Name] = v.Administrator || v.MayEnter(vhost.Name)
		}
		v.MayEnter = func(vhost string) bool { return enterable[vhost] }
	}
	if c.takeTurn() != nil {
		return timeline.Part{Problem: noAnswer}
	}
	defer c.endTurn()
	part := timeline.Read(c.r.Context(), c.s.trail, c.s.broker.NodeName(), q, &timeline.Viewer{
		User: v.User, Administrator: v.Administrator, Monitor: v.Monitor, Policymaker: c.tags.Has(auth.Policymaker), MayEnter: v.MayEnter,
		SeesFinding: func(code, vhost, user string) bool {
			i := slices.IndexFunc(findings.Kinds, func(k *findings.Kind) bool { return k.Code == code })
			return i >= 0 && v.Sees(&findings.Finding{Key: findings.Key{Kind: findings.Kinds[i], Vhost: vhost, User: user}})
		},
	})
	if part.Problem != "" { // the error has a path, which is not for every user
		part.Problem = "its history file cannot be read or written; see its log"
	}
	return part
}

const noAnswer = "it did not answer"

// fetchPart sends a request to another node. The part's Problem says why that failed.
func (s *Server) fetchPart(r *http.Request) (part timeline.Part) {
	r.Method, r.RequestURI, r.Body, r.ContentLength = http.MethodGet, "", http.NoBody, 0
	r.Header.Del("Accept-Encoding")
	response, err := s.proxy.Transport.RoundTrip(r)
	if err != nil {
		return timeline.Part{Problem: noAnswer}
	}
	defer response.Body.Close()
	switch {
	case response.StatusCode == http.StatusNotFound:
		return timeline.Part{Problem: "it runs a release without the timeline"}
	case response.StatusCode != http.StatusOK:
		return timeline.Part{Problem: "it answered " + response.Status}
	case json.NewDecoder(response.Body).Decode(&part) != nil:
		return timeline.Part{Problem: noAnswer}
	}
	return part
}

// timelineQuery parses the query parameters.
func (c *call) timelineQuery() (*timeline.Query, error) {
	q := &timeline.Query{To: math.MaxInt64, Vhost: c.query("vhost"), Queue: c.query("queue"), Exchange: c.query("exchange"), Node: c.query("node")}
	q.Scope = c.query("scope")
	q.Kinds = strings.FieldsFunc(c.query("kind"), func(r rune) bool { return r == ',' || r == ' ' })
	switch routine := c.query("routine"); routine {
	case "", "true":
	case "false":
		q.NoRoutine = true
	default:
		return nil, badRequest("Invalid value for routine: %s. Use true or false.", routine)
	}
	limit, err := c.queryNumber("limit", defaultTimelinePage)
	if err != nil {
		return nil, err
	}
	if limit < 1 || limit > maxTimelinePage {
		return nil, badRequest("Invalid value for limit: %d. Use 1 to %d.", limit, maxTimelinePage)
	}
	q.Limit = int(limit)
	if cursor := c.query("cursor"); cursor != "" {
		var valid bool
		q.Before, valid = timeline.ParsePosition(cursor)
		if !valid {
			return nil, badRequest("Invalid value for cursor: %s. Use the cursor of the previous page.", cursor)
		}
	}
	for name, bound := range map[string]*int64{"from": &q.From, "to": &q.To} {
		at, err := c.queryTime(name)
		if err != nil {
			return nil, err
		}
		if !at.IsZero() {
			*bound = max(at.UnixMilli(), 0)
		}
	}
	if q.From > q.To {
		return nil, badRequest("The period ends before it begins: from must not be later than to.")
	}
	return q, nil
}
