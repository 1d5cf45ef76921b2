package mgmt

import (
	"slices"

	"amqpd/internal/api/limituse"
	"amqpd/mgmt/findings"
	"amqpd/mgmt/jsonshape"
)

// limitUse lists the cluster's limits and dates of expiry, with the other nodes' figures as of the last Look.
func (s *Server) limitUse() []limituse.Use { return s.nodes.LimitUse() }

// getLimitUse handles GET /api/limit-use.
func getLimitUse(c *call) error {
	rows := slices.DeleteFunc(c.all(0).LimitUse(), func(u limituse.Use) bool { return !c.seesLimit(u.Key) })
	return items(c, jsonshape.Of[limituse.Use]{
		{"limit", func(u limituse.Use) value { return str(u.Limit) }},
		{"scope", func(u limituse.Use) value { return str(u.Scope) }},
		{"name", func(u limituse.Use) value { return str(u.Name) }},
		{"vhost", func(u limituse.Use) value { return shownIf(u.Scope == limituse.Vhost, str(u.Name)) }},
		{"node", func(u limituse.Use) value { return jsonshape.StringOrMissing(u.Node) }},
		{"unit", func(u limituse.Use) value { return str(u.Unit) }},
		{"used", func(u limituse.Use) value { return shownIf(u.ExpiresAt == 0, integer(u.Used)) }},
		{"max", func(u limituse.Use) value { return shownIf(u.ExpiresAt == 0, integer(u.Max)) }},
		{"expires_at", func(u limituse.Use) value { return shownIf(u.ExpiresAt != 0, integer(u.ExpiresAt)) }},
		{"near", func(u limituse.Use) value { return boolean(u.Near() || u.ExpiresSoon(c.s.clock())) }},
		{"largest_user", func(u limituse.Use) value {
			return shownIf(c.isMonitor() || u.Largest.User == c.user.Name, jsonshape.StringOrMissing(findings.LargestHolder(&u)))
		}},
	}, rows)
}

func (c *call) seesLimit(k limituse.Key) bool {
	return c.isMonitor() || k.Scope == limituse.User && k.Name == c.user.Name || k.Scope == limituse.Vhost && c.mayEnter(k.Name)
}

// shownIf returns v if the condition holds, and otherwise omits it.
func shownIf(condition bool, v value) value {
	if condition {
		return v
	}
	return missing
}
