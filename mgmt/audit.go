package mgmt

import (
	"net/http"

	"amqpd/broker"
)

// audited writes an audit record of an action by the caller. Changes to definitions and queues need no
// call: the broker audits them itself.
func (c *call) audited(action, vhost, object, detail string) {
	c.s.broker.Audit(broker.AuditEvent{Actor: c.actor(), Action: action, Vhost: vhost, Object: object, Detail: detail})
}

// auditDenial records that an authenticated user was denied a change or an export. Read-only requests
// are not recorded, because consoles send them every few seconds.
func (c *call) auditDenial(r *apiError) {
	if r.status != http.StatusUnauthorized || c.user.Name == "" || !c.isWrite() && c.route.media&queryLogin == 0 {
		return
	}
	reason := "Access refused."
	if r.reason.kind == kindString {
		reason = r.reason.s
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
