package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"amqpd/store"
	"amqpd/stream"
)

// checkCommand verifies the data of a stopped node. It prints one line per problem and then a summary,
// and exits with 1 if there are problems. With --repair it first makes the data usable.
func checkCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Verify a stopped node's data; exit with 1 if it is damaged",
		Long: "Verify every record, reference and definition in the data directory of a stopped " +
			"node.\nProblems are printed, and the exit code is then 1. Nothing is changed without --repair.\n\nWith --repair, " +
			"damaged data is moved to damaged/ in the data directory and the rest is made\nconsistent, so that the node " +
			"can start. The exit code is 0 if that succeeds.",
		Args: noArguments,
	}
	addSettings(cmd.Flags(), "data-dir")
	repair := cmd.Flags().Bool("repair", false, "move damaged data aside, so that the node can start with the rest")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := loadConfig(fromFlags(cmd.Flags()), "data-dir")
		if err != nil {
			return asUsage(err)
		}
		if info, err := os.Stat(c.dataDir); err != nil {
			return fmt.Errorf("data-dir: cannot read %s: %w", c.dataDir, plainCause(err))
		} else if !info.IsDir() {
			return fmt.Errorf("data-dir: %s is not a directory", c.dataDir)
		}
		look := stream.Check
		if *repair {
			look = stream.Repair
		}
		err = look(c.dataDir, cmd.OutOrStdout())
		if err == nil {
			checkHistory(c.dataDir, cmd.ErrOrStderr())
		}
		if errors.Is(err, store.ErrCorrupt) {
			return asFailure(err)
		}
		return err
	}
	return cmd
}
