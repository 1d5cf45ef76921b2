package cli

import (
	"encoding/json"
	"fmt"
	"maps"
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

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/plumbing/units"
)

const eventsHelp = `Show what has happened: alarms, findings, changes, purges, failovers and crashes.

The command prints one line for each event of all nodes, oldest first, as far as you may see it.
It covers all virtual hosts unless you name one with --vhost. --json prints one object on each line.
A time is an age such as 90m or 7d, a local time such as 22:30 or "2026-01-31 22:30", or RFC 3339.`

const (
	eventsPerRequest = 1000
	followPause      = time.Second
	// followOverlap is how far each question of --follow reaches back. A node records some events a little after their time.
	followOverlap = 2 * time.Minute
)

// event is an event of GET /api/timeline.
type event struct {
	ID, Kind, Severity, Vhost, Text, Detail string
	Timestamp                               int64
	Copies                                  []string

	raw json.RawMessage
}

// eventLister holds the flags of amqpd events, and what the command has printed.
type eventLister struct {
	since, until, queue, exchange, kind string
	routine, follow                     bool
	limit                               int

	printed map[string]int64  // the times of recent events, by the IDs of all their copies
	missing map[string]string // why a node's events are missing, by node
}

func eventsCommand() *cobra.Command {
	var l eventLister
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show what has happened: alarms, changes, failovers and crashes",
		Long:  eventsHelp,
		Example: `  amqpd events                              # the last 24 hours
  amqpd events --since 7d --queue orders
  amqpd events --since 12h --until 1h --kind alarm,node --json`,
	}
	flags := cmd.Flags()
	flags.StringVar(&l.since, "since", "24h", "begin at this `time`")
	flags.StringVar(&l.until, "until", "", "end before this `time`")
	flags.StringVar(&l.queue, "queue", "", "only events of the queue with this `name`")
	flags.StringVar(&l.exchange, "exchange", "", "only events of the exchange with this `name`")
	flags.StringVar(&l.kind, "kind", "", "only these `kinds`, as in alarm,queue.purge; a leading - excludes a kind")
	flags.BoolVar(&l.routine, "routine", false, "also show routine events, such as declarations and refused logins")
	flags.IntVar(&l.limit, "limit", 1000, "show only this `number` of the newest events; 0 for all")
	flags.BoolVarP(&l.follow, "follow", "f", false, "keep printing new events until Ctrl-C")
	return newCommand(cmd, l.run)
}

func (l *eventLister) run(c *call, _ []string) error {
	query, err := l.query(time.Now())
	if err != nil {
		return err
	}
	if err := c.connect(); err != nil {
		return err
	}
	if c.cmd.Flags().Changed("vhost") || (c.isVhostGiven && l.queue+l.exchange != "") { // a context must not hide the nodes' events
		query.Set("vhost", c.vhost)
	}
	events, more, err := l.fetch(c, query, l.limit)
	if err != nil {
		return err
	}
	if len(events) == 0 && query.Has("vhost") {
		if err := c.checkVhost(); err != nil {
			return err
		}
	}
	l.printed = map[string]int64{}
	switch {
	case more:
		c.say("These are the newest %d events; --limit 0 shows all.", l.limit)
	case len(events) == 0 && !l.follow && !l.routine:
		c.say("No events match. --routine adds the routine ones, and --since sets the period.")
	case len(events) == 0 && !l.follow:
		c.say("No events match.")
	}
	if err := l.print(c, events); err != nil || !l.follow {
		return err
	}
	if more { // what was left out must not follow later
		query.Set("from", strconv.FormatInt(events[len(events)-1].Timestamp+1, 10))
	}
	return l.keepFollowing(c, query)
}

// query checks the flags, and returns them as the query of GET /api/timeline.
func (l *eventLister) query(now time.Time) (url.Values, error) {
	if l.limit < 0 {
		return nil, usageError("--limit must be a number of events, or 0 for all")
	}
	if l.follow && l.until != "" {
		return nil, usageError("--follow has no end, so it cannot obey --until")
	}
	query := url.Values{"queue": {l.queue}, "exchange": {l.exchange}, "kind": {l.kind}}
	query.Set("routine", strconv.FormatBool(l.routine || (l.kind != "" && !strings.HasPrefix(l.kind, "-"))))
	from, err := units.Time(l.since, now)
	if err != nil {
		return nil, usageError("--since cannot be %q; %v", l.since, err)
	}
	query.Set("from", strconv.FormatInt(from.UnixMilli(), 10))
	if l.until == "" {
		return query, nil
	}
	to, err := units.Time(l.until, now)
	if err != nil {
		return nil, usageError("--until cannot be %q; %v", l.until, err)
	}
	if to.Before(from) {
		return nil, usageError("--until is earlier than --since, which is %s", l.since)
	}
	query.Set("to", strconv.FormatInt(to.UnixMilli(), 10))
	return query, nil
}

