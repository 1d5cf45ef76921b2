package mgmt

import (
	"errors"
	"net/http"
	"slices"

	"amqpd/internal/auth"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
)

var permissionShape = jsonshape.Of[*meta.Permission]{
	{"user", func(p *meta.Permission) value { return str(p.User) }},
	{"vhost", func(p *meta.Permission) value { return str(p.Vhost) }},
	{"configure", func(p *meta.Permission) value { return str(p.Configure) }},
	{"write", func(p *meta.Permission) value { return str(p.Write) }},
	{"read", func(p *meta.Permission) value { return str(p.Read) }},
	{"without_effect", func(p *meta.Permission) value { return withoutEffect(p.Configure, p.Write, p.Read) }},
}

// permissions handles GET /api/permissions.
func permissions(c *call) error {
	rows := []*meta.Permission{}
	for v := range c.view().Vhosts() {
		rows = slices.AppendSeq(rows, c.view().Permissions(v.Name))
	}
	return items(c, permissionShape, rows)
}

// vhostPermissions handles GET /api/vhosts/{vhost}/permissions.
func vhostPermissions(c *call) error {
	v, err := c.vhost()
	if err != nil {
		return err
	}
	return items(c, permissionShape, slices.Collect(c.view().Permissions(v.Name)))
}

// userPermissions handles GET /api/users/{user}/permissions.
func userPermissions(c *call) error {
	u, err := c.userOfPath()
	if err != nil {
		return err
	}
	return items(c, permissionShape, slices.Collect(c.view().UserPermissions(u.Name)))
}

// permission handles GET /api/permissions/{vhost}/{user}.
func permission(c *call) error {
	p, exists := c.view().Permission(c.path("user"), c.path("vhost"))
	if !exists {
		return notFound()
	}
	return single(c, permissionShape, p)
}

// putPermission handles PUT /api/permissions/{vhost}/{user}.
func putPermission(c *call) error {
	b, err := c.bodyWith("configure", "write", "read")
	if err != nil {
		return err
	}
	p := meta.Permission{User: c.path("user"), Vhost: c.path("vhost")}
	if err := c.vhostAndUser(); err != nil {
		return err
	}
	if err := b.permission(&p); err != nil {
		return err
	}
	_, exists := c.view().Permission(p.User, p.Vhost)
	if err := c.applyIf(c.vhostAndUser, meta.PutPermission{Permission: p}); err != nil {
		return err
	}
	return c.created(!exists)
}

// vhostAndUser fails unless both the virtual host and the user in the path exist.
func (c *call) vhostAndUser() error {
	_, vhost := c.view().Vhost(c.path("vhost"))
	_, user := c.view().User(c.path("user"))
	if !vhost || !user {
		return badRequest("vhost_or_user_not_found")
	}
	return nil
}

// permission fills in the three patterns, which must compile.
func (b body) permission(p *meta.Permission) error {
	if err := b.require("configure", "write", "read"); err != nil {
		return err
	}
	for _, part := range []struct {
		key  string
		into *string
	}{{"configure", &p.Configure}, {"write", &p.Write}, {"read", &p.Read}} {
		if err := b.pattern(part.key, part.into, codes); err != nil {
			return err
		}
	}
	return nil
}

// pattern reads and validates a regular expression. show formats it for the error response.
func (b body) pattern(key string, into *string, show func(string) value) (err error) {
	if *into, err = b.mandatoryText(key); err != nil {
		return err
	}
	bad := (*policy.PatternError)(nil)
	if errors.As(auth.CheckPatterns(*into), &bad) {
		return &apiError{http.StatusBadRequest, "bad_request",
			list(str("invalid_regexp"), show(*into), list(codes(bad.Message), integer(bad.Offset)))}
	}
	return nil
}

// codes returns a string as a list of its bytes, as RabbitMQ does in some errors (management-api
// §2.3).
func codes(text string) value {
	items := make(jsonshape.Array, len(text))
	for i := range len(text) {
		items[i] = integer(text[i])
	}
	return of(items)
}

