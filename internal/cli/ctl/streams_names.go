package ctl

import (
	"net/http"
	"net/url"
	"strconv"
)

func listStreamNames(c *call) error {
	c.banner("Listing the names of stream %s ...", c.args[0])
	var names []object
	if err := c.get(path("stream", c.vhost, c.args[0], "names"), &names); err != nil {
		return err
	}
	r := rows{columns: []string{"type", "name", "value", "expired", "in_use"}}
	for _, n := range names {
		r.list = append(r.list, []any{n["type"], n["name"], n["value"], n["expired"], n["in_use"]})
	}
	return c.print(r)
}

func deleteStreamNames(c *call) error {
	query := url.Values{"type": {"offset"}, "expired": {strconv.FormatBool(c.flag("expired"))}}
	if c.flag("producers") {
		query.Set("type", "producer")
	}
	one, some, all := len(c.args) > 1, c.text("prefix") != "" || c.flag("expired"), c.flag("all")
	switch {
	case one && !some && !all:
		query.Set("name", c.args[1])
	case !one && some != all:
		query.Set("prefix", c.text("prefix"))
	default:
		return c.misused("Specify a name, or --all, or one or both of --prefix and --expired.")
	}
	c.banner("Deleting names of stream %s ...", c.args[0])
	var result struct {
		Deleted int64
		InUse   int64 `json:"in_use"`
	}
	err := c.node.do(c.ctx, http.MethodDelete, path("stream", c.vhost, c.args[0], "names")+"?"+query.Encode(), nil, &result)
	deleted := counted(result.Deleted, query.Get("type"))
	switch {
	case err != nil:
		return err
	case result.InUse > 0:
		return fail(exitSoftware, "deleted %s, and kept %d of groups that have members", deleted, result.InUse)
	}
	return c.say("Deleted %s", deleted)
}