// fetch returns the newest events, newest first, and whether there are more than limit. A limit of 0 means all.
func (l *eventLister) fetch(c *call, query url.Values, limit int) (events []event, more bool, err error) {
	query = maps.Clone(query)
	query.Set("limit", strconv.Itoa(eventsPerRequest))
	for {
		var page struct {
			Events  []json.RawMessage
			Reasons map[string]string `json:"missing_reasons"`
			Cursor  string
		}
		err := c.get("/api/timeline?"+query.Encode(), &page)
		if err != nil {
			return nil, false, err
		}
		l.noteMissing(c, page.Reasons)
		for _, raw := range page.Events {
			if limit > 0 && len(events) == limit {
				return events, true, nil
			}
			e := event{raw: raw}
			if err := json.Unmarshal(raw, &e); err != nil {
				return nil, false, err
			}
			events = append(events, e)
		}
		if page.Cursor == "" {
			return events, false, nil
		}
		query.Set("cursor", page.Cursor)
	}
}

// noteMissing names each node whose events are missing, once for each absence.
func (l *eventLister) noteMissing(c *call, reasons map[string]string) {
	for _, node := range slices.Sorted(maps.Keys(reasons)) {
		if l.missing[node] == "" {
			c.say("The events that only %s has recorded are missing: %s.", node, reasons[node])
		}
	}
	l.missing = reasons
}

// print prints the events that have not been printed yet, oldest first.
func (l *eventLister) print(c *call, events []event) error {
	for _, e := range slices.Backward(events) {
		isNew := true
		for _, id := range append(e.Copies, e.ID) { // when a node goes down, another node's copy stands for its event
			_, known := l.printed[id]
			isNew = isNew && !known
			l.printed[id] = e.Timestamp
		}
		if !isNew {
			continue
		}
		if _, err := fmt.Fprintln(c.out, e.line(c.json)); err != nil {
			return err
		}
	}
	return nil
}

func (e *event) line(asJSON bool) string {
	if asJSON {
		return string(e.raw)
	}
	text := e.Text
	if e.Vhost != "" && e.Vhost != "/" {
		text = "[" + e.Vhost + "] " + text
	}
	if e.Detail != "" {
		text += " (" + e.Detail + ")"
	}
	return terminal.Printable(fmt.Sprintf("%s  %-8s  %-20s  %s", time.UnixMilli(e.Timestamp).Format(time.DateTime), e.Severity, e.Kind, text))
}

// keepFollowing prints new events until a signal arrives. It waits for a node that restarts, because that is when the
// events matter most.
func (l *eventLister) keepFollowing(c *call, query url.Values) error {
	ctx, stop := signal.NotifyContext(c.ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	c.ctx = ctx
	from, _ := strconv.ParseInt(query.Get("from"), 10, 64) // this command has written it
	complete := from                                       // no node has unprinted events before this time
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(followPause):
		}
		for _, at := range l.printed {
			from = max(from, at-followOverlap.Milliseconds())
		}
		wereMissing := len(l.missing)
		if wereMissing == 0 && !failing {
			complete = from
			maps.DeleteFunc(l.printed, func(_ string, at int64) bool { return at < complete-followOverlap.Milliseconds() })
		}
		query.Set("from", strconv.FormatInt(from, 10))
		events, _, err := l.fetch(c, query, 0)
		if err == nil && (failing || len(l.missing) < wereMissing) { // a node that is back has events of the time when it left
			query.Set("from", strconv.FormatInt(complete, 10))
			events, _, err = l.fetch(c, query, 0)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case nodeclient.HasStatus(err, http.StatusUnauthorized):
			return err
		case err != nil && !failing:
			c.say("%v; trying again", err)
		}
		failing = err != nil
		if err := l.print(c, events); err != nil {
			return err
		}
	}
}
