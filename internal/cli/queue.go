package cli

import "github.com/spf13/cobra"

func queueCommand() *cobra.Command {
	return group(&cobra.Command{
		Use:     "queue",
		Short:   "List queues",
		Example: `  amqpd queue list`,
	}, queueListCommand())
}
