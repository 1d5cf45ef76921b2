package mgmt

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"amqpd/internal/api/audit"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/broker"
)

// audited writes an audit record of an action by the caller. Changes to definitions and queues need no
// call: the broker audits them itself.
func (c *call) audited(action, vhost, object, detail string) {
	c.s.broker.Audit(broker.AuditEvent{Actor: c.actor(), Action: action, Vhost: vhost, Object: object, Detail: detail})
}

// operationKinds lists the commands that send nodeclient.OperationHeader.
var operationKinds = []string{"apply", "restore", "migrate", "promote", "switch", "recover"}

// operation returns the run of a command that the request belongs to, if the request names one.
func (c *call) operation() broker.Operation {
	text := c.r.Header.Get(nodeclient.OperationHeader)
	if text == "" || len(text) > 4096 {
		return broker.Operation{}
	}
	fields, _ := url.ParseQuery(text) // a malformed part is left out
	o := broker.Operation{Kind: fields.Get("kind"), Name: fields.Get("name"), ID: fields.Get("id")}
	if o.ID == "" || !slices.Contains(operationKinds, o.Kind) {
		return broker.Operation{}
	}
	return o
}

// auditDenial records that an authenticated user was denied a change or an export. Read-only requests
// are not recorded, because consoles send them every few seconds.
func (c *call) auditDenial(r *apiError) {
	if r.status != http.StatusUnauthorized || c.user.Name == "" || !c.isWrite() && c.route.media&queryLogin == 0 && c.route.path != "/api/backup" {
		return
	}
	reason := "Access refused."
	if text, ok := r.reason.AsString(); ok {
		reason = text
	}
	e := broker.AuditEvent{Actor: c.actor(), Action: "http.request", Object: c.route.path, Detail: c.r.Method, Refused: reason}
	if c.has("vhost") {
		e.Vhost = c.path("vhost")
	}
	c.s.broker.Audit(e)
}

// isWrite reports whether the request's method may change state.
func (c *call) isWrite() bool {
	return c.r.Method != http.MethodGet && c.r.Method != http.MethodHead && c.r.Method != http.MethodOptions
}

// Page sizes, in records.
const (
	defaultAuditPage = 100
	maxAuditPage     = 1000
)

// auditInputs describes the query parameters of GET /api/audit.
var auditInputs = []input{
	{name: "node", kind: "string", doc: "The node whose trail is searched; default: the responding node"},
	{name: "user", kind: "string", doc: "The acting user, or the name given in a failed login"},
	{name: "action", kind: "string", doc: "An action such as queue.delete, or queue for all actions on queues"},
	{name: "vhost", kind: "string", doc: "The virtual host"},
	{name: "outcome", kind: "string", doc: "The outcome", choices: []string{"done", "refused"}},
	{name: "text", kind: "string", doc: "Text that any field must contain, ignoring case"},
	{name: "from", kind: "string", doc: "Start of the period, in RFC 3339 or Unix milliseconds"},
	{name: "to", kind: "string", doc: "End of the period (exclusive), in the same format"},
	{name: "limit", kind: "integer", doc: "Records per page, up to 1000; default 100"},
	{name: "cursor", kind: "string", doc: "The cursor returned with the previous page"},
}

// getAudit handles GET /api/audit, an amqpd extension. It returns one page of this node's audit trail.
func getAudit(c *call) error {
	query, err := c.auditQuery()
	if err != nil {
		return err
	}
	if c.s.trail == nil {
		return notFoundWhy("This node keeps no audit trail.")
	}
	page := c.s.trail.Search(query)
	cursor, problem := null, null
	if page.Next != 0 {
		cursor = str(strconv.FormatUint(page.Next, 10))
	}
	if page.Problem != nil {
		problem = str(page.Problem.Error())
	}
	return c.respond(http.StatusOK, func(e *encoder) {
		e.Begin('{')
		e.Member("node", str(c.s.broker.NodeName()), nil)
		e.Member("problem", problem, nil)
		e.Member("cursor", cursor, nil)
		e.Key("records")
		e.Begin('[')
		for i := range page.Records {
			e.Element(of(auditObject(&page.Records[i])), nil)
		}
		e.End(']')
		e.End('}')
	})
}

func auditObject(r *audit.Record) object {
	return obj(m("id", integer(r.ID)), m("timestamp", integer(r.Time.UnixMilli())), m("action", str(r.Action)), m("outcome", str(r.Outcome)),
		m("user", str(r.User)), m("peer", str(r.Peer)), m("via", str(r.Via)), m("vhost", str(r.Vhost)), m("object", str(r.Object)),
		m("detail", str(r.Detail)), m("reason", str(r.Reason)))
}

// auditQuery parses the query parameters.
func (c *call) auditQuery() (q audit.Query, err error) {
	q = audit.Query{User: c.query("user"), Action: c.query("action"), Vhost: c.query("vhost"), Outcome: c.query("outcome"), Text: c.query("text")}
	if q.Outcome != "" && q.Outcome != "done" && q.Outcome != "refused" {
		return q, badRequest("Invalid value for outcome: %s. Use done or refused.", q.Outcome)
	}
	limit, err := c.queryNumber("limit", defaultAuditPage)
	if err != nil {
		return q, err
	}
	if limit < 1 || limit > maxAuditPage {
		return q, badRequest("Invalid value for limit: %d. Use 1 to %d.", limit, maxAuditPage)
	}
	q.Limit = int(limit)
	if q.Before, err = c.queryNumber("cursor", 0); err != nil {
		return q, err
	}
	if q.From, err = c.queryTime("from"); err != nil {
		return q, err
	}
	q.To, err = c.queryTime("to")
	return q, err
}

// queryTime parses a query parameter as a time. It returns the zero time if the parameter is absent.
func (c *call) queryTime(name string) (time.Time, error) {
	text := c.query(name)
	if text == "" {
		return time.Time{}, nil
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return time.UnixMilli(ms), nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return t, badRequest("Invalid value for %s: %s. Use a time such as 2026-01-31T12:00:00Z, or milliseconds since 1970.", name, text)
	}
	return t, nil
}
