package mgmt

import (
	"net/http"
	"strings"
	"time"
)

// Restrictions turn parts of the API off for everybody but the operator, who uses the
// commands. The zero value restricts nothing.
type Restrictions struct {
	NoPasswords             bool          // no login by password, neither as a header nor in the console
	NoOperatorPolicyChanges bool          // operator policies cannot be set or deleted
	NoReplicaChanges        bool          // replicas of quorum queues cannot be added or removed
	ReferenceNeedsLogin     bool          // the reference of the API is not public
	SessionLife             time.Duration // after which a console session ends; 0: 24 hours
}

// public tells whether the call's route needs no login.
func (c *call) public() bool {
	reference := c.row.path == "/api/index.html" || c.row.path == "/api/openapi.json"
	return c.row.access == open && !(reference && c.s.restrictions.ReferenceNeedsLogin)
}

// restricted refuses a change that the node's settings have turned off.
func (c *call) restricted() error {
	r, why := &c.s.restrictions, ""
	switch {
	case c.operates || c.row.method == http.MethodGet:
		return nil
	case r.NoOperatorPolicyChanges && strings.HasPrefix(c.row.path, "/api/operator-policies/"):
		why = "Broker settings disallow editing of operator policies."
	case r.NoReplicaChanges && strings.Contains(c.row.path, "/replicas/"):
		why = "Broker settings disallow quorum queue replica operations."
	default:
		return nil
	}
	return &refusal{http.StatusMethodNotAllowed, "method_not_allowed", str(why)}
}
