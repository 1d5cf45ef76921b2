package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/internal/cli/binnotes"
	"amqpd/internal/plumbing/terminal"
)

// errNoConsent is the error of a command whose question was not answered with yes.
var errNoConsent = errors.New("nothing was changed")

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
	removes  *removal // nil unless the change can put something into the bin
}

// removal describes what a change may put into the bin.
type removal struct {
	binnotes.Scope
	// isCertain means that the change removes messages, so that the command also has to say if none were kept.
	isCertain bool
}

// removing returns the removal of a change to one queue or exchange, or with the name "" to any in the call's virtual host.
func (c *call) removing(name string, isCertain bool) *removal {
	return &removal{binnotes.Scope{Vhost: c.vhost, Queue: name}, isCertain}
}

// watchBin makes the command say at its end what the bin has kept from now on.
func (c *call) watchBin(r *removal) {
	c.bin, c.expectsRemoval = binnotes.Begin(c.ctx, c.node, r.Scope), r.isCertain
}

// confirm shows a plan, and reports whether to carry it out. After a dry run the answer is false without an error.
func (c *call) confirm(k consent, p plan) (bool, error) {
	if p.removes != nil && p.removes.isCertain && !k.yes {
		if outlook := binnotes.Outlook(c.ctx, c.node, p.removes.Scope); outlook != "" {
			p.hints = append(p.hints, outlook)
		}
	}
	proceed, err := c.showAndAsk(k, p)
	if proceed && p.removes != nil {
		c.watchBin(p.removes)
	}
	return proceed, err
}

func (c *call) showAndAsk(k consent, p plan) (bool, error) {
	if c.where == "" { // standby close --wait asks before it has a node
		c.where = c.place()
	}
	if k.dryRun && c.json {
		return false, c.printJSON(p.preview)
	}
	to := c.errOut
	if k.dryRun { // the plan is the result
		to = c.out
	}
	var effects strings.Builder // a plan can have many thousand lines, and each write is a system call
	for _, effect := range p.effects {
		effects.WriteString(terminal.Printable(effect) + "\n")
	}
	fmt.Fprint(to, effects.String())
	for _, loss := range p.losses {
		fmt.Fprintln(to, "Warning: "+terminal.Printable(loss))
	}
	for _, hint := range p.hints {
		fmt.Fprintln(to, "Hint: "+terminal.Printable(hint))
	}
	switch {
	case k.dryRun:
		c.say("This was a dry run, so nothing has changed. %s", c.where)
		return false, nil
	case k.yes || len(p.losses) == 0:
		return true, nil
	case !terminal.Is(c.in) || !terminal.Is(c.errOut):
		return false, fmt.Errorf("%w, because there is no terminal to ask on; add --yes to accept the warnings above %s", errNoConsent, c.where)
	}
	err := ask(c.ctx, c.in, c.errOut, p.question+" "+c.where)
	return err == nil, err
}

// place names the cluster and the virtual host on which the command acts.
func (c *call) place() string {
	scope := "virtual host " + c.vhost
	if c.isForWholeCluster() {
		scope = "all virtual hosts"
	}
	ctx, cancel := context.WithTimeout(c.ctx, connectTimeout)
	defer cancel()
	return place(c.node.ClusterName(ctx), scope)
}

// place returns the end of each question and of each result of a command that can lose messages. A stale variable or a
// forgotten flag can aim a command elsewhere than its user believes, and these words are the last chance to notice that.
func place(cluster, scope string) string { return "(cluster " + cluster + ", " + scope + ")" }

// ask asks a question on a terminal, and returns an error unless the answer is yes.
func ask(ctx context.Context, keyboard io.Reader, screen io.Writer, question string) error {
	fmt.Fprint(screen, terminal.Printable(question)+" [y/N] ")
	agreed := make(chan bool, 1)
	go func() { // a read from a terminal cannot be interrupted, and the process ends soon after ctx
		answer, err := bufio.NewReader(keyboard).ReadString('\n')
		answer = strings.ToLower(strings.TrimSpace(answer))
		agreed <- err == nil && (answer == "y" || answer == "yes")
	}()
	select {
	case yes := <-agreed:
		if yes {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(screen)
	}
	return errNoConsent
}
