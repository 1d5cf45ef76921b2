package cli

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"amqpd/internal/terminal"
)

const (
	peekPage      = 500 // the most messages that the API returns at once
	peekBodyBytes = 120 // how much of each body the table shows
)

// queuePeek is amqpd queue peek, with its flags.
type queuePeek struct {
	count  int
	full   bool
	filter messageFilter
}

// messageFilter holds the flags that select messages.
type messageFilter struct {
	headers          []string
	routingKey, body string
}

func (f *messageFilter) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.headers, "header", nil, "only messages with this header, as `name[=value]`; may be repeated")
	cmd.Flags().StringVar(&f.routingKey, "routing-key", "", "only messages with this routing `key`")
	cmd.Flags().StringVar(&f.body, "contains", "", "only messages whose body contains this `text`")
}

// conditions returns the filter by the names of the API. An empty flag is refused, because an unset variable in a
// script must not select every message.
func (f *messageFilter) conditions(cmd *cobra.Command) (url.Values, error) {
	conditions := url.Values{}
	for _, flag := range []struct {
		name, parameter string
		values          []string
	}{{"header", "header", f.headers}, {"routing-key", "routing_key", []string{f.routingKey}}, {"contains", "body", []string{f.body}}} {
		if !cmd.Flags().Changed(flag.name) {
			continue
		}
		for _, value := range flag.values {
			if value == "" {
				return nil, usageError("--%s cannot be empty", flag.name)
			}
			conditions.Add(flag.parameter, value)
		}
	}
	return conditions, nil
}

func queuePeekCommand() *cobra.Command {
	var p queuePeek
	cmd := &cobra.Command{
		Use:   "peek QUEUE",
		Short: "Show the oldest messages of a queue, without taking them",
		Long: "Show the oldest messages of a queue or stream. They stay where they are, and are not marked as\n" +
			"redelivered. amqpd publish --json reads the output of --json, but headers lose their exact\n" +
			"types that way. amqpd consume --json takes the messages, and keeps the types.",
		Example: `  amqpd queue peek orders
  amqpd queue peek orders --count 1 --full        # the whole body, with properties and headers
  amqpd queue peek orders.dead --header x-first-death-reason=rejected`,
	}
	cmd.Flags().IntVar(&p.count, "count", 10, "show at most this `number` of messages")
	cmd.Flags().BoolVar(&p.full, "full", false, "show whole bodies, properties and headers")
	p.filter.addFlags(cmd)
	return newCommand(cmd, connected(p.run))
}

// peeked is a message as the API shows it.
type peeked struct {
	State      string // "" in a stream
	Offset     int64  // only in a stream
	Exchange   string
	RoutingKey string `json:"routing_key"`
	Properties any    // an object, or [] if there are none
	Payload    string
	Encoding   string `json:"payload_encoding"`
	Size       int64  `json:"payload_bytes"`
	Unreadable bool
}

func (p *queuePeek) run(c *call, args []string) error {
	if p.count < 1 {
		return usageError("--count must be at least 1")
	}
	q, err := c.queue(args[0])
	if err != nil {
		return err
	}
	responses, more, err := p.fetch(c, q)
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(responses)
	}
	messages := make([]peeked, len(responses))
	for i, response := range responses {
		decoder := json.NewDecoder(strings.NewReader(string(response)))
		decoder.UseNumber()
		if err := decoder.Decode(&messages[i]); err != nil {
			return err
		}
	}
	switch {
	case len(messages) == 0:
		c.say("The queue %q has no messages to show.", q.Name)
	case p.full:
		printWhole(c, messages)
	default:
		printBeginnings(c, messages)
	}
	if more {
		c.say("The queue has more than %s. --count shows more.", terminal.Counted(int64(len(messages)), "message"))
	}
	return nil
}

// fetch returns up to p.count messages, and whether the queue has further ones.
func (p *queuePeek) fetch(c *call, q *queue) (messages []json.RawMessage, more bool, err error) {
	query, err := p.filter.conditions(c.cmd)
	if err = cmp.Or(err, q.requireLeader()); err != nil {
		return nil, false, err
	}
	route, next := path("queues", c.vhost, q.Name, "browse"), "cursor"
	if q.Type == "stream" {
		if len(query) > 0 {
			return nil, false, usageError("the messages of a stream cannot be filtered")
		}
		route, next = path("stream", c.vhost, q.Name, "messages"), "offset"
		query.Set("offset", "first")
	}
	query.Set("truncate", strconv.Itoa(peekBodyBytes))
	if p.full || c.json {
		query.Set("truncate", strconv.Itoa(math.MaxInt32))
	}
	messages = []json.RawMessage{}
	for more = true; more && len(messages) < p.count; {
		var page struct {
			Messages []json.RawMessage
			Cursor   any // nil on the last page
		}
		query.Set("limit", strconv.Itoa(min(peekPage, p.count-len(messages))))
		if err := c.get(route+"?"+query.Encode(), &page); err != nil {
			return nil, false, c.orMissing(err, queues, q.Name)
		}
		messages = append(messages, page.Messages...)
		more = page.Cursor != nil
		query.Set(next, fmt.Sprint(page.Cursor))
	}
	return messages, more, nil
}

// body returns the body as text, or in base64 if it is not text. An ellipsis marks a body that was cut off.
func (m *peeked) body() string {
	if m.Unreadable {
		return "(damaged on disk)"
	}
	data := []byte(m.Payload)
	if m.Encoding == "base64" {
		data, _ = base64.StdEncoding.DecodeString(m.Payload) // the node has encoded it
	}
	text, end := string(data), ""
	if int64(len(data)) < m.Size {
		end = "…"
		for range utf8.UTFMax - 1 { // the cut may have split a character
			if text != "" && !utf8.ValidString(text) {
				text = text[:len(text)-1]
			}
		}
	}
	if !utf8.ValidString(text) {
		text = "base64:" + m.Payload
	}
	return text + end
}

func printBeginnings(c *call, messages []peeked) {
	first := "STATE"
	if messages[0].State == "" {
		first = ">OFFSET"
	}
	table := terminal.NewTable(first, "ROUTING KEY", ">SIZE", "BODY")
	for _, m := range messages {
		table.Add(cmp.Or(m.State, fmt.Sprint(m.Offset)), m.RoutingKey, terminal.Size(m.Size), m.body())
	}
	table.Print(c.out)
}

func printWhole(c *call, messages []peeked) {
	for i, m := range messages {
		if i > 0 {
			c.println("")
		}
		table := new(terminal.Table)
		table.Add("Message", fmt.Sprintf("%d, %s, %s", i+1, cmp.Or(m.State, fmt.Sprint("offset ", m.Offset)), terminal.Size(m.Size)))
		table.Add("Exchange", cmp.Or(m.Exchange, defaultExchange))
		table.Add("Routing key", m.RoutingKey)
		properties, _ := m.Properties.(object)
		headers, _ := properties["headers"].(object)
		delete(properties, "headers")
		table.Add("Properties", cmp.Or(formatPairs(properties), "none"))
		table.Add("Headers", cmp.Or(formatPairs(headers), "none"))
		table.Print(c.out)
		for line := range strings.Lines(m.body()) {
			c.println("  %s", strings.TrimSuffix(line, "\n")) // the indent keeps a body from imitating another message
		}
	}
}
