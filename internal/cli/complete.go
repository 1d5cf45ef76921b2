package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

// completionTimeout keeps a node that does not answer from blocking the shell.
const completionTimeout = 3 * time.Second

// completer returns the words that can be typed at some place of a command line.
type completer func(c *call) ([]string, error)

// namedKinds has a completer for each word of a usage that stands for an existing object.
var namedKinds = map[string]completer{
	"QUEUE":       queueNames,
	"SOURCE":      queueNames,
	"DESTINATION": destinationNames,
	"EXCHANGE":    exchangeNames,
	"POLICY":      policyNames,
	"SHOVEL":      shovelNames,
	"NODE":        nodeNames,
}

// flagCompleters has the completers of flags, by the flag's name.
var flagCompleters = map[string]completer{
	"vhost":    func(c *call) ([]string, error) { return c.names(path("vhosts")) },
	"node":     nodeNames,
	"exchange": exchangeNames,
}

func queueNames(c *call) ([]string, error) { return c.names(path("queues", c.vhost)) }

func exchangeNames(c *call) ([]string, error) { return c.names(path("exchanges", c.vhost)) }

func nodeNames(c *call) ([]string, error) { return c.names(path("nodes")) }

func policyNames(c *call) ([]string, error) { return c.names(path(c.policyKind().collection, c.vhost)) }

func destinationNames(c *call) ([]string, error) {
	return c.names(path(c.destinationKind().collection, c.vhost))
}

// addCompletion makes a shell complete the arguments of the call's command, by the words of its usage.
func (c *call) addCompletion() {
	c.cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		words := strings.Fields(c.cmd.Use)[1:]
		if len(args) >= len(words) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return c.complete(namedKinds[strings.Trim(words[len(args)], "[].")], typed)
	}
	for name, list := range flagCompleters {
		// The only error says that the command lacks the flag.
		_ = c.cmd.RegisterFlagCompletionFunc(name, func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
			return c.complete(list, typed)
		})
	}
}

// complete returns the names that begin with what has been typed. If the node cannot be asked, there are none.
func (c *call) complete(list completer, typed string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
	defer cancel()
	c.ctx, c.errOut = ctx, io.Discard // a note would land in the middle of the command line
	if list == nil || c.chooseTarget() != nil || c.connect() != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	defer c.node.Close()
	names, _ := list(c)
	return slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, typed) || !isSafeToComplete(name)
	}), cobra.ShellCompDirectiveNoFileComp
}

// isSafeToComplete reports whether a name may be handed to a shell. Clients choose names, and the completion
// scripts evaluate the line that a name has been inserted into.
func isSafeToComplete(name string) bool {
	return name != "" && name == terminal.Printable(name) && !strings.ContainsAny(name, "$`;&|<>(){}\\'\"!")
}

// bashQuoting ends the script for bash. Cobra's script quotes a name only if it is the sole match, but bash also inserts the
// common beginning of several matches. Names have no parentheses or backslashes, so a match that has any is a command with its
// description, or is already quoted.
const bashQuoting = `
__%[1]s_start_and_quote() {
    __start_%[1]s "$@"
    local i quoted
    for i in "${!COMPREPLY[@]}"; do
        if [[ ${COMPREPLY[i]} != *[\(\\]* ]]; then
            printf -v quoted %%q "${COMPREPLY[i]}"
            COMPREPLY[i]=$quoted
        fi
    done
}
eval "$(complete -p %[1]s | sed s/__start_%[1]s/__%[1]s_start_and_quote/)"
`

// WriteBashCompletion writes the script with which bash completes the commands of root.
func WriteBashCompletion(root *cobra.Command, to io.Writer) error {
	if err := root.GenBashCompletionV2(to, true); err != nil {
		return err
	}
	_, err := fmt.Fprintf(to, bashQuoting, root.Name())
	return err
}

// offer makes a shell complete a flag with fixed choices.
func offer(cmd *cobra.Command, flag string, choices ...string) {
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
}

// checkChoice fails unless a flag's value is empty or one of the choices.
func checkChoice(flag, value string, choices ...string) error {
	if value == "" || slices.Contains(choices, value) {
		return nil
	}
	return usageError("--%s cannot be %q; %s", flag, value, suggest(value, choices, "the choices are "+strings.Join(choices, ", ")))
}
