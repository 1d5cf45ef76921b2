package ctl

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// limits holds the limits of a user or a virtual host.
type limits struct {
	User  string `json:"user"`
	Vhost string `json:"vhost"`
	Value object `json:"value"`
}

// String returns the limits as a JSON object.
func (l *limits) String() string {
	var b bytes.Buffer
	writeJSON(&b, l.Value)
	return b.String()
}

// setLimits sets each limit in text, a JSON object, with one request under the given path.
func (c *call) setLimits(text string, below ...string) error {
	var wanted object
	if json.Unmarshal([]byte(text), &wanted) != nil {
		return fail(exitUnavailable, "JSON decoding error. Reason: badarg")
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if err := c.put(path(append(slices.Clone(below), name)...), object{"value": withUnit(name, wanted[name])}); err != nil {
			return err
		}
	}
	return nil
}

// limitsAt prints the limits of one user or virtual host, or the text none if there are no limits.
func (c *call) limitsAt(path, none string) error {
	var found []limits
	if err := c.get(path, &found); err != nil {
		return err
	}
	if len(found) > 0 && len(found[0].Value) > 0 {
		none = found[0].String()
	}
	fmt.Fprintln(c.Out, none)
	return nil
}

// allLimits prints the limits of all users or virtual hosts.
func (c *call) allLimits(path, column string, name func(*limits) string) error {
	var found []limits
	if err := c.get(path, &found); err != nil {
		return err
	}
	r := rows{columns: []string{column, "limits"}, blankIfEmpty: true}
	for i := range found {
		r.list = append(r.list, []any{name(&found[i]), found[i].String()})
	}
	return c.print(r)
}

// setUserLimits implements rabbitmqctl set_user_limits.
func setUserLimits(c *call) error {
	name, text := c.args[0], c.args[1]
	c.banner(`Setting user limits to "%s" for user "%s" ...`, text, name)
	if err := c.requireUser(name); err != nil {
		return err
	}
	return c.setLimits(text, "user-limits", name)
}

// clearUserLimits implements rabbitmqctl clear_user_limits.
func clearUserLimits(c *call) error {
	name, limit := c.args[0], c.args[1]
	if limit == "all" {
		c.banner(`Clearing all limits for user "%s" ...`, name)
	} else {
		c.banner(`Clearing "%s" limit for user "%s" ...`, limit, name)
	}
	if err := c.requireUser(name); err != nil {
		return err
	}
	return c.delete(path("user-limits", name, limit))
}

// listUserLimits implements rabbitmqctl list_user_limits.
func listUserLimits(c *call) error {
	if c.flag("global") {
		c.banner("Listing limits for all users ...")
		return c.allLimits("/api/user-limits", "user", func(l *limits) string { return l.User })
	}
	name := c.text("user")
	if name == "" {
		name = "guest"
	}
	c.banner(`Listing limits for user "%s" ...`, name)
	if err := c.requireUser(name); err != nil {
		return err
	}
	return c.limitsAt(path("user-limits", name), "{}")
}

// setVhostLimits implements rabbitmqctl set_vhost_limits.
func setVhostLimits(c *call) error {
	c.banner(`Setting vhost limits to "%s" for vhost "%s" ...`, c.args[0], c.vhost)
	if err := c.requireVhost(); err != nil {
		return err
	}
	return c.setLimits(c.args[0], "vhost-limits", c.vhost)
}

// clearVhostLimits implements rabbitmqctl clear_vhost_limits.
func clearVhostLimits(c *call) error {
	c.banner(`Clearing vhost "%s" limits ...`, c.vhost)
	var found []limits
	err := c.get(path("vhost-limits", c.vhost), &found)
	for _, l := range found {
		for name := range l.Value {
			err = errors.Join(err, c.delete(path("vhost-limits", c.vhost, name)))
		}
	}
	return err
}

// listVhostLimits implements rabbitmqctl list_vhost_limits.
func listVhostLimits(c *call) error {
	if c.flag("global") {
		c.banner("Listing limits for all vhosts ...")
		return c.allLimits("/api/vhost-limits", "vhost", func(l *limits) string { return l.Vhost })
	}
	c.banner(`Listing limits for vhost "%s" ...`, c.vhost)
	return c.limitsAt(path("vhost-limits", c.vhost), "")
}
