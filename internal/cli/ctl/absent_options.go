package ctl

import (
	"fmt"
	"slices"
	"strings"
)

// effect says what happens when an option that amqpd cannot follow is given.
type effect string

const (
	refusedOption  effect = "refused"
	warnedOption   effect = "a warning"
	needlessOption effect = "accepted" // the command does what the option asks for anyway
)

// absentOption is an option of RabbitMQ's tools that no command's function reads.
type absentOption struct {
	command string // "" for all of RabbitMQ's commands
	use     string // one or more options, as in a command's usage
	effect  effect
	why     string
}

var absentOptions = []absentOption{
	{"", "--aliases-file <path>", refusedOption, "aliases are not read; use the command's own name"},
	{"", "--dry-run", refusedOption, "here only import_definitions has a dry run; the commands amqpd policy, queue, migrate and restore have one too"},
	{"", "--mnesia-dir <path>", refusedOption, "name the node's data directory with --data-dir"},
	{"", "--printer <printer> --file <path>", refusedOption, "results go to standard output; redirect it"},
	{"", "--script-name <tool>", refusedOption, "amqpd ctl takes the commands of all tools"},
	{"", "--plugins-dir <path> --rabbitmq-home <path>", warnedOption, "plugins are built in and have no files"},
	{"", "--print-stacktrace", warnedOption, "errors have no stack trace"},
	{"delete_queue", "--force", needlessOption, "no plugin protects a queue from deletion"},
	{"enable_feature_flag", "--opt-in|-o --experimental|-e", needlessOption, "all feature flags are stable and enabled"},
	{"help", "--list-commands", needlessOption, "help without a command lists them"},
	{"import_definitions", "--skip-if-unchanged", warnedOption, "the definitions are imported even if the file is unchanged"},
	{"is_enabled", "--offline", needlessOption, "the list of plugins answers if no node runs"},
	{"join_cluster", "--disc", needlessOption, "every node keeps the definitions on disk"},
	{"join_cluster", "--ram", warnedOption, "every node keeps the definitions on disk"},
	{"list", "--verbose|-v", warnedOption, "built-in plugins have no further details"},
	{"list_stream_tracking", "--stream <stream>", refusedOption, "give the stream as the argument"},
	{"list_unresponsive_queues", "--local --queue-timeout <milliseconds>", warnedOption, "queues are not processes that could hang"},
	{"log_location", "--all|-a", needlessOption, "a node has one log"},
}

// absentOptions returns those that apply to a command.
func (m *command) absentOptions() []absentOption {
	return slices.DeleteFunc(slices.Clone(absentOptions), func(o absentOption) bool {
		if o.command == "" {
			return strings.Contains(m.more, "["+o.use+"]") // amqpd has added the option to this command
		}
		return o.command != m.name()
	})
}

// checkAbsentOptions refuses or warns of the given options that amqpd cannot follow.
func (c *call) checkAbsentOptions() error {
	for _, o := range c.command.absentOptions() {
		for _, f := range usedFlag.FindAllStringSubmatch(o.use, -1) {
			name := f[1]
			switch {
			case !c.flag(name) && c.text(name) == "":
			case o.effect == refusedOption:
				return fail(exitUsage, "--%s is not supported: %s", name, o.why)
			case o.effect == warnedOption:
				fmt.Fprintf(c.Err, "--%s has no effect: %s\n", name, o.why)
			}
		}
	}
	return nil
}

// absentColumns are columns of RabbitMQ's listings that amqpd refuses for one reason.
type absentColumns struct {
	names string // separated by spaces
	why   string
}

// checkAbsentColumns refuses the first wanted column that only RabbitMQ has.
func (l *listing) checkAbsentColumns(wanted []string) error {
	for _, name := range wanted {
		for _, a := range l.absent {
			if slices.Contains(strings.Fields(a.names), name) {
				return fail(exitUsage, "the column %s is not supported: %s", name, a.why)
			}
		}
	}
	return nil
}
