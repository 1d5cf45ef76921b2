package mgmt

import (
	"net/http"
	"strings"
	"time"
)

// Restrictions disable parts of the API for everybody except the local operator, who uses the command
// line. The zero value restricts nothing.
type Restrictions struct {
	NoPasswords             bool          // disables password logins, both by header and in the console
	NoOperatorPolicyChanges bool          // operator policies cannot be set or deleted
	NoReplicaChanges        bool          // replicas of quorum queues cannot be added or removed
	ReferenceNeedsLogin     bool          // the API reference requires a login
	SessionLife             time.Duration // maximum age of a console session; 0 means 24 hours
}

// public reports whether the call's route needs no login.
func (c *call) public() bool {
	reference := c.route.path == "/api/index.html" || c.route.path == "/api/openapi.json"
	return c.route.access == open && !(reference && c.s.restrictions.ReferenceNeedsLogin)
}

// restricted rejects a change that the node's settings have disabled.
func (c *call) restricted() error {
	r, why := &c.s.restrictions, ""
	switch {
	case c.isOperator || c.route.method == http.MethodGet:
		return nil
	case r.NoOperatorPolicyChanges && strings.HasPrefix(c.route.path, "/api/operator-policies/"):
		why = "Broker settings disallow editing of operator policies."
	case r.NoReplicaChanges && strings.Contains(c.route.path, "/replicas/"):
		why = "Broker settings disallow quorum queue replica operations."
	default:
		return nil
	}
	return &apiError{http.StatusMethodNotAllowed, "method_not_allowed", str(why)}
}