// deletePermission handles DELETE /api/permissions/{vhost}/{user}.
func deletePermission(c *call) error {
	return c.done(c.apply(meta.DeletePermission{User: c.path("user"), Vhost: c.path("vhost")}))
}

var topicPermissionShape = jsonshape.Of[*meta.TopicPermission]{
	{"user", func(p *meta.TopicPermission) value { return str(p.User) }},
	{"vhost", func(p *meta.TopicPermission) value { return str(p.Vhost) }},
	{"exchange", func(p *meta.TopicPermission) value { return str(p.Exchange) }},
	{"write", func(p *meta.TopicPermission) value { return str(p.Write) }},
	{"read", func(p *meta.TopicPermission) value { return str(p.Read) }},
	{"without_effect", func(p *meta.TopicPermission) value { return withoutEffect(p.Write, p.Read) }},
}

// topicPermissions handles GET /api/topic-permissions.
func topicPermissions(c *call) error {
	rows := []*meta.TopicPermission{}
	for v := range c.view().Vhosts() {
		rows = slices.AppendSeq(rows, c.view().VhostTopicPermissions(v.Name))
	}
	return items(c, topicPermissionShape, rows)
}

// vhostTopicPermissions handles GET /api/vhosts/{vhost}/topic-permissions.
func vhostTopicPermissions(c *call) error {
	v, err := c.vhost()
	if err != nil {
		return err
	}
	return items(c, topicPermissionShape, slices.Collect(c.view().VhostTopicPermissions(v.Name)))
}

// userTopicPermissions handles GET /api/users/{user}/topic-permissions.
func userTopicPermissions(c *call) error {
	u, err := c.userOfPath()
	if err != nil {
		return err
	}
	rows := []*meta.TopicPermission{}
	for v := range c.view().Vhosts() {
		rows = slices.AppendSeq(rows, c.view().TopicPermissions(u.Name, v.Name))
	}
	return items(c, topicPermissionShape, rows)
}

// topicPermission handles GET /api/topic-permissions/{vhost}/{user}. A trailing exchange name is
// accepted and ignored (management-api §6.2).
func topicPermission(c *call) error {
	rows := slices.Collect(c.view().TopicPermissions(c.path("user"), c.path("vhost")))
	if len(rows) == 0 {
		return notFound()
	}
	return items(c, topicPermissionShape, rows)
}

// putTopicPermission handles PUT /api/topic-permissions/{vhost}/{user}. The exchange need not exist.
// The status is 201 only for the user's first topic permission in the virtual host.
func putTopicPermission(c *call) error {
	b, err := c.bodyWith("exchange", "write", "read")
	if err != nil {
		return err
	}
	if err := c.vhostAndUser(); err != nil {
		return err
	}
	p := meta.TopicPermission{User: c.path("user"), Vhost: c.path("vhost")}
	if p.Exchange, err = b.mandatoryText("exchange"); err != nil {
		return err
	}
	if err := b.pattern("write", &p.Write, str); err != nil {
		return err
	}
	if err := b.pattern("read", &p.Read, str); err != nil {
		return err
	}
	first := len(slices.Collect(c.view().TopicPermissions(p.User, p.Vhost))) == 0
	if err := c.applyIf(c.vhostAndUser, meta.PutTopicPermission{Permission: p}); err != nil {
		return err
	}
	return c.created(first)
}

// deleteTopicPermissions handles DELETE /api/topic-permissions/{vhost}/{user}.
func deleteTopicPermissions(c *call) error {
	return c.done(c.apply(meta.DeleteTopicPermission{User: c.path("user"), Vhost: c.path("vhost"), All: true}))
}

// deleteTopicPermission deletes the permission for one exchange. It responds with 404 only if the user
// has no topic permission in the virtual host.
func deleteTopicPermission(c *call) error {
	user, vhost := c.path("user"), c.path("vhost")
	for range c.view().TopicPermissions(user, vhost) {
		if _, exists := c.view().TopicPermission(user, vhost, c.exchange("exchange")); !exists {
			return c.noContent()
		}
		return c.done(c.apply(meta.DeleteTopicPermission{User: user, Vhost: vhost, Exchange: c.exchange("exchange")}))
	}
	return notFound()
}
