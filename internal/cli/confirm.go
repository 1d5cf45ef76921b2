package cli

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/internal/terminal"
)

// consent holds the flags of a command that can drop messages or replicas.
type consent struct{ yes, dryRun bool }

// addFlags adds --yes and --dry-run to a command, and returns the command.
func (k *consent) addFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&k.yes, "yes", "y", false, "do not ask, even if something is lost")
	cmd.Flags().BoolVar(&k.dryRun, "dry-run", false, "print what would happen, and change nothing")
	return cmd
}

// plan describes a change before it is made.
type plan struct {
	question string   // such as `Delete the queue "orders"?`
	effects  []string // sentences about what happens without a loss
	losses   []string // sentences about what is lost. A plan without any needs no consent
	hints    []string // sentences about better ways
	preview  any      // what --dry-run --json prints
}

// confirm shows a plan, and reports whether to carry it out. After a dry run the answer is false without an error.
func (c *call) confirm(k consent, p plan) (bool, error) {
	if k.dryRun && c.json {
		return false, c.printJSON(p.preview)
	}
	to := c.errOut
	if k.dryRun { // the plan is the result
		to = c.out
	}
	for _, effect := range p.effects {
		fmt.Fprintln(to, terminal.Printable(effect))
	}
	for _, loss := range p.losses {
		fmt.Fprintln(to, "Warning: "+terminal.Printable(loss))
	}
	for _, hint := range p.hints {
		fmt.Fprintln(to, "Hint: "+terminal.Printable(hint))
	}
	switch {
	case k.dryRun:
		c.say("This was a dry run, so nothing has changed.")
		return false, nil
	case k.yes || len(p.losses) == 0:
		return true, nil
	case !terminal.Is(c.in) || !terminal.Is(c.errOut):
		return false, errors.New("nothing was changed, because there is no terminal to ask on; add --yes to accept the warnings above")
	}
	fmt.Fprint(c.errOut, terminal.Printable(p.question)+" [y/N] ")
	answer, err := bufio.NewReader(c.in).ReadString('\n')
	answer = strings.ToLower(strings.TrimSpace(answer))
	if err != nil || (answer != "y" && answer != "yes") {
		return false, errors.New("nothing was changed")
	}
	return true, nil
}
