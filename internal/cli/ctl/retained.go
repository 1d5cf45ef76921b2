package ctl

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// retainedCommands have no counterpart in RabbitMQ.
var retainedCommands = []command{
	{in: control, use: "delete_retained_messages [--vhost <vhost>] [--prefix <prefix>] [--all] [<topic>]", maxArgs: 1, run: deleteRetained, doc: "Delete the retained message of one topic, of the topics with a prefix, or of all"},
	{in: both, use: "list_retained_messages [--vhost <vhost>] [--prefix <prefix>] [--no-table-headers] [<column> ...]", maxArgs: anyNumber, run: listRetained, doc: "List retained messages; the columns are " + strings.Join(retainedColumns, ", ")},
}

// retainedColumns are the columns of list_retained_messages. The first two are the default.
var retainedColumns = []string{"topic", "payload_bytes", "payload", "payload_encoding", "exchange", "routing_key", "expires_at"}

func listRetained(c *call) error {
	r := rows{columns: c.args}
	if len(c.args) == 0 {
		r.columns = retainedColumns[:2]
	}
	for _, name := range r.columns {
		if !slices.Contains(retainedColumns, name) {
			return c.misused(fmt.Sprintf("There is no column %s. Use %s.", name, strings.Join(retainedColumns, ", ")))
		}
	}
	query := url.Values{"prefix": {c.text("prefix")}, "limit": {"1000"}}
	if !slices.Contains(r.columns, "payload") {
		query.Set("truncate", "0")
	}
	c.banner("Listing retained messages for vhost %s ...", c.vhost)
	for {
		var page struct {
			Cursor   string
			Messages []object
		}
		if err := c.get(path("mqtt", "retained", c.vhost)+"?"+query.Encode(), &page); err != nil {
			return err
		}
		for _, m := range page.Messages {
			row := make([]any, len(r.columns))
			for i, name := range r.columns {
				row[i] = m[name]
			}
			r.list = append(r.list, row)
		}
		if page.Cursor == "" {
			return c.print(r)
		}
		query.Set("cursor", page.Cursor)
	}
}

func deleteRetained(c *call) error {
	given := 0
	for _, is := range []bool{len(c.args) > 0, c.text("prefix") != "", c.flag("all")} {
		if is {
			given++
		}
	}
	if given != 1 {
		return c.misused("Specify one of a topic, --prefix and --all.")
	}
	c.banner("Deleting retained messages in vhost %s ...", c.vhost)
	result := struct{ Deleted, Refused int64 }{Deleted: 1}
	var err error
	if len(c.args) > 0 {
		err = c.delete(path("mqtt", "retained", c.vhost, c.args[0]))
	} else {
		err = c.node.do(c.ctx, http.MethodDelete, path("mqtt", "retained", c.vhost)+"?prefix="+url.QueryEscape(c.text("prefix")), nil, &result)
	}
	switch {
	case err != nil:
		return err
	case result.Refused > 0:
		return fail(exitSoftware, "deleted %s, and kept %d for lack of the write permission", counted(result.Deleted, "retained message"), result.Refused)
	}
	return c.say("Deleted %s", counted(result.Deleted, "retained message"))
}
