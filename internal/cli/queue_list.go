package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

// queueList is amqpd queue list, with its flags.
type queueList struct {
	kind, sort              string
	unreplicated, allVhosts bool
}

var queueOrders = []string{"name", "messages", "consumers"}

// queueListColumns are the fields that the table needs. All fields of 10,000 queues would be 20 MB.
const queueListColumns = "name,vhost,type,state,unavailable,policy,copies,consumers,messages,messages_ready,messages_unacknowledged," +
	"messages_delayed,messages_prepared,messages_dlx,message_stats.publish_details.rate,message_stats.deliver_get_details.rate"

func queueListCommand() *cobra.Command {
	var l queueList
	cmd := &cobra.Command{
		Use:   "list [TEXT]",
		Short: "List queues, with their messages, consumers and replicas",
		Long: "List the queues of a virtual host, or only those whose names contain TEXT.\n" +
			"WAITING appears if messages are delayed, wait for a retry or are prepared.\n" +
			"REPLICAS includes the leader; 2/3 means that two of three are running and in sync.",
		Example: `  amqpd queue list
  amqpd queue list orders              # those with "orders" in their names
  amqpd queue list --sort messages     # the longest first
  amqpd queue list --unreplicated      # those that would not survive the loss of a node`,
	}
	cmd.Flags().BoolVar(&l.unreplicated, "unreplicated", false, "only queues with at most one running replica in sync")
	cmd.Flags().StringVar(&l.kind, "type", "", "only queues of this `type`: classic, quorum or stream")
	cmd.Flags().StringVar(&l.sort, "sort", "name", "the `order`: name, messages or consumers")
	cmd.Flags().BoolVar(&l.allVhosts, "all-vhosts", false, "the queues of all virtual hosts")
	offer(cmd, "type", queueTypes...)
	offer(cmd, "sort", queueOrders...)
	return newCommand(cmd, connected(l.run))
}

func (l *queueList) run(c *call, args []string) error {
	if err := cmp.Or(checkChoice("type", l.kind, queueTypes...), checkChoice("sort", l.sort, queueOrders...)); err != nil {
		return err
	}
	list, err := l.fetch(c, strings.Join(args, ""))
	if err != nil {
		return err
	}
	slices.SortFunc(list, l.compare)
	switch {
	case c.json:
		return printResponses(c.out, list)
	case len(list) > 0:
		l.print(c, list)
		noteDeadLetters(c, list)
	case len(args) > 0 || l.kind != "" || l.unreplicated || l.allVhosts:
		c.say("There are no such queues.")
	default:
		c.say("The virtual host %s has no queues. %s", c.vhost, adviseOnEmptyVhost(c))
	}
	c.warnOfOutage()
	return nil
}

// printResponses prints the queues as call.printJSON would, but one by one. All at once, 50,000 queues would take several
// hundred megabytes of buffers.
func printResponses(to io.Writer, list []*queue) error {
	out := bufio.NewWriter(to)
	var item bytes.Buffer
	before, end := "[\n  ", "[]\n"
	for _, q := range list {
		item.Reset()
		item.WriteString(before)
		if err := json.Indent(&item, q.response, "  ", "  "); err != nil {
			return err
		}
		_, _ = item.WriteTo(out) // Flush returns the error
		before, end = ",\n  ", "\n]\n"
	}
	_, _ = out.WriteString(end)
	return out.Flush()
}

// namesInNote limits the names that a sentence below the table lists.
const namesInNote = 5

// someNames joins the first few names, and counts the others.
func someNames(names []string) string {
	if len(names) <= namesInNote {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %s more", strings.Join(names[:namesInNote], ", "), terminal.Number(int64(len(names)-namesInNote)))
}

// adviseOnEmptyVhost names the virtual hosts in which the user can see queues, because the user has probably left out --vhost.
func adviseOnEmptyVhost(c *call) string {
	var queues []struct{ Vhost string }
	if err := c.get(path("queues")+"?columns=vhost", &queues); err != nil || len(queues) == 0 {
		return "Create one with: amqpd queue declare NAME"
	}
	vhosts := make([]string, len(queues))
	for i, q := range queues {
		vhosts[i] = q.Vhost
	}
	slices.Sort(vhosts)
	return "These virtual hosts have queues: " + someNames(slices.Compact(vhosts)) + ". List them with --vhost NAME or --all-vhosts."
}

// noteDeadLetters names the queues that hold dead letters. No column counts those, so a queue that is full of them looks empty.
func noteDeadLetters(c *call, list []*queue) {
	var holders []string
	for _, q := range list {
		if q.DeadLetters > 0 {
			holders = append(holders, fmt.Sprintf("%s (%s)", q.Name, terminal.Number(q.DeadLetters)))
		}
	}
	if holders != nil {
		c.say("Dead letters wait to leave %s. For details, run: amqpd queue show QUEUE", someNames(holders))
	}
}

// fetch returns the queues that pass the filters.
func (l *queueList) fetch(c *call, text string) ([]*queue, error) {
	route := path("queues", c.vhost)
	if l.allVhosts {
		route = path("queues")
	}
	query := url.Values{}
	if !c.json {
		query.Set("columns", queueListColumns)
	}
	if l.unreplicated {
		query.Set("replicas", "unprotected")
	}
	var responses []json.RawMessage
	if err := c.get(route+"?"+query.Encode(), &responses); err != nil {
		return nil, err
	}
	var list []*queue
	for _, response := range responses {
		q := &queue{response: response}
		if err := json.Unmarshal(response, q); err != nil {
			return nil, err
		}
		if strings.Contains(q.Name, text) && (l.kind == "" || q.Type == l.kind) {
			list = append(list, q)
		}
	}
	return list, nil
}

func (l *queueList) compare(a, b *queue) int {
	byName := cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name))
	switch l.sort {
	case "messages":
		return cmp.Or(cmp.Compare(orZero(b.Messages), orZero(a.Messages)), byName)
	case "consumers":
		return cmp.Or(cmp.Compare(orZero(b.Consumers), orZero(a.Consumers)), byName)
	}
	return byName
}

func (l *queueList) print(c *call, list []*queue) {
	first := 1 // the column of the virtual host is usually left out
	if l.allVhosts {
		first = 0
	}
	showsWaiting := slices.ContainsFunc(list, func(q *queue) bool { return q.Delayed+q.Prepared > 0 })
	columns := func(before []string, waiting string, after ...string) []string {
		if showsWaiting {
			before = append(before, waiting)
		}
		return append(before[first:], after...)
	}
	table := terminal.NewTable(columns([]string{"VHOST", "NAME", "TYPE", "STATE", ">READY", ">UNACKED"}, ">WAITING", ">CONSUMERS", ">IN", ">OUT", ">REPLICAS", "POLICY")...)
	for _, q := range list {
		inSync, all := q.replicas()
		replicas := fmt.Sprint(all)
		if inSync < all {
			replicas = fmt.Sprintf("%d/%d", inSync, all)
		}
		in, out := q.MessageStats.Publish.String(), q.MessageStats.Deliver.String()
		waiting := terminal.Number(q.Delayed + q.Prepared)
		if q.Messages == nil {
			in, out, waiting = "?", "?", "?"
		}
		before := []string{q.Vhost, q.Name, q.Type, q.State, formatCount(q.Ready), formatCount(q.Unacked)}
		table.Add(columns(before, waiting, formatCount(q.Consumers), in, out, replicas, q.Policy)...)
	}
	table.Print(c.out)
}
