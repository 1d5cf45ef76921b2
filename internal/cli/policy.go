package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

func policyCommand() *cobra.Command {
	return group(&cobra.Command{
		Use:   "policy",
		Short: "Give many queues limits, a TTL, dead-lettering or replicas",
		Example: `  amqpd policy set day '^orders' message-ttl=1d
  amqpd policy list
  amqpd policy delete day`,
	}, policyListCommand(), policySetCommand(), policyDeleteCommand())
}

// policyDraft is a policy as the API takes it.
type policyDraft struct {
	Vhost      string `json:"vhost"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
	ApplyTo    string `json:"apply-to"`
	Priority   int64  `json:"priority"`
	Definition object `json:"definition"`
}

// withOperatorFlag adds --operator to a command.
func withOperatorFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().Bool("operator", false, "operator policies, which cap what policies and arguments can set")
	return cmd
}

// policyKind returns the kind of policy that the call's command is about.
func (c *call) policyKind() kind {
	if on, _ := c.cmd.Flags().GetBool("operator"); on {
		return operatorPolicies
	}
	return policies
}

// findPolicy returns a policy, or nil if there is none. It reads the list, which needs no tag beyond management.
func (c *call) findPolicy(k kind, name string) (*policyDraft, error) {
	var all []*policyDraft
	err := c.get(path(k.collection, c.vhost), &all)
	if i := slices.IndexFunc(all, func(p *policyDraft) bool { return p.Name == name }); i >= 0 {
		return all[i], err
	}
	return nil, err
}

func policyListCommand() *cobra.Command {
	return newCommand(withOperatorFlag(&cobra.Command{
		Use:   "list",
		Short: "List policies, and how many queues each governs",
		Example: `  amqpd policy list
  amqpd policy list --operator`,
	}), connected(listPolicies))
}

// listedPolicy is an item of a list of policies. RabbitMQ does not send the counts.
type listedPolicy struct {
	policyDraft
	Queues    *int64 `json:"governed_queues"`
	Exchanges *int64 `json:"governed_exchanges"`
}

func listPolicies(c *call, _ []string) error {
	k := c.policyKind()
	var list []listedPolicy
	response, err := c.fetch(path(k.collection, c.vhost)+"?reach=true", &list)
	switch {
	case err != nil:
		return err
	case c.json:
		return c.printJSON(response)
	case len(list) == 0:
		c.say("The virtual host %s has no %s. See amqpd policy set --help", c.vhost, k.noun)
		return nil
	}
	slices.SortFunc(list, func(a, b listedPolicy) int { // in the order in which they win
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(b.Name, a.Name))
	})
	table := terminal.NewTable("NAME", "PATTERN", "APPLIES TO", ">PRIORITY", ">QUEUES", ">EXCHANGES", "DEFINITION")
	for _, p := range list {
		table.Add(p.Name, p.Pattern, p.ApplyTo, strconv.FormatInt(p.Priority, 10), formatCount(p.Queues), formatCount(p.Exchanges), formatPairs(p.Definition))
	}
	table.Print(c.out)
	c.warnOfOutage()
	return nil
}

func policyDeleteCommand() *cobra.Command {
	var k consent
	return newCommand(k.addFlags(withOperatorFlag(&cobra.Command{
		Use:   "delete POLICY",
		Short: "Delete a policy",
		Long:  "Delete a policy. If queues would lose replicas or messages, the command asks.",
		Example: `  amqpd policy delete day
  amqpd policy delete day --dry-run     # only print what would change`,
	})), connected(k.deletePolicy))
}

func (k *consent) deletePolicy(c *call, args []string) error {
	policyKind, name := c.policyKind(), args[0]
	old, err := c.findPolicy(policyKind, name)
	if err != nil {
		return err
	}
	if old == nil {
		return c.missing(policyKind, name)
	}
	preview, err := c.preview(path("preview", policyKind.collection, c.vhost, name, "deletion"), object{})
	if err != nil {
		return err
	}
	if proceed, err := c.confirm(*k, preview.plan(c, fmt.Sprintf("Delete the %s?", policyKind.noun))); !proceed {
		return err
	}
	if err := c.do(http.MethodDelete, path(policyKind.collection, c.vhost, name), nil, nil); err != nil {
		return c.orMissing(err, policyKind, name)
	}
	return c.report(old, "Deleted the %s %q.", policyKind.noun, name)
}
