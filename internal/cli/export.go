package cli

import (
	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

func exportCommand() *cobra.Command {
	return newCommand(&cobra.Command{
		Use:   "export",
		Short: "Print a virtual host's topology as a file for apply",
		Long: `Print the exchanges, queues, bindings, policies, shovels and federation upstreams of a virtual host,
as a file for "amqpd apply". It is sorted, and has no defaults, temporary objects or passwords.
For all definitions with their users, see "amqpd ctl export_definitions".`,
		Example: `  amqpd export --vhost shop > topology.yaml
  amqpd export --vhost shop --json > topology.json`,
	}, connected(export))
}

func export(c *call, _ []string) error {
	x, err := topologyAPI(c.do).Export(c.vhost)
	if err != nil {
		return err
	}
	if x.Temporary > 0 {
		c.say("Left out: %s, such as exclusive, auto-delete and transient queues.", terminal.Counted(int64(x.Temporary), "temporary object"))
	}
	if x.Administrated > 0 {
		c.say("Left out: the operator policies and limits, which only an administrator may set.")
	}
	if x.Idle > 0 {
		c.say("Left out: %s without any effect, such as a misspelt argument or a limit that is no number.", terminal.Counted(int64(x.Idle), "setting"))
	}
	if c.json {
		return c.printJSON(x.Definitions())
	}
	return x.WriteYAML(c.out)
}
