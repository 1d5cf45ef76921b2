package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/api"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/binnotes"
	"amqpd/internal/plumbing/exactjson"
	"amqpd/internal/plumbing/terminal"
)

const findHelp = `Say where the messages are that match, or how, when and through whom they have left.

The command searches the queues, delayed exchanges and streams of a virtual host, and the bins of
all nodes. It changes nothing, and fails if it could not search a place. With --fate, --since or
--until it searches only the bins. Acknowledged messages are kept only under a policy with
bin-keeps=all.`

// finder is amqpd find, with its flags.
type finder struct {
	count     int
	full, all bool
	filter    searchFilter
}

func findCommand() *cobra.Command {
	var f finder
	cmd := &cobra.Command{
		Use:   "find",
		Short: "Say where a message is, or what has happened to it",
		Long:  findHelp,
		Example: `  amqpd find --message-id 4711
  amqpd find --header customer=7 --all --json
  amqpd find --queue orders --fate acked --since 14:00 --until 14:20`,
	}
	cmd.Flags().IntVar(&f.count, "count", 100, "stop after this `number` of matches")
	cmd.Flags().BoolVar(&f.all, "all", false, "show every match, instead of --count")
	cmd.Flags().BoolVar(&f.full, "full", false, "show whole bodies, properties and headers")
	f.filter.addFlags(cmd)
	return newCommand(cmd, connected(f.run))
}

// foundPage is the response of GET /api/find/{vhost}, and with all pages added up the output of --json.
type foundPage struct {
	Messages    []json.RawMessage `json:"messages"`
	Next        *string           `json:"next"`
	Examined    int64             `json:"examined"`
	NotSearched []string          `json:"not_searched"`
	Gaps        []api.Removal     `json:"gaps"`
	Places      []api.Matches     `json:"places,omitempty"`
}

// found is a match as the API shows it.
type found struct {
	peeked
	Place, Queue, Removal, Fate string
	User, Connection            string
	ConsumerTag                 string `json:"consumer_tag"`
	LeftAt                      int64  `json:"left_at"`
	ArrivedAt                   int64  `json:"arrived_at"`
	DueAt                       int64  `json:"due_at"`
	Timestamp                   int64  // in a stream
	DeathReason                 string `json:"death_reason"`
	DeathQueue                  string `json:"death_queue"`

	text json.RawMessage
}

func (m *found) time() int64 { return cmp.Or(m.LeftAt, m.ArrivedAt, m.Timestamp) }

var errSearchInterrupted = errors.New("the search was interrupted")

