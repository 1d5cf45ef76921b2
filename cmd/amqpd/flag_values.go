package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// checkFlagValues refuses a flag whose value, given as a word of its own, is one of the command's flags. After an empty variable
// in a script, as in --reason $WHY --dry-run, the parser would take --dry-run for the reason, and the command would act.
func checkFlagValues(cmd *cobra.Command, words []string) error {
	if cmd.DisableFlagParsing || (len(words) > 0 && strings.HasPrefix(words[0], cobra.ShellCompRequestCmd)) {
		return nil
	}
	cmd.InitDefaultHelpFlag()
	for i := 0; i+1 < len(words) && words[i] != "--"; i++ {
		flag, awaitsValue := flagIn(cmd.Flags(), words[i])
		if !awaitsValue {
			continue
		}
		i++
		if next, _ := flagIn(cmd.Flags(), words[i]); next != nil {
			err := fmt.Errorf("--%s needs a value, but the flag --%s follows it; if that is the value, join the two with =", flag.Name, next.Name)
			return cmd.FlagErrorFunc()(cmd, err)
		}
	}
	return nil
}

// flagIn returns the flag that a word names, or nil. Of several letters, as in -yp, it returns the last. awaitsValue means
// that the next word is the flag's value.
func flagIn(flags *pflag.FlagSet, word string) (flag *pflag.Flag, awaitsValue bool) {
	name, _, hasValue := strings.Cut(word, "=")
	if long, isLong := strings.CutPrefix(name, "--"); isLong {
		flag = flags.Lookup(long)
	} else if letters, isShort := strings.CutPrefix(name, "-"); isShort {
		for i := range len(letters) {
			if flag != nil && flag.NoOptDefVal == "" { // the other letters are its value
				return flag, false
			}
			flag = flags.ShorthandLookup(letters[i : i+1])
			if flag == nil {
				break
			}
		}
	}
	return flag, flag != nil && flag.NoOptDefVal == "" && !hasValue
}
