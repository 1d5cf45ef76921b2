package mgmt

import (
	"errors"
	"net/http"
	"net/url"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/auth"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/nodes"
)

// call is the state of one request. It belongs to one goroutine and ends with the response.
type call struct {
	s       *Server
	w       http.ResponseWriter
	r       *http.Request
	control *http.ResponseController
	route   route
	caller  *broker.Caller // nil for a request that changes nothing
	batch   *batch         // nil unless the route is being run for a request of a batch

	names, values []string // the path variables
	parsedQuery   url.Values
	user          auth.User // the caller; empty on an open route
	tags          auth.Tags
	loginFailed   bool
	requestID     string             // see broker.Actor.Request
	isOperator    bool               // the caller is the local operator, not a user
	session       *sessionID         // the caller's session; nil for password logins
	presented     credentials        // what the caller logged in with
	enterable     map[string]bool    // if set, the virtual hosts that the caller may use
	definitions   *meta.View         // snapshot taken on first use
	taken         reservation        // memory reserved for the body
	hasTurn       bool               // see http_cpu.go
	version       func(*call) string // returns the present version of the object, if the request names one; see conditions.go
	isLive        bool               // it computes a live topic, whose use of the CPUs has limits of its own
}

// path returns a decoded path variable, which the route must declare.
func (c *call) path(name string) string {
	i := slices.Index(c.names, name)
	if i < 0 {
		panic("BUG: " + c.route.path + " has no variable " + name)
	}
	return c.values[i]
}

// has reports whether the path has a variable of that name.
func (c *call) has(name string) bool { return slices.Contains(c.names, name) }

// exchange returns a path variable as an exchange name: "amq.default" becomes "" (management-api
// §1.1).
func (c *call) exchange(name string) string {
	if x := c.path(name); x != "amq.default" {
		return x
	}
	return ""
}

// query returns the first value of a query parameter, or "" if it is absent.
func (c *call) query(name string) string {
	return c.queries().Get(name)
}

// queries returns the query, which is parsed once. Malformed parts are skipped.
func (c *call) queries() url.Values {
	if c.parsedQuery == nil {
		c.parsedQuery = c.r.URL.Query()
	}
	return c.parsedQuery
}

// view returns the definitions. The snapshot stays the same until the call changes them.
func (c *call) view() *meta.View {
	if c.definitions == nil {
		c.definitions = c.s.broker.Definitions()
	}
	return c.definitions
}

// all refreshes the wanted data from the other nodes and returns the cluster-wide view.
func (c *call) all(want nodes.Want) *nodes.All {
	if c.endTurn() {
		defer c.resumeTurn()
	}
	c.s.nodes.Look(want)
	return c.s.nodes
}

// vhost returns the virtual host named in the path, or a 404 error.
func (c *call) vhost() (*meta.Vhost, error) {
	v, exists := c.view().Vhost(c.path("vhost"))
	if !exists {
		return nil, notFound()
	}
	return v, nil
}

// apply changes the definitions on behalf of the caller. When it returns, the change is durable and in
// effect, and view reflects it.
func (c *call) apply(command meta.Command) error {
	err := c.ifUnchanged(func() error { return c.s.broker.ApplyFor(c.requester(), command) })
	c.definitions = nil
	return err
}

// applyIf applies a command that check has just accepted. If an object has been deleted in the
// meantime, it runs check again, so that the response does not depend on who won the race.
func (c *call) applyIf(check func() error, command meta.Command) error {
	err := c.apply(command)
	if errors.Is(err, meta.ErrNotFound) {
		if refused := check(); refused != nil {
			return refused
		}
	}
	return err
}

// agent returns a broker.Agent for the path's virtual host, with the caller's AMQP permissions.
func (c *call) agent() (*broker.Agent, error) {
	if err := c.requireVhost(); err != nil {
		return nil, err
	}
	vhost := c.path("vhost")
	if c.batch != nil && c.batch.agents[vhost] != nil {
		return c.batch.agents[vhost], nil
	}
	a, err := c.s.broker.AsUser(c.requester(), c.user, c.peer(), vhost)
	if c.batch != nil {
		c.batch.agents[vhost] = a
	}
	if gone := (*amqp.Error)(nil); errors.As(err, &gone) && gone.Code == amqp.CodeNotFound {
		return nil, noVhost()
	}
	return a, err
}
