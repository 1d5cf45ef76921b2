package ctl

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"amqpd/internal/plumbing/spelling"
)

// bits maps tool names to their bits.
var bits = map[string]tools{"rabbitmqctl": control, "rabbitmq-diagnostics": diagnostics, "rabbitmq-plugins": pluginsTool,
	"rabbitmq-queues": queues, "rabbitmq-streams": streams, "rabbitmq-upgrade": upgrade, personalTool: all}

// find returns a tool's command by name, or nil.
func find(tool, name string) *command {
	for i := range groups {
		for j := range groups[i].commands {
			if m := &groups[i].commands[j]; m.in&bits[tool] != 0 && m.name() == name {
				return m
			}
		}
	}
	return nil
}

// IsCommand reports whether one of RabbitMQ's tools has a command of that name.
func IsCommand(name string) bool { return find(personalTool, name) != nil }

// names lists a tool's commands.
func names(tool string) (list []string) {
	for _, g := range groups {
		for i := range g.commands {
			if m := &g.commands[i]; m.in&bits[tool] != 0 {
				list = append(list, m.name())
			}
		}
	}
	return list
}

// usage returns a command's usage text, in RabbitMQ's format.
func (m *command) usage(tool string) string {
	text := tool + " [--node <node>] [--longnames] [--quiet] " + m.use
	if m.timed {
		text += " [--timeout <timeout>]"
	}
	return bold + "Usage" + noBold + "\n\n" + text
}

// help returns the help of one command.
func (m *command) help(tool string) string {
	full := *m
	full.use = m.fullUse()
	return "\n" + full.usage(tool) + "\n\n" + wrap(m.doc+".", 0) + "\n\n" + m.details + m.columnsHelp(tool) + m.counterpartHelp(tool) + m.generalOptions()
}

// generalOptions describes the general options that the command obeys.
func (m *command) generalOptions() string {
	if m.obeysVhost() {
		return generalOptions
	}
	return strings.Replace(generalOptions, vhostOption, "", 1)
}

const vhostOption = " -p, --vhost <vhost>      the virtual host (default /)\n"

// columnsHelp names the columns of a list command, with an example.
func (m *command) columnsHelp(tool string) string {
	if m.lists == nil {
		return ""
	}
	names := slices.Sorted(maps.Keys(m.lists.columns))
	text := bold + "Columns" + noBold + "\n\n" + wrap(strings.Join(names, ", "), 0) + "\n\n"
	if strings.Contains(m.use, " --stream ") { // the example would lack the required flags
		return text + wrap("The default is "+strings.Join(m.lists.defaults, " "), 0) + "\n\n"
	}
	return text + "Without columns, the command is the same as:\n\n    " + tool + " " + m.name() + " " + strings.Join(m.lists.defaults, " ") + "\n\n"
}

// counterpartHelp names the command of amqpd that does the same for a person, if there is one.
func (m *command) counterpartHelp(tool string) string {
	if tool != personalTool || counterparts[m.name()] == "" {
		return ""
	}
	return pointTo(counterparts[m.name()]) + "\n\n"
}

// helpWidth is the column at which descriptions wrap.
const helpWidth = 100

// wrap breaks text that starts at column indent into lines that start at the same column.
func wrap(text string, indent int) string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && indent+len(lines[last])+1+len(word) <= helpWidth {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n"+strings.Repeat(" ", indent))
}

// generalOptions describes the flags that every command takes.
const generalOptions = bold + "General options" + noBold + `

 -n, --node <node>        the node to act on, in a cluster
` + vhostOption + ` -q, --quiet              print only the result
 -s, --silent             print only the result, without table headers
     --no-table-headers   omit table headers
     --formatter <form>   json, csv, table, pretty_table, erlang or string
 -t, --timeout <seconds>  time limit for the command
     --data-dir <path>    the node's data directory (default AMQPD_DATA_DIR, or the usual places)
     --url <url>          management API of a remote node, as http://user:password@host:15672
                          (default AMQPD_URL)
     --context <name>     a saved context, only for amqpd ctl (default AMQPD_CONTEXT)`

// overview lists a tool's commands.
func overview(tool string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%sUsage%s\n\n%s [--node <node>] [--timeout <timeout>] [--longnames] [--quiet] <command> [<command options>]\n\nAvailable commands:\n", bold, noBold, tool)
	for _, g := range groups {
		title := "\n" + bold + g.title + noBold + ":\n\n"
		for i := range g.commands {
			if m := &g.commands[i]; m.in&bits[tool] != 0 {
				name := m.name()
				if len(name) > 38 {
					name += "\n" + strings.Repeat(" ", 41)
				}
				fmt.Fprintf(&b, "%s   %-38s %s\n", title, name, wrap(m.doc, 42))
				title = ""
			}
		}
	}
	fmt.Fprintf(&b, "\nUse '%s help <command>' to learn more about a specific command\nUse 'amqpd help manual' to read the manual", tool)
	return b.String()
}

// unknown returns the failure for an unknown command.
func (c *call) unknown(name string) error {
	if name == "" {
		return &failure{exitUsage, "\n" + overview(c.tool)}
	}
	if why, absent := absent[name]; absent {
		return fail(exitUnavailable, "%s: %s", name, why)
	}
	c.suggestion = pointTo(guessedCommand(c.given[max(0, slices.Index(c.given, name)):]...))
	found := "\nCommand '" + name + "' not found. \n"
	switch near := spelling.Nearest(name, names(c.tool)); {
	case spelling.Edits(name, near) > len(name)/2:
		return &failure{exitUsage, found + "\n" + overview(c.tool)}
	case maySuggest(near, name):
		return &failure{exitUsage, found + "Did you mean '" + near + "'? \n"}
	}
	return &failure{exitUsage, found}
}

// printHelp implements the help command.
func (c *call) printHelp() error {
	if len(c.args) == 0 {
		fmt.Fprintln(c.Out, c.styled(c.Out, overview(c.tool)))
		return nil
	}
	m := find(c.tool, c.args[0])
	if m == nil {
		c.suggestion = pointTo(guessedCommand(c.args[0]))
		return fail(exitUsage, "\nCommand '%s' not found.", c.args[0])
	}
	fmt.Fprintln(c.Out, c.styled(c.Out, m.help(c.tool)))
	return nil
}
