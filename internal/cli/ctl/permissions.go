package ctl

import (
	"net/http"

	"amqpd/internal/policy"
)

// permission is a user's permission in a virtual host, or topic permission on one of its exchanges.
type permission struct {
	User      string `json:"user,omitempty"`
	Vhost     string `json:"vhost,omitempty"`
	Exchange  string `json:"exchange,omitempty"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

// noVhost returns the failure for a virtual host that does not exist.
func noVhost(name string) error {
	return &failure{exitData, "Virtual host '" + name + "' does not exist"}
}

// requireVhost fails unless the virtual host named by the flags exists.
func (c *call) requireVhost() error {
	var found object
	err := c.get(path("vhosts", c.vhost), &found)
	if hasStatus(err, http.StatusNotFound) {
		return noVhost(c.vhost)
	}
	return err
}

// requireVhostAndUser fails unless both the virtual host and the user exist.
func (c *call) requireVhostAndUser(name string) error {
	if c.requireVhost() != nil {
		return fail(exitUnavailable, "Virtual host %s does not exist", c.vhost)
	}
	if _, err := c.user(name); isNoUser(err) {
		return fail(exitNoUser, "User %s does not exist", name)
	}
	return nil
}

// setPermissions implements rabbitmqctl set_permissions.
func setPermissions(c *call) error {
	name := c.args[0]
	c.banner(`Setting permissions for user "%s" in vhost "%s" ...`, name, c.vhost)
	if err := c.requireVhostAndUser(name); err != nil {
		return err
	}
	return c.put(path("permissions", c.vhost, name), permission{Configure: c.args[1], Write: c.args[2], Read: c.args[3]})
}

// setPermissionsGlobally implements rabbitmqctl set_permissions_globally, as an import of definitions:
// one request for any number of virtual hosts, which is validated before anything changes.
func setPermissionsGlobally(c *call) error {
	name := c.args[0]
	c.banner(`Setting permissions for user "%s" in all virtual hosts ...`, name)
	if _, err := c.user(name); isNoUser(err) {
		return fail(exitNoUser, "User %s does not exist", name)
	}
	for _, pattern := range c.args[1:] { // a lenient import would skip an invalid one
		if err := policy.CheckPattern(pattern); err != nil {
			return fail(exitUnavailable, "%s", err)
		}
	}
	var vhosts []struct{ Name string }
	if err := c.get("/api/vhosts?columns=name", &vhosts); err != nil {
		return err
	}
	all := make([]permission, len(vhosts))
	for i, v := range vhosts {
		all[i] = permission{User: name, Vhost: v.Name, Configure: c.args[1], Write: c.args[2], Read: c.args[3]}
	}
	return c.post("/api/definitions", object{"permissions": all})
}

// clearPermissions implements rabbitmqctl clear_permissions.
func clearPermissions(c *call) error {
	name := c.args[0]
	c.banner(`Clearing permissions for user "%s" in vhost "%s" ...`, name, c.vhost)
	if err := c.requireVhostAndUser(name); err != nil {
		return err
	}
	return c.clear(path("permissions", c.vhost, name))
}

// clear deletes an object and ignores a 404.
func (c *call) clear(path string) error {
	if err := c.delete(path); !hasStatus(err, http.StatusNotFound) {
		return err
	}
	return nil
}

// setTopicPermissions implements rabbitmqctl set_topic_permissions.
func setTopicPermissions(c *call) error {
	name, exchange := c.args[0], c.args[1]
	c.banner(`Setting topic permissions on "%s" for user "%s" in vhost "%s" ...`, exchange, name, c.vhost)
	if err := c.requireVhostAndUser(name); err != nil {
		return err
	}
	return c.put(path("topic-permissions", c.vhost, name), permission{Exchange: exchange, Write: c.args[2], Read: c.args[3]})
}

// clearTopicPermissions implements rabbitmqctl clear_topic_permissions.
func clearTopicPermissions(c *call) error {
	name, where := c.args[0], []string{"topic-permissions", c.vhost, c.args[0]}
	if len(c.args) > 1 {
		where = append(where, c.args[1])
		c.banner(`Clearing topic permissions on "%s" for user "%s" in vhost "%s" ...`, c.args[1], name, c.vhost)
	} else {
		c.banner(`Clearing topic permissions for user "%s" in vhost "%s" ...`, name, c.vhost)
	}
	if err := c.requireVhostAndUser(name); err != nil {
		return err
	}
	return c.clear(path(where...))
}

// permissions prints the permissions at a path. row returns each permission's cells.
func (c *call) permissions(path string, columns []string, row func(*permission) []any) error {
	var found []permission
	if err := c.get(path, &found); err != nil {
		return err
	}
	r := rows{columns: columns, blankIfEmpty: true}
	for i := range found {
		r.list = append(r.list, row(&found[i]))
	}
	return c.print(r)
}

// listPermissions implements rabbitmqctl list_permissions.
func listPermissions(c *call) error {
	c.banner(`Listing permissions for vhost "%s" ...`, c.vhost)
	if err := c.requireVhost(); err != nil {
		return err
	}
	return c.permissions(path("vhosts", c.vhost, "permissions"), []string{"user", "configure", "write", "read"},
		func(p *permission) []any { return []any{p.User, p.Configure, p.Write, p.Read} })
}

// listTopicPermissions implements rabbitmqctl list_topic_permissions.
func listTopicPermissions(c *call) error {
	c.banner(`Listing topic permissions for vhost "%s" ...`, c.vhost)
	if err := c.requireVhost(); err != nil {
		return err
	}
	return c.permissions(path("vhosts", c.vhost, "topic-permissions"), []string{"user", "exchange", "write", "read"},
		func(p *permission) []any { return []any{p.User, p.Exchange, p.Write, p.Read} })
}

// requireUser fails unless the user exists.
func (c *call) requireUser(name string) error {
	_, err := c.user(name)
	if isNoUser(err) {
		return fail(exitUnavailable, `{:no_such_user, "%s"}`, name)
	}
	return err
}

// listUserPermissions implements rabbitmqctl list_user_permissions.
func listUserPermissions(c *call) error {
	c.banner(`Listing permissions for user "%s" ...`, c.args[0])
	if err := c.requireUser(c.args[0]); err != nil {
		return err
	}
	return c.permissions(path("users", c.args[0], "permissions"), []string{"vhost", "configure", "write", "read"},
		func(p *permission) []any { return []any{p.Vhost, p.Configure, p.Write, p.Read} })
}

// listUserTopicPermissions implements rabbitmqctl list_user_topic_permissions.
func listUserTopicPermissions(c *call) error {
	c.banner(`Listing topic permissions for user "%s" ...`, c.args[0])
	if err := c.requireUser(c.args[0]); err != nil {
		return err
	}
	c.noHeaders = true // RabbitMQ prints no header here
	return c.permissions(path("users", c.args[0], "topic-permissions"), []string{"vhost", "exchange", "write", "read"},
		func(p *permission) []any { return []any{p.Vhost, p.Exchange, p.Write, p.Read} })
}
