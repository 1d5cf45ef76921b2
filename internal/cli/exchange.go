package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

// defaultExchange is the API's name for the exchange without a name.
const defaultExchange = "amq.default"

func exchangeCommand() *cobra.Command {
	return group(&cobra.Command{
		Use:   "exchange",
		Short: "List, create and delete exchanges, and bind queues to them",
		Example: `  amqpd exchange declare events --type topic
  amqpd exchange bind events orders 'order.*'
  amqpd exchange show events`,
	}, exchangeListCommand(), exchangeShowCommand(), exchangeDeclareCommand(), exchangeBindCommand(), exchangeUnbindCommand(), exchangeDeleteCommand())
}

// exchange is an exchange as the API shows it.
type exchange struct {
	Name, Type, Policy string
	Durable, Internal  bool
	AutoDelete         bool `json:"auto_delete"`
	Arguments          object
	MessageStats       messageStats `json:"message_stats"`
	Delayed            *int64       `json:"messages_delayed"` // nil unless the exchange delays messages
	Unroutable         []struct {
		RoutingKey string `json:"routing_key"`
		Count      int64
	}

	// The bindings from and to the exchange, which call.exchange adds.
	outgoing, incoming []binding
	response           json.RawMessage
}

// exchange fetches one exchange with its bindings.
func (c *call) exchange(name string) (*exchange, error) {
	x := new(exchange)
	response, err := c.fetch(path("exchanges", c.vhost, name), x)
	x.response = response
	if err == nil {
		err = c.get(path("exchanges", c.vhost, name, "bindings", "source"), &x.outgoing)
	}
	if err == nil {
		err = c.get(path("exchanges", c.vhost, name, "bindings", "destination"), &x.incoming)
	}
	return x, c.orMissing(err, exchanges, name)
}

func exchangeListCommand() *cobra.Command {
	return newCommand(&cobra.Command{
		Use:   "list",
		Short: "List the exchanges of a virtual host",
		Example: `  amqpd exchange list
  amqpd exchange list --vhost shop --json`,
	}, connected(listExchanges))
}

func listExchanges(c *call, _ []string) error {
	if c.json {
		return c.printResponse(path("exchanges", c.vhost))
	}
	var list []exchange
	if err := c.get(path("exchanges", c.vhost), &list); err != nil {
		return err
	}
	var bindings []binding
	if err := c.get(path("bindings", c.vhost)+"?columns=source", &bindings); err != nil {
		return err
	}
	counts := map[string]int64{}
	for _, b := range bindings {
		counts[b.Source]++
	}
	slices.SortFunc(list, func(a, b exchange) int { return cmp.Compare(a.Name, b.Name) })
	table := terminal.NewTable("NAME", "TYPE", ">BINDINGS", ">IN", ">OUT", "POLICY")
	for _, x := range list {
		stats := x.MessageStats
		table.Add(cmp.Or(x.Name, defaultExchange), x.Type, terminal.Number(counts[x.Name]), stats.PublishIn.String(), stats.PublishOut.String(), x.Policy)
	}
	table.Print(c.out)
	c.warnOfOutage()
	return nil
}

func exchangeShowCommand() *cobra.Command {
	return newCommand(&cobra.Command{
		Use:   "show EXCHANGE",
		Short: "Show an exchange with its bindings, and the keys that it could not route",
		Example: `  amqpd exchange show events
  amqpd exchange show events --json`,
	}, connected(showExchange))
}

func showExchange(c *call, args []string) error {
	x, err := c.exchange(args[0])
	if err != nil {
		return err
	}
	if c.json {
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(x.response, &fields); err != nil {
			return err
		}
		fields["bindings"], _ = json.Marshal(append(x.outgoing, x.incoming...)) // what was decoded can be encoded
		return c.printJSON(fields)
	}
	table := new(terminal.Table)
	table.Add("Exchange", args[0]+" in the virtual host "+c.vhost)
	table.Add("Type", describeType(x.Type, x.Durable, x.AutoDelete, x.Internal, "internal"))
	table.Add("Rates", fmt.Sprintf("%v in, %v out", x.MessageStats.PublishIn, x.MessageStats.PublishOut))
	if x.Delayed != nil {
		table.Add("Delayed", terminal.Counted(*x.Delayed, "message"))
	}
	table.Add("Arguments", cmp.Or(formatPairs(x.Arguments), "none"))
	table.Add("Policy", cmp.Or(x.Policy, "none"))
	table.Add("Bindings", terminal.Number(int64(len(x.outgoing))))
	table.Print(c.out)
	var outgoing, incoming, unroutable [][]string
	for _, b := range x.outgoing {
		outgoing = append(outgoing, []string{b.Destination, b.DestinationType, b.RoutingKey, formatPairs(b.Arguments)})
	}
	for _, b := range x.incoming {
		incoming = append(incoming, []string{b.Source, b.RoutingKey, formatPairs(b.Arguments)})
	}
	for _, key := range x.Unroutable {
		unroutable = append(unroutable, []string{key.RoutingKey, terminal.Number(key.Count)})
	}
	c.printSection([]string{"ROUTES TO", "KIND", "ROUTING KEY", "ARGUMENTS"}, outgoing)
	c.printSection([]string{"BOUND TO", "ROUTING KEY", "ARGUMENTS"}, incoming)
	c.printSection([]string{"UNROUTABLE KEY", ">MESSAGES"}, unroutable)
	c.warnOfOutage()
	return nil
}

