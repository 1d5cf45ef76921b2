package ctl

import (
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/terminal"
)

// views lists the commands that only show something, besides those named list_* and *_status. The checks and the waits are
// left out: they change nothing, but a script acts on their exit codes, so they must not answer for another cluster.
var views = []string{
	"status", "report", "environment", "peek", "alarms", "listeners", "log_location", "memory_breakdown", "message_size_stats",
	"server_version", "erlang_version", "version", "hash_password", "list",
}

// targetKind says how the command treats contexts.
func (c *call) targetKind() nodeclient.Kind {
	name := c.command.name()
	switch {
	case c.tool != personalTool:
		return nodeclient.RabbitMQTool
	case strings.HasPrefix(name, "list_"), strings.HasSuffix(name, "_status"), slices.Contains(views, name):
		return nodeclient.ScriptedView
	}
	return nodeclient.Scripted
}

// chooseTarget sets the call's target. If that is a context, the context's virtual host stands in for a missing --vhost.
func (c *call) chooseTarget() error {
	takesVhost := c.command.obeysVhost() && !c.own.Changed("vhost") && !c.flag("global") && !c.flag("across-all-vhosts")
	defaultVhost := c.vhost
	if slices.Contains(coversAllVhosts, c.command.name()) {
		defaultVhost = ""
	}
	choice, err := nodeclient.Choose(c.ctx, nodeclient.Command{Flags: c.own, Kind: c.targetKind(), TakesVhost: takesVhost, DefaultVhost: defaultVhost})
	if err != nil {
		return fail(exitUsage, "%v", err)
	}
	for _, note := range choice.Notes {
		fmt.Fprintln(c.Err, terminal.Printable(note))
	}
	c.target = choice.Target
	c.target.DialTimeout = c.timeout(0)
	if takesVhost && choice.Vhost != "" {
		return c.own.Set("vhost", choice.Vhost)
	}
	return nil
}

// coversAllVhosts lists the commands for which a missing --vhost means all virtual hosts, and not /.
var coversAllVhosts = []string{"export_definitions", "import_definitions", "health"}

// needsNode reports whether the command fails without its node. The commands of rabbitmq-plugins otherwise work on this
// machine's list of plugins, which is wrong with --online, and for a node that a URL names.
func (c *call) needsNode() bool {
	return c.command.needs != noNode || c.flag("online") || (c.command.in == pluginsTool && c.target.URL != "")
}
