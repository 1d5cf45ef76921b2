package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/spelling"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Commands returns the commands of this package, in the order of the help.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		statusCommand(),
		eventsCommand(),
		publishCommand(),
		consumeCommand(),
		queueCommand(),
		exchangeCommand(),
		policyCommand(),
		shovelCommand(),
		findCommand(),
		undoCommand(),
		applyCommand(),
		exportCommand(),
		forWholeCluster(nodeCommand()),
		traceCommand(),
		backupCommand(),
		restoreCommand(),
		forWholeCluster(migrateCommand()),
		standbyCommand(),
		contextCommand(),
	}
}

// annotation marks the commands of this package, and the flags that all of them take.
const annotation = "cli"

// Owns reports whether a command is from this package.
func Owns(cmd *cobra.Command) bool { return cmd.Annotations[annotation] != "" }

// group makes cmd a noun, such as queue, with the given verbs.
func group(cmd *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	cmd.Annotations = map[string]string{annotation: "group"}
	cmd.AddCommand(verbs...)
	cmd.Args = cobra.ArbitraryArgs
	var names []string
	for _, verb := range verbs {
		names = append(names, verb.Name())
		learnSwitches(cmd, verb)
	}
	// The group itself runs only if the verb is missing or mistyped. It parses the flags itself, because Cobra would not
	// say whether it has skipped any.
	cmd.DisableFlagParsing = true
	cmd.RunE = func(cmd *cobra.Command, typed []string) error {
		if len(typed) == 0 || slices.Contains(typed, "--help") || slices.Contains(typed, "-h") {
			return cmd.Help()
		}
		hint := "the commands are " + strings.Join(names, ", ")
		cmd.Flags().ParseErrorsAllowlist.UnknownFlags = true
		if cmd.Flags().Parse(typed) != nil || cmd.Flags().NArg() == 0 {
			return usageError("%s needs a command before its flags; %s", cmd.CommandPath(), hint)
		}
		args := cmd.Flags().Args()
		if near, found := spelling.Similar(args[0], names); found && !isDestructive(near) {
			hint = "did you mean " + near + "?"
		}
		if usual := synonyms[args[0]]; slices.Contains(names, usual) {
			hint = "did you mean " + usual + "?"
		}
		return usageError("%s has no command %q; %s", cmd.CommandPath(), args[0], hint)
	}
	return cmd
}

// learnSwitches tells a group which flags of a verb take no value. While Cobra looks for the verb, it takes the word behind any
// other flag for that flag's value, and so would miss the verb in "queue --json list".
func learnSwitches(group, verb *cobra.Command) {
	known := group.Flags()
	verb.Flags().VisitAll(func(f *pflag.Flag) {
		if f.NoOptDefVal == "" || known.Lookup(f.Name) != nil {
			return
		}
		short := f.Shorthand
		if known.ShorthandLookup(short) != nil {
			short = ""
		}
		known.BoolP(f.Name, short, false, "")
		known.Lookup(f.Name).Hidden = true
	})
}

// synonyms maps the verbs of other tools to the verbs of this package.
var synonyms = map[string]string{"create": "declare", "add": "declare", "ls": "list", "info": "show", "describe": "show", "get": "peek", "revive": "resume"}

// isDestructive reports whether a verb must not be suggested for a mistyped word.
func isDestructive(verb string) bool { return verb == "delete" || verb == "purge" || verb == "remove" }

// action is what a command does with its positional arguments.
type action func(c *call, args []string) error

