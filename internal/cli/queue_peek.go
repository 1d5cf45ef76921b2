package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/exactjson"
	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/plumbing/units"
)

const (
	peekPage      = 500 // the most messages that the API returns at once
	peekBodyBytes = 120 // how much of each body the table shows
)

// queuePeek is amqpd queue peek, with its flags.
type queuePeek struct {
	count     int
	full, all bool
	offset    string
	filter    messageFilter
}

func queuePeekCommand() *cobra.Command {
	var p queuePeek
	cmd := &cobra.Command{
		Use:   "peek QUEUE",
		Short: "Show the oldest messages of a queue, without taking them",
		Long: "Show the oldest messages of a queue or stream. They stay where they are, and are not marked as\n" +
			"redelivered. --all --json saves every match as one line with the exact types of its headers, in\n" +
			"the form that amqpd publish --json reads. --json alone prints the fields of the HTTP API.",
		Example: `  amqpd queue peek orders
  amqpd queue peek orders --count 1 --full        # the whole body, with properties and headers
  amqpd queue peek orders.dead --reason rejected --source orders
  amqpd queue peek orders.dead --all --json > saved.jsonl
  amqpd queue peek events --offset 1h             # a stream, from an hour ago`,
	}
	cmd.Flags().IntVar(&p.count, "count", 10, "show at most this `number` of messages")
	cmd.Flags().BoolVar(&p.full, "full", false, "show whole bodies, properties and headers")
	cmd.Flags().BoolVar(&p.all, "all", false, "show every message that matches, instead of --count")
	cmd.Flags().StringVar(&p.offset, "offset", "first", "the `position` to begin at in a stream: first, last, an offset, an age such as 1h, or a time such as 2027-01-31T12:00:00Z")
	p.filter.addFlags(cmd)
	return newCommand(cmd, connected(p.run))
}

// peeked is a message as the API shows it.
type peeked struct {
	State                   string // "" in a stream
	Offset                  int64  // only in a stream
	Exchange                string
	RoutingKey              string `json:"routing_key"`
	Properties              any    // an object, or [] if there are none
	Payload                 string
	Encoding                string `json:"payload_encoding"`
	Size                    int64  `json:"payload_bytes"`
	Unreadable, Redelivered bool
	ContentHeader           []byte `json:"content_header"` // only on request
}

func (p *queuePeek) run(c *call, args []string) error {
	switch {
	case p.count < 1:
		return usageError("--count must be at least 1")
	case p.all && c.cmd.Flags().Changed("count"):
		return usageError("--all and --count exclude each other")
	case p.all:
		p.count = math.MaxInt
	}
	q, err := c.queue(args[0])
	if err != nil {
		return err
	}
	if p.all && c.json {
		return p.saveAll(c, q)
	}
	responses := []json.RawMessage{}
	more, err := p.fetch(c, q, func(path string) (int, pageHead, error) {
		var page peekedPage[json.RawMessage]
		err := c.get(path, &page)
		responses = append(responses, page.Messages...)
		return len(page.Messages), page.pageHead, err
	})
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(responses)
	}
	messages, err := decodePeeked(responses)
	switch {
	case err != nil:
		return err
	case len(messages) == 0 && p.filter.isSet():
		c.say("No message of the queue %q matches.", q.Name)
	case len(messages) == 0:
		c.say("The queue %q has no messages to show.", q.Name)
	case p.full:
		printWhole(c, messages)
	default:
		printBeginnings(c, messages)
	}
	if more {
		c.say("The queue has more than %s. --count or --all shows more.", terminal.Counted(int64(len(messages)), "message"))
	}
	return nil
}

func decodePeeked(responses []json.RawMessage) ([]peeked, error) {
	messages := make([]peeked, len(responses))
	for i, response := range responses {
		if err := exactjson.Decode(response, &messages[i]); err != nil {
			return nil, err
		}
	}
	return messages, nil
}

// startQuery adds the position of --offset to the query for a stream.
func (p *queuePeek) startQuery(query url.Values) error {
	_, notNumber := strconv.ParseUint(p.offset, 10, 63)
	if notNumber == nil || p.offset == "first" || p.offset == "last" {
		query.Set("offset", p.offset)
		return nil
	}
	since, err := units.Time(p.offset, time.Now())
	if err != nil {
		return usageError("--offset must be first, last, an offset, an age such as 1h, or a time such as 2027-01-31T12:00:00Z")
	}
	query.Set("timestamp", strconv.FormatInt(max(since.UnixMilli(), 0), 10))
	return nil
}

