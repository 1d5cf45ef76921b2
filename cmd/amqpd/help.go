package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"amqpd/internal/cli"
	"amqpd/internal/config"
)

// helpWidth is the column at which --help wraps.
const helpWidth = 100

// examples open the help of the root command.
const examples = `  amqpd                        # run a node: AMQP on :5672, the console on :15672
  amqpd queue declare orders   # create a queue on the running node`

// commonSettings stands for all flags in the help of the root command.
const commonSettings = `Common settings of a node ("amqpd help serve" explains all):
  --config  --data-dir  --amqp-listen  --http-listen  --memory-limit  --log-file  --cluster-join`

// commandGroups orders the commands in the help of the root command.
var commandGroups = []struct{ title, names string }{
	{"Queues and messages", "status queue exchange policy shovel apply export publish consume trace find undo"},
	{"Operations", "events node ctl backup restore standby migrate"},
	{"Setup", "serve config help"},
}

// rareCommands are only named in the help of the root command, so that it fits on a screen.
const rareCommands = "bench, check, completion, context, damaged, rabbitmq-server, version"

// printRootHelp prints the help of amqpd itself, which fits on a screen.
func printRootHelp(root *cobra.Command) {
	var b strings.Builder
	fmt.Fprintf(&b, "Examples:\n%s\n\n%s\n", root.Example, root.Long)
	for _, group := range commandGroups {
		fmt.Fprintf(&b, "\n%s:\n", group.title)
		for name := range strings.FieldsSeq(group.names) {
			if sub, _, _ := root.Find([]string{name}); sub != root {
				b.WriteString(commandLine(sub))
			}
		}
	}
	fmt.Fprintf(&b, "  also: %s\n", rareCommands)
	fmt.Fprintf(root.OutOrStdout(), "%s\n%s\n%s\n%s\n", &b, commonSettings, toolsHelp, manualHelp)
}

// commandLine returns a command's line in a list of commands.
func commandLine(cmd *cobra.Command) string {
	if cmd.Hidden {
		return ""
	}
	return fmt.Sprintf("  %-17s%s\n", cmd.Name(), cmd.Short)
}

// printHelp prints a command's examples, description, subcommands and flags.
func printHelp(cmd *cobra.Command, _ []string) {
	if !cmd.HasParent() {
		printRootHelp(cmd)
		return
	}
	var b strings.Builder
	if cmd.Example != "" {
		fmt.Fprintf(&b, "Examples:\n%s\n\n", cmd.Example)
	}
	fmt.Fprintf(&b, "%s\n\nUsage:\n", cmp.Or(cmd.Long, cmd.Short))
	if !cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "  %s\n", cmd.UseLine())
	} else {
		fmt.Fprintf(&b, "  %s [command] [flags]\n\nCommands:\n", cmd.CommandPath())
		for _, sub := range cmd.Commands() {
			b.WriteString(commandLine(sub))
		}
	}
	if cli.Owns(cmd) {
		fmt.Fprint(cmd.OutOrStdout(), b.String()+cli.FlagHelp(cmd, helpWidth))
		return
	}
	groups := make([]string, len(config.Groups))
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" {
			i, _ := config.GroupOf(f.Name)
			groups[i] += flagHelp(f)
		}
	})
	for i, text := range groups {
		if text != "" {
			fmt.Fprintf(&b, "\n%s:\n%s", config.Groups[i].Title, text)
		}
	}
	fmt.Fprint(cmd.OutOrStdout(), b.String())
}

// flagHelp returns a flag's syntax and default, followed by its indented description.
func flagHelp(f *pflag.Flag) string {
	head := "--" + f.Name
	if f.NoOptDefVal == "" {
		head += " " + f.Value.Type()
	}
	if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "[]" {
		head += " (default " + f.DefValue + ")"
	}
	return wrap(head, "  ") + wrap(f.Usage, "      ")
}

// wrap breaks text into indented lines of at most helpWidth columns.
func wrap(text, indent string) string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+1+len(word) <= helpWidth {
			lines[last] += " " + word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}
