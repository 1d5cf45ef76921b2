package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/internal/api/messagecount"
	"amqpd/internal/plumbing/terminal"
)

// queueCount is amqpd queue count, with its flags.
type queueCount struct {
	by     []string
	filter messageFilter
}

func queueCountCommand() *cobra.Command {
	var n queueCount
	cmd := &cobra.Command{
		Use:   "count QUEUE",
		Short: "Count the messages of a queue by cause of death, routing key or header",
		Long: "Count the messages that are in a queue now, without taking them. By default they are counted by\n" +
			"the reason and the source of their death, and by their routing key. Select the messages of a row\n" +
			"with --reason and --source, --routing-key, or --header, here and in peek, move, redrive and discard.",
		Example: `  amqpd queue count orders.dead
  amqpd queue count orders.dead --reason rejected --by header:tenant`,
	}
	cmd.Flags().StringArrayVar(&n.by, "by", nil, "count by this `field`: death, routing-key or header:NAME; may be repeated")
	n.filter.addFlags(cmd)
	return newCommand(cmd, connected(n.run))
}

func (n *queueCount) run(c *call, args []string) error {
	query, err := n.filter.conditions(c.cmd)
	if err != nil {
		return err
	}
	if len(n.by) == 0 {
		n.by = []string{messagecount.ByDeath, messagecount.ByRoutingKey}
	}
	for _, by := range n.by {
		if by == "routing-key" {
			by = messagecount.ByRoutingKey
		}
		query.Add("by", by)
	}
	if _, err := messagecount.New(query["by"]); err != nil {
		return usageError("%v", err)
	}
	q, err := c.queue(args[0])
	if err != nil {
		return err
	}
	if q.Type == "stream" {
		return fmt.Errorf("%q is a stream, whose messages cannot be counted this way; amqpd queue show has their number", q.Name)
	}
	if err := q.requireLeader(); err != nil {
		return err
	}
	events, err := c.node.Open(c.ctx, path("queues", c.vhost, q.Name, "counts")+"?"+query.Encode())
	if err != nil {
		return err
	}
	defer events.Close()
	report, err := c.followCount(events)
	if err != nil {
		return fmt.Errorf("the count ended early: %w", err)
	}
	if c.json {
		return c.printJSON(report)
	}
	c.printCounts(q.Name, report)
	return nil
}

// followCount shows the progress of a count, and returns its last report.
func (c *call) followCount(events io.Reader) (*messagecount.Report, error) {
	bar := terminal.NewSteps(c.errOut, "Counting", "message")
	defer bar.End()
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return nil, err
		}
		text, isEvent := bytes.CutPrefix(line, []byte("data: "))
		if !isEvent {
			continue
		}
		report := new(messagecount.Report)
		if err := json.Unmarshal(text, report); err != nil {
			return nil, err
		}
		bar.Set(report.Examined, report.Total)
		switch {
		case report.Error != "":
			return nil, errors.New(report.Error)
		case report.Done:
			return report, nil
		}
	}
}

func (c *call) printCounts(queue string, report *messagecount.Report) {
	c.println("Matching: %s of %s in %q.", terminal.Number(report.Matched), terminal.Counted(report.Examined, "message"), queue)
	if report.Unreadable > 0 {
		c.say("Warning: the counts lack %s that the node cannot read from its disk.", terminal.Counted(report.Unreadable, "message"))
	}
	if report.Matched == 0 {
		return
	}
	for _, group := range report.Groups {
		headings := []string{">MESSAGES", "HEADER " + terminal.Printable(strings.TrimPrefix(group.By, messagecount.ByHeader))}
		switch group.By {
		case messagecount.ByDeath:
			headings = []string{">MESSAGES", "REASON", "SOURCE"}
		case messagecount.ByRoutingKey:
			headings = []string{">MESSAGES", "ROUTING KEY"}
		}
		table := terminal.NewTable(headings...)
		add := func(messages int64, value, source string) {
			if messages > 0 {
				table.Add([]string{terminal.Number(messages), value, source}[:len(headings)]...)
			}
		}
		for _, row := range group.Values {
			add(row.Messages, row.Value, row.Queue)
		}
		add(group.Rarer, "(rarer values)", "")
		add(group.Uncounted, "(values too many or too long to count)", "")
		add(group.Missing, "(none)", "")
		c.println("")
		table.Print(c.out)
	}
}