// exchangeDeclaration is amqpd exchange declare, with its flags.
type exchangeDeclaration struct {
	declaration
	internal bool
}

func exchangeDeclareCommand() *cobra.Command {
	var d exchangeDeclaration
	cmd := &cobra.Command{
		Use:   "declare NAME",
		Short: "Create a durable exchange",
		Long:  "Create a durable exchange. If it exists with the same type and arguments, nothing changes.",
		Example: `  amqpd exchange declare events --type topic
  amqpd exchange declare jobs --arg alternate-exchange=unrouted`,
	}
	cmd.Flags().StringVar(&d.kind, "type", "direct", "the `type`: direct, topic, fanout, headers, or one such as x-consistent-hash")
	cmd.Flags().StringArrayVar(&d.arguments, "arg", nil, "an argument, as `key=value`; may be repeated")
	cmd.Flags().BoolVar(&d.transient, "transient", false, "do not keep the exchange through a restart")
	cmd.Flags().BoolVar(&d.autoDelete, "auto-delete", false, "delete the exchange when its last binding has gone")
	cmd.Flags().BoolVar(&d.internal, "internal", false, "only other exchanges may route to it")
	offer(cmd, "type", "direct", "topic", "fanout", "headers")
	return newCommand(cmd, connected(d.run))
}

func (d *exchangeDeclaration) run(c *call, args []string) error {
	arguments, err := c.parseArguments(d.arguments)
	if err != nil {
		return err
	}
	err = c.declare(exchanges, args[0], object{"type": d.kind, "durable": !d.transient, "auto_delete": d.autoDelete, "internal": d.internal, "arguments": arguments})
	if !refusedWith(err, "exchange type") {
		return err
	}
	var overview struct {
		Types []struct{ Name string } `json:"exchange_types"`
	}
	_ = c.get(path("overview")+"?columns=exchange_types", &overview) // without the types, the node's own error is returned
	var types []string
	for _, t := range overview.Types {
		types = append(types, t.Name)
	}
	if types == nil {
		return err
	}
	return cmp.Or(checkChoice("type", d.kind, types...), err)
}

func exchangeDeleteCommand() *cobra.Command {
	var k consent
	return newCommand(k.addFlags(&cobra.Command{
		Use:   "delete EXCHANGE",
		Short: "Delete an exchange with its bindings",
		Long: "Delete an exchange. Its queues and their messages stay. If it has bindings, the command asks.\n" +
			"It also asks if a queue would lose its dead-letter route.",
		Example: `  amqpd exchange delete events
  amqpd exchange delete events --dry-run     # only print what would be lost`,
	}), connected(k.deleteExchange))
}

func (k *consent) deleteExchange(c *call, args []string) error {
	name := args[0]
	x, err := c.exchange(name)
	if err != nil {
		return err
	}
	if strings.HasPrefix(name, "amq.") {
		return fmt.Errorf("the exchange %q is built in, and cannot be deleted", name)
	}
	p := x.deletionPlan()
	p.removes = c.removing("", false)
	if x.Type == "x-delayed-message" {
		p.removes = c.removing(name, true)
	}
	isUnused := len(p.losses) == 0
	route := path("exchanges", c.vhost, name)
	p.losses = append(p.losses, c.cutRoutes(route)...)
	if proceed, err := c.confirm(*k, p); !proceed {
		return err
	}
	if isUnused && !k.yes { // nobody has agreed to lose a binding that is added meanwhile
		route += "?if-unused=true"
	}
	if err := c.do(http.MethodDelete, route, nil, nil); err != nil {
		return c.orMissing(err, exchanges, name)
	}
	return c.report(x.response, "Deleted the exchange %q.", name)
}

func (x *exchange) deletionPlan() plan {
	p := plan{question: "Delete the exchange?", preview: x.response}
	var destinations, sources []string
	for _, b := range x.outgoing {
		destinations = append(destinations, b.Destination)
	}
	for _, b := range x.incoming {
		sources = append(sources, b.Source)
	}
	for _, side := range []struct {
		names  []string
		format string
	}{
		{destinations, "The exchange %q has %s, through which %s will get no more messages."},
		{sources, "The exchange %q has %s from %s, whose messages will no longer be routed this way."},
	} {
		if names := slices.Compact(slices.Sorted(slices.Values(side.names))); len(names) > 0 {
			p.losses = append(p.losses, fmt.Sprintf(side.format, x.Name, terminal.Counted(int64(len(side.names)), "binding"), listed(names, len(names))))
		}
	}
	if x.Type == "x-delayed-message" || x.Type == "x-recent-history" {
		p.losses = append(p.losses, "An exchange of the type "+x.Type+" holds messages, which will be deleted.")
	}
	if p.losses == nil {
		p.effects = []string{fmt.Sprintf("The exchange %q has no bindings.", x.Name)}
	}
	return p
}
