package mgmt

import (
	"slices"

	"amqpd/cluster/meta"
)

var topicPermissionShape = shape[*meta.TopicPermission]{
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
