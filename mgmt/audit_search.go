package mgmt

import (
	"net/http"
	"strconv"
	"time"

	"amqpd/audit"
)

// Records of a page.
const (
	defaultAuditPage = 100
	maxAuditPage     = 1000
)

// auditInputs are what a query may have.
var auditInputs = []input{
	{name: "node", kind: "string", doc: "The node whose trail is searched; the one that answers unless given"},
	{name: "user", kind: "string", doc: "Who acted, or the name that a refused login claimed"},
	{name: "action", kind: "string", doc: "An action such as queue.delete, or queue for all actions on queues"},
	{name: "vhost", kind: "string", doc: "The virtual host"},
	{name: "outcome", kind: "string", doc: "How it ended", choices: []string{"done", "refused"}},
	{name: "text", kind: "string", doc: "What any field has to contain, without regard to case"},
	{name: "from", kind: "string", doc: "The earliest time, as in RFC 3339 or in milliseconds since 1970"},
	{name: "to", kind: "string", doc: "The first time that is too late, in the same form"},
	{name: "limit", kind: "integer", doc: "Records of a page, up to 1000; 100 unless given"},
	{name: "cursor", kind: "string", doc: "The cursor of the page before"},
}

// getAudit answers GET /api/audit, which RabbitMQ does not have: a page of this node's audit trail.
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
	return c.answer(http.StatusOK, func(e *encoder) {
		e.begin('{')
		e.member("node", str(c.s.broker.NodeName()), nil)
		e.member("problem", problem, nil)
		e.member("cursor", cursor, nil)
		e.key("records")
		e.begin('[')
		for i := range page.Records {
			e.element(of(auditObject(&page.Records[i])), nil)
		}
		e.end(']')
		e.end('}')
	})
}

func auditObject(r *audit.Record) object {
	return obj(m("id", whole(r.ID)), m("timestamp", whole(r.Time.UnixMilli())), m("action", str(r.Action)), m("outcome", str(r.Outcome)),
		m("user", str(r.User)), m("peer", str(r.Peer)), m("via", str(r.Via)), m("vhost", str(r.Vhost)), m("object", str(r.Object)),
		m("detail", str(r.Detail)), m("reason", str(r.Reason)))
}

// auditQuery reads the parameters.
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

// queryTime reads a parameter that is a time, the zero time when it is not there.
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
