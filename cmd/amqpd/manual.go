package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/amqp"
	"amqpd/internal/config/exitcode"
	"amqpd/web/manual"
)

// manualHelp ends the help of the root command.
const manualHelp = `The manual is built in: "amqpd help manual" lists its pages, and "amqpd help WORDS" searches them.`

// helpCommand prints the help of a command, or a part of the manual.
func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND | PAGE | WORDS]",
		Short: "Print the help of a command or a page of the manual, or search the manual",
		Example: `  amqpd help manual                 # list all pages
  amqpd help troubleshooting        # print a page
  amqpd help run/users#passwords    print one section
  amqpd help poison message         # list the pages that have these words`,
		DisableFlagParsing: true, // the name of a flag can be searched for
		RunE:               runHelp,
	}
}

func runHelp(cmd *cobra.Command, args []string) error {
	out, topic := cmd.OutOrStdout(), strings.Join(args, " ")
	pages := manual.Find(topic)
	if page, _, hasAnchor := strings.Cut(topic, "#"); hasAnchor && len(pages) == 0 {
		pages = manual.Find(page) // as in a browser, a link to a heading that has been reworded opens the page
	}
	command, rest, _ := cmd.Root().Find(args) // the root takes any words
	switch {
	case topic == "-h" || topic == "--help":
		printHelp(cmd, nil)
	case len(rest) == 0 && command.DisableFlagParsing: // such a command prints its own help
		err := command.RunE(command, []string{"--help"})
		listPages(out, "\nIn the manual:", pages)
		return err
	case len(rest) == 0:
		printHelp(command, nil)
		listPages(out, "\nIn the manual:", pages)
	case topic == "manual":
		listPages(out, "The pages of the manual:", manual.Pages())
	case len(pages) > 0:
		fmt.Fprint(out, pages[0].Text)
		listPages(out, "\nSee also:", pages[1:])
	default:
		return searchManual(out, topic)
	}
	return nil
}

func listPages(out io.Writer, heading string, pages []manual.Page) {
	if len(pages) > 0 {
		fmt.Fprintln(out, heading)
	}
	for _, p := range pages {
		fmt.Fprintf(out, "  amqpd help %-34s%s\n", p.Name, p.Title())
	}
}

func searchManual(out io.Writer, query string) error {
	const indent = "      "
	matches := manual.Search(query)
	if len(matches) == 0 {
		return exitcode.AsUsage(fmt.Errorf("no page of the manual has %q; see amqpd help manual", query))
	}
	fmt.Fprintf(out, "The pages that match %q, best first:\n", query)
	for _, m := range matches {
		fmt.Fprintln(out, "  amqpd help", m.Name)
		fmt.Fprintln(out, indent+amqp.Cut(m.Sentence, helpWidth-len(indent)))
	}
	return nil
}
