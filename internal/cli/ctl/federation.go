package ctl

import (
	"cmp"
	"net/http"
)

var federationCommands = []command{
	{in: both, use: "federation_status [--only-down]", run: federationStatus, doc: "List the federation links of all nodes, with their state"},
	{in: control, use: "restart_federation_link <link_id>", minArgs: 1, maxArgs: 1, run: restartFederationLink, doc: "Restart a federation link"},
}

// federationColumns has the columns of federation_status. The HTTP API calls last_changed timestamp.
var federationColumns = []string{
	"error", "id", "status", "type", "exchange", "queue", "uri", "vhost", "consumer_tag", "last_changed", "local_connection",
	"upstream_exchange", "upstream_queue", "upstream", "node",
}

func federationStatus(c *call) error {
	c.banner("Listing federation links on node %s...", c.nodeName())
	at := "/api/federation-links"
	if c.flag("only-down") {
		at += "/state/down"
	}
	var links []object
	if err := c.get(at, &links); err != nil {
		return err
	}
	r := rows{columns: federationColumns}
	for _, l := range links {
		l["last_changed"], l["status"], l["type"] = l["timestamp"], atom(text(l["status"])), atom(text(l["type"]))
		row := make([]any, len(r.columns))
		for i, column := range r.columns {
			row[i] = cmp.Or(l[column], any(""))
		}
		r.list = append(r.list, row)
	}
	return c.printAs("erlang", r)
}

func restartFederationLink(c *call) error {
	c.banner("Restarting federation link %s on node %s", c.args[0], c.nodeName())
	var links []struct{ ID, Vhost, Node string }
	if err := c.get("/api/federation-links", &links); err != nil {
		return err
	}
	for _, l := range links {
		if l.ID == c.args[0] {
			return c.node.do(c.ctx, http.MethodDelete, path("federation-links", "vhost", l.Vhost, l.ID, cmp.Or(l.Node, "none"), "restart"), nil, nil)
		}
	}
	return fail(exitUnavailable, "Link with the given ID was not found")
}
