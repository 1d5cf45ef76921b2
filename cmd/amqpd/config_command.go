package main

import "github.com/spf13/cobra"

// configCommand prints the settings that a node would start with.
func configCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Print every effective setting and its source",
		Long: "Print every setting that a node would start with and its source, and list the " +
			"keys of RabbitMQ's\nconfiguration that have no effect, with the reason.\n\n" + settingsHelp,
		Args: noArguments,
	}
	addSettings(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := loadConfig(fromFlags(cmd.Flags()))
		if err != nil {
			return asUsage(err)
		}
		if err := c.print(cmd.OutOrStdout()); err != nil {
			return err
		}
		if err := c.checkStart(); err != nil {
			return asUsage(err)
		}
		return nil
	}
	return cmd
}
