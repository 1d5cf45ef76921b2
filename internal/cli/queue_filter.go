package cli

import (
	"net/url"

	"github.com/spf13/cobra"
)

// messageFilter holds the flags that select messages. A message must meet all of them.
type messageFilter struct {
	headers                                    []string
	routingKey, body, reason, source, selector string
}

func (f *messageFilter) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.headers, "header", nil, "only messages with this header, as `name[=value]`; may be repeated")
	cmd.Flags().StringVar(&f.routingKey, "routing-key", "", "only messages with this routing `key`")
	cmd.Flags().StringVar(&f.body, "contains", "", "only messages whose body contains this `text`")
	cmd.Flags().StringVar(&f.reason, "reason", "", "only dead letters with this `reason`: rejected, expired, maxlen or delivery_limit")
	cmd.Flags().StringVar(&f.source, "source", "", "only dead letters that this `queue` gave up")
	cmd.Flags().StringVar(&f.selector, "selector", "", "only messages that pass this JMS `selector`, such as \"region = 'eu' OR attempt > 3\"")
}

func (f *messageFilter) isSet() bool {
	return len(f.headers) > 0 || f.routingKey != "" || f.body != "" || f.reason != "" || f.source != "" || f.selector != ""
}

// conditions returns the filter by the names of the API. An empty flag is refused, because an unset variable in a
// script must not select every message.
func (f *messageFilter) conditions(cmd *cobra.Command) (url.Values, error) {
	conditions := url.Values{}
	for _, flag := range []struct {
		name, parameter string
		values          []string
	}{
		{"header", "header", f.headers},
		{"routing-key", "routing_key", []string{f.routingKey}},
		{"contains", "body", []string{f.body}},
		{"reason", "death_reason", []string{f.reason}},
		{"source", "death_queue", []string{f.source}},
		{"selector", "selector", []string{f.selector}},
	} {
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
