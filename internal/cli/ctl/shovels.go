package ctl

import "net/http"

var shovelCommands = []command{
	{in: control, use: "delete_shovel [--vhost <vhost>] [--force] <name>", minArgs: 1, maxArgs: 1, run: deleteShovel,
		doc: "Delete a dynamic shovel; --force also deletes a protected one"},
	{in: control, use: "restart_shovel [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, run: restartShovel, doc: "Restart a dynamic shovel"},
	{in: both, use: "shovel_status [--no-table-headers]", run: shovelStatus, doc: "List the shovels of all nodes, with their state"},
}

// shovelColumns has the columns of shovel_status, each with its key in the HTTP API.
var shovelColumns = [][2]string{
	{"name", "name"}, {"pending", "pending"}, {"type", "type"}, {"state", "state"}, {"source", "src_uri"}, {"destination", "dest_uri"},
	{"vhost", "vhost"}, {"termination_reason", "reason"}, {"destination_protocol", "dest_protocol"}, {"source_protocol", "src_protocol"},
	{"last_changed", "timestamp"}, {"source_queue", "src_queue"}, {"destination_queue", "dest_queue"},
	{"remaining", "remaining"}, {"remaining_unacked", "remaining_unacked"}, {"forwarded", "forwarded"},
	{"source_exchange", "src_exchange"}, {"source_exchange_key", "src_exchange_key"},
	{"destination_exchange", "dest_exchange"}, {"destination_exchange_key", "dest_exchange_key"}, {"node", "node"},
}

func shovelStatus(c *call) error {
	c.banner("Shovel status on node %s", c.nodeName())
	var shovels []object
	if err := c.get("/api/shovels", &shovels); err != nil {
		return err
	}
	var r rows
	for _, column := range shovelColumns {
		r.columns = append(r.columns, column[0])
	}
	for _, s := range shovels {
		row := make([]any, len(shovelColumns))
		for i, column := range shovelColumns {
			if row[i] = s[column[1]]; row[i] == nil {
				row[i] = ""
			}
		}
		r.list = append(r.list, row)
	}
	return c.print(r)
}

func restartShovel(c *call) error {
	c.banner("Restarting dynamic Shovel %s in virtual host %s on node %s", c.args[0], c.vhost, c.nodeName())
	return c.deleteShovelAt(path("shovels", "vhost", c.vhost, c.args[0], "restart"))
}

func deleteShovel(c *call) error {
	c.banner("Deleting shovel %s in vhost %s", c.args[0], c.vhost)
	if c.flag("force") {
		return c.deleteShovelAt(path("parameters", "shovel", c.vhost, c.args[0]))
	}
	return c.deleteShovelAt(path("shovels", "vhost", c.vhost, c.args[0]))
}

func (c *call) deleteShovelAt(path string) error {
	err := c.node.do(c.ctx, http.MethodDelete, path, nil, nil)
	if hasStatus(err, http.StatusMethodNotAllowed) {
		return fail(exitUnavailable, "Cannot delete protected shovel '%s' in virtual host '%s'; use --force", c.args[0], c.vhost)
	}
	if hasStatus(err, http.StatusNotFound) {
		return fail(exitUnavailable, "Shovel with the given name was not found on the target node '%s' and / or virtual host '%s'", c.nodeName(), c.vhost)
	}
	return err
}

// resumeLinks implements rabbitmqctl resume_links.
func resumeLinks(c *call) error {
	c.banner("Starting the shovels and federation links that a restore has paused ...")
	return c.post("/api/restore/resume-links", object{})
}
