package ctl

import (
	"fmt"
	"regexp"
	"slices"
)

// RabbitMQ's tools accept their general options for every command, and ignore those that a command does not use. A person who
// types --vhost believes that the command is limited to that virtual host, so this package never ignores an option in silence.

// vhostInUsage matches --vhost in a usage, but not --vhost-pattern.
var vhostInUsage = regexp.MustCompile(`--vhost[ \]]`)

// obeysVhost reports whether --vhost limits the command to one virtual host.
func (m *command) obeysVhost() bool { return vhostInUsage.MatchString(m.fullUse()) }

// refusesVhost lists the commands that would take or grant something in all virtual hosts although --vhost names one, with
// what to do instead. The other commands that cannot obey --vhost are harmless, or name their object, and only warn.
var refusesVhost = map[string]string{
	"reset":                      "delete_vhost deletes one virtual host",
	"force_reset":                "delete_vhost deletes one virtual host",
	"join_cluster":               "the node gives up the data of all its virtual hosts",
	"forget_cluster_node":        "the node's queues in all virtual hosts are concerned",
	"shrink":                     "delete_member removes the replica of one queue",
	"set_permissions_globally":   "set_permissions sets those of one virtual host",
	"close_all_user_connections": "close_all_connections closes the connections of one virtual host",
	"resume_links":               "restart_shovel and restart_federation_link start one link",
}

// checkGeneralOptions refuses or warns of the general options that the command cannot follow.
func (c *call) checkGeneralOptions() error {
	name := c.command.name()
	var warnings []string
	if c.own.Changed("vhost") && !c.command.obeysVhost() {
		if instead, refused := refusesVhost[name]; refused {
			return fail(exitUsage, "%s cannot be limited with --vhost, so nothing was changed; %s", name, instead)
		}
		warnings = append(warnings, "--vhost has no effect: "+name+" is not limited to one virtual host")
	}
	if c.own.Changed("vhost") && c.command.obeysVhost() && (c.flag("global") || c.flag("across-all-vhosts")) {
		if name == "close_all_connections" {
			return fail(exitUsage, "--global closes the connections of all virtual hosts, so it excludes --vhost; nothing was changed")
		}
		warnings = append(warnings, "--vhost has no effect: another flag chooses all virtual hosts")
	}
	if c.pluginList != "" && c.command.in != pluginsTool {
		warnings = append(warnings, "--enabled-plugins-file has no effect: "+name+" reads no list of plugins")
	}
	if c.flag("version") && name != "version" {
		warnings = append(warnings, "--version has no effect: the command version prints the version")
	}
	for _, warning := range warnings {
		fmt.Fprintln(c.Err, warning)
	}
	return nil
}

// destructive lists the commands that delete messages.
var destructive = []string{"purge_queue", "delete_queue", "delete_messages", "rollback_messages", "delete_vhost", "delete_super_stream", "delete_retained_messages"}

// namePlace tells a person where a destructive command has acted. RabbitMQ's own output, which scripts read, has no cluster.
func (c *call) namePlace() {
	name := c.command.name()
	if c.tool != personalTool || !slices.Contains(destructive, name) {
		return
	}
	vhost := c.vhost
	if name == "delete_vhost" {
		vhost = c.args[0]
	}
	c.remark("This was done in the cluster %s, virtual host %s.", c.node.ClusterName(c.ctx), vhost)
}
