package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"amqpd/internal/config"
	"amqpd/internal/config/exitcode"
	"amqpd/internal/config/parse"
	"amqpd/internal/stream"
	"amqpd/store"
	"amqpd/store/historyfile"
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
	config.AddFlags(cmd.Flags(), "data-dir")
	repair := cmd.Flags().Bool("repair", false, "move damaged data aside, so that the node can start with the rest")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := config.Load(inspectedNode(cmd), "data-dir")
		if err != nil {
			return exitcode.AsUsage(err)
		}
		if info, err := os.Stat(c.DataDir); err != nil {
			return fmt.Errorf("data-dir: cannot read %s: %w", c.DataDir, parse.PlainCause(err))
		} else if !info.IsDir() {
			return fmt.Errorf("data-dir: %s is not a directory", c.DataDir)
		}
		look := stream.Check
		if *repair {
			look = stream.Repair
		}
		err = look(c.DataDir, cmd.OutOrStdout())
		if err == nil {
			historyfile.Check(c.DataDir, cmd.ErrOrStderr())
		}
		if errors.Is(err, store.ErrCorrupt) {
			return exitcode.AsFailure(err)
		}
		return err
	}
	return cmd
}
