package main

import (
	"github.com/spf13/cobra"

	"amqpd/internal/config"
	"amqpd/internal/config/exitcode"
)

// configCommand prints the settings that a node would start with.
func configCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Print every effective setting and its source",
		Long: "Print every setting that a node would start with and its source, and list the " +
			"keys of RabbitMQ's\nconfiguration that have no effect, with the reason.\n\n" + settingsHelp,
		Args: noArguments,
	}
	config.AddFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := config.Load(inspectedNode(cmd))
		if err != nil {
			return exitcode.AsUsage(err)
		}
		if err := c.Print(cmd.OutOrStdout()); err != nil {
			return err
		}
		if err := c.CheckStart(); err != nil {
			return exitcode.AsUsage(err)
		}
		return nil
	}
	return cmd
}
