package cli

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

func queueDiscardCommand() *cobra.Command {
	var m queueMove
	return m.command("delete", &cobra.Command{
		Use:   "discard QUEUE",
		Short: "Delete the messages of a queue that match conditions",
		Long: "Delete the messages that match all conditions, also delayed ones. They are not dead-lettered.\n" +
			"The command counts the matches and asks first. It deletes neither more nor newer messages than it\n" +
			"has counted. To keep a copy, first run amqpd queue peek --all --json with the same conditions.",
		Example: `  amqpd queue discard orders.dead --reason expired --source orders --dry-run
  amqpd queue discard orders.dead --selector "tenant IN ('test', 'demo')" --yes`,
	}, m.discard)
}

func (m *queueMove) discard(c *call, args []string) error {
	request := transferRequest{Action: "delete"}
	source, err := m.prepare(c, args[0], &request)
	if err != nil {
		return err
	}
	if !m.filter.isSet() {
		return usageError("give a condition, such as --reason or --header; amqpd queue purge deletes all messages")
	}
	var preview transferPreview
	err = c.do(http.MethodPost, path("preview", "queues", c.vhost, source.Name, "transfers"), request, &preview)
	if err != nil {
		return err
	}
	amount := terminal.Counted(preview.Messages, "message")
	p := plan{
		question: fmt.Sprintf("Delete %s from %q?", amount, source.Name), effects: preview.Notes,
		preview: preview.object(source.Name, request),
	}
	if preview.Messages == 0 {
		p.effects = append(p.effects, fmt.Sprintf("No message of the queue %q that can be deleted was found to match.", source.Name))
	} else {
		p.losses = []string{fmt.Sprintf("%s of the queue %q will be deleted, and not dead-lettered.", amount, source.Name)}
		p.removes = c.removing(source.Name, true)
	}
	if proceed, err := c.confirm(m.consent, p); !proceed {
		return err
	}
	t := &transfer{response: []byte(`{"moved":0}`)}
	if preview.Messages > 0 {
		// The position spares matches that arrive after the count. The limit is for older messages that consumers return meanwhile.
		request.LastPosition, request.Limit = preview.LastPosition, preview.Messages
		if t, err = m.carryOut(c, source.Name, request); err != nil {
			return err
		}
	}
	if err := c.report(t.response, "Deleted %s from %q.", terminal.Counted(t.Moved, "message"), source.Name); err != nil {
		return err
	}
	if preview.Unexamined > 0 {
		return fmt.Errorf("there was no time to examine the last %s; repeat the command", terminal.Counted(preview.Unexamined, "message"))
	}
	if preview.Failing > t.Failed { // the transfer has ended with the last message that it could delete
		return fmt.Errorf("%s matched, but could not be deleted. %s", terminal.Counted(preview.Failing, "message"), strings.Join(preview.Notes, " "))
	}
	return c.checkNoneStayed(t)
}
