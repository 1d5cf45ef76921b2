package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagColumn is where the description of a flag begins.
const flagColumn = 28

// FlagHelp returns the end of a command's help: its own flags and then the common flags, wrapped at a column.
func FlagHelp(cmd *cobra.Command, width int) string {
	if cmd.HasSubCommands() {
		return fmt.Sprintf("\n\"%s COMMAND --help\" has examples and flags.\n", cmd.CommandPath())
	}
	var own, common string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		_, isCommon := f.Annotations[annotation]
		switch {
		case f.Hidden, f.Name == "help":
		case isCommon:
			common += describeFlag(f, width)
		default:
			own += describeFlag(f, width)
		}
	})
	if own != "" {
		own = "\nFlags:\n" + own
	}
	if common != "" {
		common = "\nCommon flags:\n" + common
	}
	return own + common
}

// describeFlag returns the lines of one flag. The word in back quotes in the flag's usage names its value.
func describeFlag(f *pflag.Flag, width int) string {
	value, usage := pflag.UnquoteUsage(f)
	line := "      --" + f.Name
	if f.Shorthand != "" {
		line = "  -" + f.Shorthand + ", --" + f.Name
	}
	if f.NoOptDefVal == "" {
		line += " " + strings.ToUpper(value)
	}
	if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
		usage += " (default " + f.DefValue + ")"
	}
	var text strings.Builder
	line = fmt.Sprintf("%-*s", flagColumn-1, line+" ")
	for word := range strings.FieldsSeq(usage) {
		if len(line)+1+len(word) > width {
			text.WriteString(line + "\n")
			line = strings.Repeat(" ", flagColumn-1)
		}
		line += " " + word
	}
	return text.String() + line + "\n"
}
