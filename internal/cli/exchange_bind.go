package cli

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

// binding is a binding as the API shows it.
type binding struct {
	Source          string `json:"source"`
	Vhost           string `json:"vhost"`
	Destination     string `json:"destination"`
	DestinationType string `json:"destination_type"`
	RoutingKey      string `json:"routing_key"`
	Arguments       object `json:"arguments"`
	PropertiesKey   string `json:"properties_key,omitempty"`
}

// describe returns the binding's key and arguments.
func (b *binding) describe() string {
	return strings.TrimSpace(strconv.Quote(b.RoutingKey) + " " + formatPairs(b.Arguments))
}

// bindingsTo returns the bindings of a queue, without the binding that every queue has to the default exchange.
func (c *call) bindingsTo(queue string) ([]binding, error) {
	var bindings []binding
	err := c.get(path("queues", c.vhost, queue, "bindings"), &bindings)
	return slices.DeleteFunc(bindings, func(b binding) bool { return b.Source == "" }), c.orMissing(err, queues, queue)
}

// exchangeBinding is amqpd exchange bind or unbind, with its flags.
type exchangeBinding struct {
	consent
	arguments []string
}

func (x *exchangeBinding) command(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringArrayVar(&x.arguments, "arg", nil, "an argument of the binding, as `key=value`; may be repeated")
	cmd.Flags().Bool("to-exchange", false, "DESTINATION is an exchange, not a queue")
	return cmd
}

// destinationKind returns what the argument DESTINATION of the call's command names.
func (c *call) destinationKind() kind {
	if on, _ := c.cmd.Flags().GetBool("to-exchange"); on {
		return exchanges
	}
	return queues
}

func exchangeBindCommand() *cobra.Command {
	var x exchangeBinding
	return newCommand(x.command(&cobra.Command{
		Use:   "bind EXCHANGE DESTINATION [KEY]",
		Short: "Route messages from an exchange to a queue",
		Long:  "Bind the queue DESTINATION to an exchange, with the routing key or pattern KEY.",
		Example: `  amqpd exchange bind events orders 'order.*'
  amqpd exchange bind broadcast audit                     # a fanout exchange needs no key
  amqpd exchange bind by-header eu --arg x-match=all --arg region=eu
  amqpd exchange bind events billing '#' --to-exchange`,
	}), connected(x.bind))
}

func exchangeUnbindCommand() *cobra.Command {
	var x exchangeBinding
	return newCommand(x.addFlags(x.command(&cobra.Command{
		Use:   "unbind EXCHANGE DESTINATION [KEY]",
		Short: "Remove a binding",
		Long: "Remove the binding with the routing key KEY. The messages that are in the queue stay.\n" +
			"The command asks first if that is the last binding of a durable queue, or if a queue would lose\nits dead-letter route.",
		Example: `  amqpd exchange unbind events orders 'order.*'
  amqpd exchange unbind by-header eu --arg x-match=all --arg region=eu`,
	})), connected(x.unbind))
}

// named returns the binding that the command line names, and the path of all bindings between its two ends.
func (x *exchangeBinding) named(c *call, args []string) (b binding, route string, err error) {
	destination := c.destinationKind()
	b = binding{Source: args[0], Vhost: c.vhost, Destination: args[1], DestinationType: destination.noun, RoutingKey: strings.Join(args[2:], "")}
	if b.Arguments, err = parsePairs(x.arguments, nil); err != nil {
		return b, "", err
	}
	if b.Source == defaultExchange {
		return b, "", fmt.Errorf("the bindings of %s cannot be changed; it routes to every queue by the queue's name", defaultExchange)
	}
	if err := c.get(path("exchanges", c.vhost, b.Source)+"?columns=name", nil); err != nil {
		return b, "", c.orMissing(err, exchanges, b.Source)
	}
	if err := c.get(path(destination.collection, c.vhost, b.Destination)+"?columns=name", nil); err != nil {
		return b, "", c.orMissing(err, destination, b.Destination)
	}
	return b, path("bindings", c.vhost, "e", b.Source, destination.noun[:1], b.Destination), nil
}

func (x *exchangeBinding) bind(c *call, args []string) error {
	b, route, err := x.named(c, args)
	if err != nil {
		return err
	}
	if err := c.do(http.MethodPost, route, object{"routing_key": b.RoutingKey, "arguments": b.Arguments}, nil); err != nil {
		return err
	}
	var source struct{ Type string }
	if len(args) == 2 && c.get(path("exchanges", c.vhost, b.Source)+"?columns=type", &source) == nil && (source.Type == "direct" || source.Type == "topic") {
		c.say("Warning: a binding without a KEY gets only the messages whose routing key is empty, because the exchange is of the type %s.", source.Type)
	}
	return c.report(b, "Bound the %s %q to the exchange %q with the key %s.", b.DestinationType, b.Destination, b.Source, b.describe())
}

func (x *exchangeBinding) unbind(c *call, args []string) error {
	wanted, route, err := x.named(c, args)
	if err != nil {
		return err
	}
	var existing []binding
	if err := c.get(route, &existing); err != nil {
		return err
	}
	ends := fmt.Sprintf("the %s %q to the exchange %q", wanted.DestinationType, wanted.Destination, wanted.Source)
	var keys []string
	for _, b := range existing {
		keys = append(keys, b.describe())
	}
	i := slices.Index(keys, wanted.describe())
	switch {
	case len(existing) == 0:
		return fmt.Errorf("there is no binding of %s", ends)
	case i < 0:
		return fmt.Errorf("there is no binding of %s with the key %s; the bindings have %s", ends, wanted.describe(), listed(keys, len(keys)))
	}
	p := plan{question: "Remove the binding?", preview: existing[i], removes: c.removing("", false)}
	if x.dryRun {
		p.effects = []string{fmt.Sprintf("The binding of %s with the key %s would be removed.", ends, keys[i])}
	}
	source, err := c.exchange(wanted.Source)
	if err != nil {
		return err
	}
	if source.AutoDelete && len(source.outgoing) == 1 {
		p.losses = []string{fmt.Sprintf("This is the last binding of the auto-delete exchange %q, which will be deleted too.", wanted.Source)}
	}
	isLast, err := c.isLastOfDurableQueue(&wanted)
	if err != nil {
		return err
	}
	if isLast {
		p.losses = append(p.losses, fmt.Sprintf("This is the last binding of the durable queue %q, which will get only the messages that are sent to it by name.", wanted.Destination))
	}
	route += strings.TrimPrefix(path(existing[i].PropertiesKey), "/api")
	p.losses = append(p.losses, c.cutRoutes(route)...)
	if proceed, err := c.confirm(x.consent, p); !proceed {
		return err
	}
	if err := c.do(http.MethodDelete, route, nil, nil); err != nil {
		return err
	}
	return c.report(existing[i], "Removed the binding of %s with the key %s.", ends, keys[i])
}

// isLastOfDurableQueue reports whether a binding that exists is the only one of a queue that is meant to last. Without that binding
// the queue still looks healthy, and its publishers get no error, so the mistake can lose messages for a long time.
func (c *call) isLastOfDurableQueue(b *binding) (bool, error) {
	if b.DestinationType != "queue" {
		return false, nil
	}
	bindings, err := c.bindingsTo(b.Destination)
	if err != nil || len(bindings) > 1 {
		return false, err
	}
	var q struct{ Durable, Exclusive bool }
	err = c.get(path("queues", c.vhost, b.Destination)+"?columns=durable,exclusive", &q)
	return q.Durable && !q.Exclusive, c.orMissing(err, queues, b.Destination)
}
