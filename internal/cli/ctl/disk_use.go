package ctl

import (
	"fmt"
	"maps"
	"strings"
)

// diskUseColumns has the columns of each list of list_disk_use.
var diskUseColumns = map[string][]string{
	"queues": {"vhost", "name", "kind", "node", "stored_bytes"},
	"vhosts": {"name", "stored_bytes", "queues", "streams", "delayed", "retained", "max_stored_bytes", "blocked", "throttled"},
	"nodes":  {"name", "used_bytes", "messages", "streams", "transient", "definitions", "history", "other", "bin_bytes"},
}

// listDiskUse implements list_disk_use.
func listDiskUse(c *call) error {
	by := "queues"
	if len(c.args) > 0 {
		by = c.args[0]
	}
	r := rows{columns: diskUseColumns[by]}
	if r.columns == nil {
		return fail(exitUsage, "Error: disk use is listed by queues, vhosts or nodes, not by '%s'", by)
	}
	c.banner("Listing disk use by %s ...", by)
	var use struct {
		Largest, Vhosts, Nodes []object
		Missing                []string `json:"missing_nodes"`
	}
	if err := c.get("/api/disk-use", &use); err != nil {
		return err
	}
	for _, item := range map[string][]object{"queues": use.Largest, "vhosts": use.Vhosts, "nodes": use.Nodes}[by] {
		kinds, _ := item["kinds"].(map[string]any)
		maps.Copy(item, kinds)
		var row []any
		for _, column := range r.columns {
			row = append(row, item[column])
		}
		r.list = append(r.list, row)
	}
	if len(use.Missing) > 0 {
		fmt.Fprintf(c.Err, "Not counted, for lack of an answer: %s\n", strings.Join(use.Missing, ", "))
	}
	return c.print(r)
}
