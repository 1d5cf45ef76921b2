package cli

import (
	"github.com/spf13/cobra"

	"amqpd/internal/terminal"
)

func queueListCommand() *cobra.Command {
	return newCommand(&cobra.Command{
		Use:   "list",
		Short: "List the queues of a virtual host",
		Example: `  amqpd queue list
  amqpd queue list --vhost shop --json`,
	}, connected(listQueues))
}

func listQueues(c *call, _ []string) error {
	if c.json {
		return c.printResponse(path("queues", c.vhost))
	}
	var list []struct {
		Name, Type, State string
	}
	if err := c.get(path("queues", c.vhost)+"?columns=name,type,state", &list); err != nil {
		return err
	}
	table := terminal.NewTable("NAME", "TYPE", "STATE")
	for _, q := range list {
		table.Add(q.Name, q.Type, q.State)
	}
	table.Print(c.out)
	return nil
}
