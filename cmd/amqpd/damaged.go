package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/internal/cluster"
	"amqpd/internal/config"
	"amqpd/internal/config/exitcode"
	"amqpd/internal/config/parse"
	"amqpd/store"
)

// damagedCommand lists or deletes the files that were set aside. No node uses them, so it needs no lock.
func damagedCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "damaged",
		Short: "List or delete the damaged data that was set aside",
		Long: "List the files that the node or a repair has set aside in the data directory, with their sizes\nin bytes. " +
			"The node may be running. Delete them once you have checked that no data is missing.",
		Args: noArguments,
	}
	config.AddFlags(cmd.Flags(), "data-dir")
	remove := cmd.Flags().Bool("delete", false, "delete the files, except for Raft logs")
	raft := cmd.Flags().Bool("raft", false, "with --delete, also Raft logs, which force_boot may need")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := config.Load(inspectedNode(cmd), "data-dir")
		if err != nil {
			return exitcode.AsUsage(err)
		}
		if _, err := os.Stat(filepath.Join(c.DataDir, "FORMAT")); err != nil {
			return fmt.Errorf("data-dir: %s is not a data directory of amqpd: %w", c.DataDir, parse.PlainCause(err))
		}
		keptRaftLogs := false
		err = listDamaged(c.DataDir, cmd.OutOrStdout(), func(file string) bool {
			if *remove && !*raft && strings.HasSuffix(file, cluster.DamagedSuffix) {
				keptRaftLogs = true
				return false
			}
			return *remove
		})
		if keptRaftLogs {
			fmt.Fprintln(cmd.ErrOrStderr(), "The old Raft logs stay, because force_boot may need them. If the node is back in its cluster, add --raft to delete them too.")
		}
		return err
	}
	return cmd
}

// listDamaged prints the files that were set aside in dir, and deletes the chosen ones.
func listDamaged(dir string, w io.Writer, chosen func(file string) bool) error {
	root, err := os.OpenRoot(dir) // no link leads out of it
	if err != nil {
		return err
	}
	defer root.Close()
	files, size := 0, int64(0)
	err = store.EachSetAside(root.FS(), func(file string, bytes int64) error {
		if !chosen(file) {
			files, size = files+1, size+bytes
			fmt.Fprintf(w, "%s\t%d\n", file, bytes)
			return nil
		}
		if err := root.Remove(file); err != nil {
			return err
		}
		_ = root.Remove(filepath.Dir(file)) // succeeds with the last file
		fmt.Fprintf(w, "%s\t%d\tdeleted\n", file, bytes)
		return nil
	})
	if err == nil {
		fmt.Fprintf(w, "%d files of %d bytes are set aside\n", files, size)
	}
	return err
}
