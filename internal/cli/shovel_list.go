package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

func shovelListCommand() *cobra.Command {
	var allVhosts bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List shovels, with their state and the endpoint's last answer",
		Long:  "List shovels. The counts begin at 0 whenever a shovel is changed, restarted, resumed or moved.",
		Example: `  amqpd shovel list
  amqpd shovel list --all-vhosts --json`,
	}
	cmd.Flags().BoolVar(&allVhosts, "all-vhosts", false, "the shovels of all virtual hosts, and those of the nodes' configuration")
	return newCommand(cmd, connected(func(c *call, _ []string) error { return c.listShovels(allVhosts) }))
}

// shovelStatus is an item of GET /api/shovels.
type shovelStatus struct {
	Vhost, Name, State, Reason              string
	Forwarded, Refused, Retries, Unroutable int64
	DeadLettered                            int64  `json:"dead_lettered"`
	Blocked                                 string `json:"blocked_status"`
	LastAnswer                              string `json:"last_answer"`
	WaitingUntil                            int64  `json:"waiting_until"`
	Failing                                 *struct {
		MessageID string `json:"message_id"`
		Attempts  int64
		Answer    string
	}

	SrcURI       string  `json:"src_uri"`
	SrcQueue     string  `json:"src_queue"`
	SrcExchange  *string `json:"src_exchange"`
	SrcAddress   string  `json:"src_address"`
	DestURI      string  `json:"dest_uri"`
	DestQueue    string  `json:"dest_queue"`
	DestExchange *string `json:"dest_exchange"`
	DestAddress  string  `json:"dest_address"`
}

func (c *call) listShovels(allVhosts bool) error {
	route := path("shovels", c.vhost)
	headings := []string{"NAME", "STATE", "FROM", "TO", ">MOVED", ">RETRIES", ">DEAD-LETTERED", ">UNROUTABLE", "LAST ANSWER"}
	if allVhosts {
		route = path("shovels")
		headings = append([]string{"VHOST"}, headings...)
	}
	var list []shovelStatus
	response, err := c.fetch(route, &list)
	switch {
	case err != nil:
		return err
	case c.json:
		return c.printJSON(response)
	case len(list) == 0:
		c.say("There are no shovels here. See amqpd shovel add --help")
		return nil
	}
	table := terminal.NewTable(headings...)
	for i := range list {
		row := list[i].row()
		if allVhosts {
			row = append([]string{cmp.Or(list[i].Vhost, "-")}, row...)
		}
		table.Add(row...)
	}
	table.Print(c.out)
	for i := range list {
		if trouble := list[i].trouble(); trouble != "" {
			c.say("%s: %s", list[i].Name, trouble)
		}
	}
	c.warnOfOutage()
	return nil
}

func (s *shovelStatus) row() []string {
	state := s.State
	if s.Blocked == "blocked" {
		state = s.Blocked
	}
	return []string{
		s.Name, state,
		formatShovelEnd(s.SrcURI, cmp.Or(s.SrcAddress, s.SrcQueue), s.SrcExchange),
		formatShovelEnd(s.DestURI, cmp.Or(s.DestAddress, s.DestQueue), s.DestExchange),
		terminal.Number(max(s.Forwarded-s.Unroutable, 0)), // the broker counts an unroutable message as forwarded too
		terminal.Number(s.Retries + s.Refused),
		terminal.Number(s.DeadLettered),
		terminal.Number(s.Unroutable),
		cmp.Or(s.LastAnswer, "-"),
	}
}

// formatShovelEnd names a queue or an exchange with its broker, or an endpoint. The node has removed the secrets from uri.
func formatShovelEnd(uri, name string, exchange *string) string {
	if exchange != nil {
		name = "exchange " + cmp.Or(*exchange, "(default)")
	}
	place := uri
	if vhost, isLocal := strings.CutPrefix(uri, "amqp:///"); isLocal {
		place = "virtual host " + cmp.Or(strings.ReplaceAll(vhost, "%2F", "/"), "/")
	} else if uri == "amqp://" {
		place = "virtual host /"
	}
	if name == "" {
		return cmp.Or(place, "-")
	}
	return name + " in " + place
}

// trouble says what keeps a shovel from moving its messages, or returns "".
func (s *shovelStatus) trouble() string {
	wait := time.Until(time.UnixMilli(s.WaitingUntil))
	switch {
	case s.Reason != "":
		return s.Reason
	case wait > 0:
		return fmt.Sprintf("the endpoint takes no messages, and the next attempt is in %v", max(wait.Round(time.Second), time.Second))
	case s.Failing != nil:
		return fmt.Sprintf("the message %q has failed %s, last with: %s", s.Failing.MessageID, terminal.Counted(s.Failing.Attempts, "time"), s.Failing.Answer)
	}
	return ""
}