// newCommand gives cmd the common flags, and makes it run an action. Unless cmd.Args is set, the words of cmd.Use
// say which arguments it takes: NAME is required, [NAME] is optional, and NAME... may be repeated.
func newCommand(cmd *cobra.Command, run action) *cobra.Command {
	c := &call{cmd: cmd}
	common := pflag.NewFlagSet("", pflag.ContinueOnError)
	common.StringVarP(&c.vhost, "vhost", "p", "/", "the virtual host, by `name`, if not the context's or your only one")
	common.BoolVar(&c.json, "json", false, "print JSON, with the fields of the HTTP API")
	nodeclient.AddFlags(common)
	addCommonFlags(cmd, common)
	cmd.Flags().SortFlags = false
	cmd.Annotations = map[string]string{annotation: "command"}
	if cmd.Args == nil {
		cmd.Args = checkArguments
	}
	c.addCompletion()
	cmd.SetFlagErrorFunc(flagError)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return c.run(func(c *call, args []string) error {
			if err := c.checkCommonFlags(); err != nil {
				return err
			}
			if err := c.chooseTarget(); err != nil {
				return err
			}
			return run(c, args)
		}, args)
	}
	return cmd
}

// addCommonFlags adds flags that the help lists apart from the command's own.
func addCommonFlags(cmd *cobra.Command, common *pflag.FlagSet) {
	common.VisitAll(func(f *pflag.Flag) {
		f.Annotations = map[string][]string{annotation: nil}
	})
	cmd.Flags().AddFlagSet(common)
	_ = cmd.RegisterFlagCompletionFunc("context", completeContexts) // the flag exists
}

// forWholeCluster marks a command that concerns all virtual hosts, with its verbs. The help leaves --vhost out. Scripts may pass
// the flag to every command, so the command only warns of it, or refuses it if the flag could be taken for a limit on what is lost.
func forWholeCluster(cmd *cobra.Command) *cobra.Command {
	for _, verb := range cmd.Commands() {
		forWholeCluster(verb)
	}
	if flag := cmd.Flags().Lookup("vhost"); flag != nil {
		flag.Hidden = true
	}
	return cmd
}

// connected returns an action that first refuses empty names, and connects to the node.
func connected(run action) action {
	return func(c *call, args []string) error {
		for i, word := range strings.Fields(c.cmd.Use)[1:] {
			word = strings.Trim(word, "[]")
			if i < len(args) && args[i] == "" && (word == "NAME" || namedKinds[word] != nil) { // a path without the name would mean a whole list
				return usageError("%s cannot be empty", word)
			}
		}
		if err := c.connect(); err != nil {
			return err
		}
		return run(c, args)
	}
}

// checkArguments compares the number of arguments with the words of the command's usage.
func checkArguments(cmd *cobra.Command, args []string) error {
	words := strings.Fields(cmd.Use)[1:]
	usage := cmd.Parent().CommandPath() + " " + cmd.Use
	switch {
	case len(args) < len(words) && !strings.HasPrefix(words[len(args)], "["):
		return usageError("%s is missing; the usage is: %s", strings.TrimSuffix(words[len(args)], "..."), usage)
	case len(args) > len(words) && !strings.Contains(cmd.Use, "..."):
		return usageError("%q is one argument too many; the usage is: %s", args[len(words)], usage)
	}
	return nil
}

// flagError turns an error of the flag parser into a sentence with a remedy.
func flagError(cmd *cobra.Command, err error) error {
	hint := "see " + cmd.CommandPath() + " --help"
	var invalid *pflag.InvalidValueError
	if errors.As(err, &invalid) && !errors.As(err, new(*strconv.NumError)) { // the flag's own parser says what it takes
		return usageError("--%s cannot be %q; %v", invalid.GetFlag().Name, invalid.GetValue(), invalid.Unwrap())
	}
	unknown := (*pflag.NotExistError)(nil)
	if !errors.As(err, &unknown) {
		return usageError("%v; %s", err, hint)
	}
	name := unknown.GetSpecifiedName()
	if unknown.GetSpecifiedShortnames() != "" {
		return usageError("there is no flag -%s; put -- before a name that begins with a dash, or %s", name, hint)
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if near, found := spelling.Similar(name, names); found {
		hint = fmt.Sprintf("did you mean --%s?", near)
	}
	return usageError("there is no flag --%s; %s", name, hint)
}