// search asks for pages until the search is through or has most messages, and adds them up. After an error the result has the
// pages so far.
func (c *call) search(query url.Values, most int) (all foundPage, err error) {
	ctx, stop := signal.NotifyContext(c.ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	all = foundPage{Messages: []json.RawMessage{}, NotSearched: []string{}, Gaps: []api.Removal{}}
	for shownAt := time.Now(); ; {
		query.Set("limit", strconv.Itoa(min(peekPage, most-len(all.Messages))))
		page, err := c.searchPage(ctx, query)
		if err != nil {
			return all, err
		}
		all.Messages, all.Gaps = append(all.Messages, page.Messages...), append(all.Gaps, page.Gaps...)
		all.NotSearched = slices.Compact(slices.Sorted(slices.Values(append(all.NotSearched, page.NotSearched...))))
		all.Examined, all.Next = all.Examined+page.Examined, page.Next
		for _, count := range page.Places {
			all.Places = api.AddMatches(all.Places, count)
		}
		if page.Next == nil || len(all.Messages) >= most {
			all.NotSearched = append([]string{}, all.NotSearched...)
			return all, nil
		}
		if time.Since(shownAt) >= time.Second {
			c.say("Searched %s so far.", terminal.Counted(all.Examined, "message"))
			shownAt = time.Now()
		}
		query.Set("cursor", *page.Next)
	}
}

func (c *call) searchPage(ctx context.Context, query url.Values) (page foundPage, err error) {
	err = c.node.Do(ctx, http.MethodGet, path("find", c.vhost)+"?"+query.Encode(), nil, &page)
	switch {
	case ctx.Err() != nil:
		return page, errSearchInterrupted
	case nodeclient.HasStatus(err, http.StatusNotFound):
		return page, cmp.Or(c.checkVhost(), fmt.Errorf("%s cannot search; ask a node that runs amqpd 0.11.0 or later", c.node.Node))
	}
	return page, err
}

func (f *finder) run(c *call, _ []string) error {
	query, err := f.filter.conditions(c.cmd)
	switch {
	case err != nil:
		return err
	case len(query) == 0:
		return usageError("say what to find, for example with --message-id, --header, --contains or --queue")
	case f.count < 1:
		return usageError("--count must be at least 1")
	case f.all && c.cmd.Flags().Changed("count"):
		return usageError("--all and --count exclude each other")
	case f.all:
		f.count = math.MaxInt
	}
	query.Set("truncate", strconv.Itoa(peekBodyBytes))
	if f.full || c.json {
		query.Set("truncate", strconv.Itoa(math.MaxInt32))
	}
	all, failure := c.search(query, f.count)
	if failure != nil && all.Examined == 0 {
		return failure
	}
	if err := f.print(c, &all, failure == nil); err != nil {
		return err
	}
	for i := range all.Gaps {
		for _, sentence := range binnotes.Gaps(&all.Gaps[i]) {
			c.say("%s", sentence)
		}
	}
	if failure == nil && all.Next != nil {
		c.say("The search has stopped after %s, and there may be more. --count or --all goes on.", terminal.Counted(len(all.Messages), "message"))
	}
	return cmp.Or(failure, notSearchedError(all.NotSearched))
}

func notSearchedError(places []string) error {
	if len(places) == 0 {
		return nil
	}
	return fmt.Errorf("there may be more matches, because these places could not be searched: %s", strings.Join(firstOf(places), "; "))
}

// print shows the matches in the order of their times. isWhole means that the search was not cut short.
func (f *finder) print(c *call, all *foundPage, isWhole bool) error {
	matches := make([]found, len(all.Messages))
	for i, text := range all.Messages {
		if err := exactjson.Decode(text, &matches[i]); err != nil {
			return err
		}
		matches[i].text = text
	}
	slices.SortStableFunc(matches, func(a, b found) int { return cmp.Compare(a.time(), b.time()) })
	for i := range matches {
		all.Messages[i] = matches[i].text
	}
	switch {
	case c.json:
		return c.printJSON(all)
	case len(matches) == 0 && isWhole:
		f.explainNoMatch(c, all.Examined)
	case f.full:
		printFoundWhole(c, matches)
	case len(matches) > 0:
		printFound(c, matches)
	}
	return nil
}

// explainNoMatch names the usual reasons why a search finds nothing.
func (f *finder) explainNoMatch(c *call, examined int64) {
	c.say("No message matches in the virtual host %q, as far as you may read.", c.vhost)
	fates := f.filter.fates
	if examined == 0 && f.filter.queue != "" {
		c.say("There was nothing to examine in %q. Check that name, and your permission to read it.", f.filter.queue)
	}
	if len(fates) == 0 || slices.Contains(fates, api.Acked) {
		c.say("The bin keeps acknowledged messages only from the time when a policy has set bin-keeps=all.")
	} else {
		c.say("A dead letter that has reached a queue is not in the bin. Find it with --reason and --source, instead of --fate and --queue.")
	}
}

// what says where a match is, or how it has left.
func (m *found) what() string {
	switch {
	case m.Place == api.InBin:
		return strings.ReplaceAll(m.Fate, "_", " ")
	case m.Place == api.InStream:
		return fmt.Sprint("at offset ", m.Offset)
	case m.Place == api.Delayed && m.DueAt != 0:
		return "delayed until " + clock(m.DueAt)
	case m.Place == api.Delayed:
		return "delayed"
	case m.DeathReason != "":
		return fmt.Sprintf("%s, %s in %s", m.State, m.DeathReason, m.DeathQueue)
	}
	return m.State
}

// by names the user, the connection and the consumer through which a match has left, as far as they are known.
func (m *found) by() string {
	return cmp.Or(strings.Join(slices.DeleteFunc([]string{m.User, m.Connection, m.ConsumerTag}, func(name string) bool { return name == "" }), ", "), "-")
}

func clock(unixMillis int64) string {
	if unixMillis == 0 {
		return "-"
	}
	return time.UnixMilli(unixMillis).Format(time.DateTime)
}

func printFound(c *call, matches []found) {
	table := terminal.NewTable("TIME", "PLACE", "NAME", "WHAT", "BY", "REMOVAL", "MESSAGE ID", "BODY")
	for _, m := range matches {
		properties, _ := m.Properties.(object)
		id, _ := properties["message_id"].(string)
		table.Add(clock(m.time()), m.Place, cmp.Or(m.Queue, "-"), m.what(), m.by(), cmp.Or(m.Removal, "-"), cmp.Or(id, "-"), m.body())
	}
	table.Print(c.out)
}

func printFoundWhole(c *call, matches []found) {
	for i, m := range matches {
		table := new(terminal.Table)
		table.Add("Message", fmt.Sprintf("%d, %s", i+1, terminal.Size(m.Size)))
		table.Add("Place", strings.TrimSpace(fmt.Sprint(m.Place, " ", m.Queue, " ", m.Removal)))
		table.Add("What", m.what()+", "+clock(m.time()))
		table.Add("By", m.by())
		m.peeked.printWhole(c, table, i > 0)
	}
}