// peekedPage is a page of messages as the API shows it.
type peekedPage[M any] struct {
	pageHead
	Messages []M
}

// pageHead says where a page is in its queue or stream.
type pageHead struct {
	Cursor     json.Number // "" on the last page
	Listed     int64       // the messages that all pages of a queue would list now. It is 0 from a node of the last release
	Examined   int64       // those that the page has looked at, whether or not they match
	NextOffset int64       `json:"next_offset"` // of a stream
}

// pageReader gets the page with a path, and returns its number of messages and its head.
type pageReader func(path string) (n int, head pageHead, err error)

// backlog follows a reader through the messages that a queue or stream had at the first page. The reader stops behind those,
// because it might never catch up with the publishers.
type backlog struct {
	first *pageHead
	later int64 // the messages that the pages after the first have examined
}

// add takes note of a page, and reports whether the reader is through.
func (b *backlog) add(page pageHead, isStream bool) (isThrough bool) {
	if b.first == nil {
		b.first = &page
	} else {
		b.later += page.Examined
	}
	if page.Cursor == "" {
		return true
	}
	if isStream {
		next, err := page.Cursor.Int64()
		return err == nil && next >= b.first.NextOffset
	}
	// The first page does not count, because its messages may have left before the node counted them.
	return b.first.Listed > 0 && b.later >= b.first.Listed
}

// missed returns how many messages, at least, have left a queue before the reader reached them.
func (b *backlog) missed() int64 { return b.first.Listed - b.first.Examined - b.later }

// fetch has up to p.count messages read, a page at a time. It reports whether the queue has further ones.
func (p *queuePeek) fetch(c *call, q *queue, read pageReader) (more bool, err error) {
	query, err := p.filter.conditions(c.cmd)
	if err = cmp.Or(err, q.requireLeader()); err != nil {
		return false, err
	}
	route, next := path("queues", c.vhost, q.Name, "browse"), "cursor"
	switch {
	case q.Type == "stream":
		route, next = path("stream", c.vhost, q.Name, "messages"), "offset"
		if err := p.startQuery(query); err != nil {
			return false, err
		}
	case c.cmd.Flags().Changed("offset"):
		return false, usageError("--offset is for streams, and %q is a %s queue", q.Name, q.Type)
	}
	query.Set("truncate", strconv.Itoa(peekBodyBytes))
	if p.full || c.json {
		query.Set("truncate", strconv.Itoa(math.MaxInt32))
	}
	if p.all && c.json {
		query.Set("content_header", "true")
	}
	var b backlog
	more = true
	for left := p.count; more && left > 0; {
		query.Set("limit", strconv.Itoa(min(peekPage, left)))
		n, head, err := read(route + "?" + query.Encode())
		if err != nil {
			return false, c.orMissing(err, queues, q.Name)
		}
		if q.Type == "stream" && p.filter.isSet() && n > 0 && head.Examined == 0 {
			return false, errors.New("the stream's node runs release 0.10.0, which cannot filter a stream")
		}
		left -= n
		more = !b.add(head, q.Type == "stream")
		query.Del("timestamp")
		query.Set(next, head.Cursor.String())
	}
	if !more && q.Type != "stream" && b.missed() > 0 {
		c.say("Warning: at least %s left the queue before the command reached them.", terminal.Counted(b.missed(), "message"))
	}
	return more, nil
}

// body returns the body as text, or in base64 if it is not text. An ellipsis marks a body that was cut off.
func (m *peeked) body() string {
	if m.Unreadable {
		return "(damaged on disk)"
	}
	data := m.decodedPayload()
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
		table := new(terminal.Table)
		table.Add("Message", fmt.Sprintf("%d, %s, %s", i+1, cmp.Or(m.State, fmt.Sprint("offset ", m.Offset)), terminal.Size(m.Size)))
		m.printWhole(c, table, i > 0)
	}
}

// printWhole adds the message's fields to a table, and prints that with the body. follows means that another message has preceded it.
func (m *peeked) printWhole(c *call, table *terminal.Table, follows bool) {
	if follows {
		c.println("")
	}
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
