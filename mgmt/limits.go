package mgmt

import (
	"errors"
	"strings"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
)

// limitsObject returns limits as an object, which is {} if there are none.
func limitsObject(limits []meta.Limit) object {
	o := object{}
	for _, l := range limits {
		o = append(o, m(l.Name, integer(l.Value)))
	}
	return o
}

// vhostLimits handles GET /api/vhost-limits and /api/vhost-limits/{vhost}.
func vhostLimits(c *call) error {
	vhosts, err := c.visibleVhosts()
	if err != nil {
		return err
	}
	rows := []*meta.Vhost{}
	for _, v := range vhosts {
		if len(v.Limits) > 0 {
			rows = append(rows, v)
		}
	}
	return items(c, jsonshape.Of[*meta.Vhost]{
		{"vhost", func(v *meta.Vhost) value { return str(v.Name) }},
		{"value", func(v *meta.Vhost) value { return of(limitsObject(v.Limits)) }},
	}, rows)
}

// putVhostLimit handles PUT /api/vhost-limits/{vhost}/{name}.
func putVhostLimit(c *call) error {
	raw, err := c.limitBody()
	if err != nil {
		return err
	}
	if err := c.requireVhost(); err != nil {
		return err
	}
	if err := policy.ValidateLimits(policy.VhostLimits, raw); err != nil {
		return unescaped(err)
	}
	n, _ := policy.Normalise(raw[c.path("name")]).(int64)
	return c.done(c.applyIf(c.requireVhost, meta.PutVhostLimit{Vhost: c.path("vhost"), Limit: meta.Limit{Name: c.path("name"), Value: n}}))
}

// requireVhost fails if the path's virtual host does not exist.
func (c *call) requireVhost() error {
	if _, exists := c.view().Vhost(c.path("vhost")); !exists {
		return noVhost()
	}
	return nil
}

// requireUser fails if the path's user does not exist.
func (c *call) requireUser() error {
	if _, exists := c.view().User(c.path("user")); !exists {
		return badValue("no_such_user", c.path("user"))
	}
	return nil
}

// limitBody reads {"value":...} and returns a map that holds the one limit named in the path.
func (c *call) limitBody() (map[string]any, error) {
	b, err := c.bodyWith("value")
	if err != nil {
		return nil, err
	}
	v, err := decodeAny(b["value"])
	if err != nil {
		return nil, err
	}
	return map[string]any{c.path("name"): v}, nil
}

// deleteVhostLimit handles DELETE /api/vhost-limits/{vhost}/{name}. It responds with 204 even if the
// limit was not set.
func deleteVhostLimit(c *call) error {
	return c.done(c.apply(meta.DeleteVhostLimit{Vhost: c.path("vhost"), Name: c.path("name")}))
}

// userLimits handles GET /api/user-limits and /api/user-limits/{user}.
func userLimits(c *call) error {
	rows := []*meta.User{}
	for u := range c.view().Users() {
		if len(u.Limits) > 0 && (!c.has("user") || u.Name == c.path("user")) {
			rows = append(rows, u)
		}
	}
	if c.has("user") {
		if _, err := c.userOfPath(); err != nil {
			return err
		}
	}
	return items(c, jsonshape.Of[*meta.User]{
		{"user", func(u *meta.User) value { return str(u.Name) }},
		{"value", func(u *meta.User) value { return of(limitsObject(u.Limits)) }},
	}, rows)
}

// checkUserLimits rejects invalid limits. Unlike other validation errors, its text has no "Validation
// failed" prefix (management-api §15).
func checkUserLimits(limits map[string]any) error {
	var bad *policy.InvalidError
	if errors.As(policy.ValidateLimits(policy.UserLimits, limits), &bad) {
		return badRequest("%s", strings.Join(bad.Faults, "\n"))
	}
	return nil
}

// putUserLimit handles PUT /api/user-limits/{user}/{name}.
func putUserLimit(c *call) error {
	raw, err := c.limitBody()
	if err != nil {
		return err
	}
	if err := c.requireUser(); err != nil {
		return err
	}
	if err := checkUserLimits(raw); err != nil {
		return err
	}
	n, _ := policy.Normalise(raw[c.path("name")]).(int64)
	return c.done(c.applyIf(c.requireUser, meta.PutUserLimit{User: c.path("user"), Limit: meta.Limit{Name: c.path("name"), Value: n}}))
}

// deleteUserLimit handles DELETE /api/user-limits/{user}/{name}. The name "all" clears every limit.
func deleteUserLimit(c *call) error {
	name := c.path("name")
	if name == "all" {
		name = ""
	}
	return c.done(c.apply(meta.DeleteUserLimit{User: c.path("user"), Name: name}))
}
