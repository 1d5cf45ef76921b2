package cli

import (
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/units"
)

// messageFilter holds the flags that select messages. A message must meet all of them.
type messageFilter struct {
	headers                                                         []string
	messageID, exchange, routingKey, body, reason, source, selector string
}

func (f *messageFilter) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.messageID, "message-id", "", "only messages with this `ID`")
	cmd.Flags().StringArrayVar(&f.headers, "header", nil, "only messages with this header, as `name[=value]`; may be repeated")
	cmd.Flags().StringVar(&f.exchange, "exchange", "", "only messages that were published to the exchange with this `name`")
	cmd.Flags().StringVar(&f.routingKey, "routing-key", "", "only messages with this routing `key`")
	cmd.Flags().StringVar(&f.body, "contains", "", "only messages whose body contains this `text`")
	cmd.Flags().StringVar(&f.reason, "reason", "", "only dead letters with this `reason`: rejected, expired, maxlen or delivery_limit")
	cmd.Flags().StringVar(&f.source, "source", "", "only dead letters that this `queue` gave up")
	cmd.Flags().StringVar(&f.selector, "selector", "", "only messages that pass this JMS `selector`, such as \"region = 'eu' OR attempt > 3\"")
}

func (f *messageFilter) isSet() bool {
	return len(f.headers) > 0 || f.messageID+f.exchange+f.routingKey+f.body+f.reason+f.source+f.selector != ""
}

// filterFlag is a flag with the name of its condition in the API.
type filterFlag struct {
	name, parameter string
	values          []string
}

func (f *messageFilter) flags() []filterFlag {
	return []filterFlag{
		{"message-id", "message_id", []string{f.messageID}},
		{"header", "header", f.headers},
		{"exchange", "exchange", []string{f.exchange}},
		{"routing-key", "routing_key", []string{f.routingKey}},
		{"contains", "body", []string{f.body}},
		{"reason", "death_reason", []string{f.reason}},
		{"source", "death_queue", []string{f.source}},
		{"selector", "selector", []string{f.selector}},
	}
}

// conditions returns the filter by the names of the API.
func (f *messageFilter) conditions(cmd *cobra.Command) (url.Values, error) {
	return givenConditions(cmd, f.flags())
}

// givenConditions returns the conditions of those flags that are given. An empty flag is refused, because an unset variable in a
// script must not select every message.
func givenConditions(cmd *cobra.Command, flags []filterFlag) (url.Values, error) {
	conditions := url.Values{}
	for _, flag := range flags {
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

// searchFilter is a messageFilter for the commands that also reach the messages which have left their queues.
type searchFilter struct {
	messageFilter
	queue, since, until string
	fates               []string
}

func (f *searchFilter) addFlags(cmd *cobra.Command) {
	f.messageFilter.addFlags(cmd)
	cmd.Flags().StringVar(&f.queue, "queue", "", "only the queue, stream or exchange with this `name`")
	cmd.Flags().StringArrayVar(&f.fates, "fate", nil, "only messages that have left in this `way`, such as acked, expired, rejected or purged; may be repeated")
	cmd.Flags().StringVar(&f.since, "since", "", "only messages that have left since this `time`, such as 14:00, 2h or 2027-01-31T12:00:00Z")
	cmd.Flags().StringVar(&f.until, "until", "", "only messages that have left until this `time`, including that second")
}

// conditions returns the filter by the names of the API. The times are in Unix milliseconds, because the node may be in another zone.
func (f *searchFilter) conditions(cmd *cobra.Command) (url.Values, error) {
	conditions, err := givenConditions(cmd, append(f.flags(),
		filterFlag{"queue", "queue", []string{f.queue}}, filterFlag{"fate", "fate", f.fates},
		filterFlag{"since", "since", []string{f.since}}, filterFlag{"until", "until", []string{f.until}}))
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"since", "until"} {
		if !conditions.Has(name) {
			continue
		}
		at, err := units.Time(conditions.Get(name), time.Now())
		if err != nil {
			return nil, usageError("--%s: %v", name, err)
		}
		if name == "until" && at.Nanosecond() == 0 { // amqpd find shows whole seconds, and people copy the time of the last match
			at = at.Add(time.Second - time.Millisecond)
		}
		conditions.Set(name, strconv.FormatInt(at.UnixMilli(), 10))
	}
	return conditions, nil
}
