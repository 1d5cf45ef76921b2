package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// FlagHelp returns the end of a command's help: its own flags and then the common flags, wrapped at a column.
func FlagHelp(cmd *cobra.Command, width int) string {
	if cmd.HasSubCommands() {
		return fmt.Sprintf("\n\"%s COMMAND --help\" has examples and flags.\n", cmd.CommandPath())
	}
	own := pflag.NewFlagSet("Flags", pflag.ContinueOnError)
	common := pflag.NewFlagSet("Common flags", pflag.ContinueOnError)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, isCommon := f.Annotations[annotation]; isCommon {
			common.AddFlag(f)
		} else if f.Name != "help" {
			own.AddFlag(f)
		}
	})
	var text strings.Builder
	for _, flags := range []*pflag.FlagSet{own, common} {
		if flags.HasAvailableFlags() {
			flags.SortFlags = false
			fmt.Fprintf(&text, "\n%s:\n%s", flags.Name(), flags.FlagUsagesWrapped(width))
		}
	}
	return text.String()
}
