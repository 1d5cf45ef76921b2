package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/terminal"
)

// amqpd consume --exchange binds a queue of its own. For most exchanges that only adds a copy, but a binding can also take
// messages away from others. This file prevents that where it can, and otherwise asks.

// The limits of the temporary queue. Beyond them it drops its oldest messages, so a slow reader neither fills the broker
// nor refuses a publisher.
const (
	watchLength = 10_000
	watchBytes  = 64_000_000
)

// sharingTypes are the types of exchanges that give each message to only one of their queues.
var sharingTypes = []string{"x-consistent-hash", "x-random", "x-local-random", "x-modulus-hash"}

// watch declares the temporary queue and binds it. keys has the key of the command line, if there is one.
func (o *consumeOptions) watch(c *call, s *session, keys []string) (queue string, err error) {
	keys, err = o.checkExchange(c, keys)
	if err != nil {
		return "", err
	}
	ch, err := s.openChannel()
	if err != nil {
		return "", err
	}
	queue, err = declareWatchQueue(c, ch)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = ch.QueueBind(queue, keys[i], o.watched, false, nil)
	}
	if err != nil {
		return "", c.orMissingOnBroker(inWords(err), exchanges, o.watched)
	}
	c.say("Watching the exchange %q. Meanwhile the messages that match count as routed, so none of them is returned to its publisher.", o.watched)
	return queue, nil
}

// declareWatchQueue declares a queue that ends with the connection. If a policy gives it a dead-letter exchange, the copies
// that it drops would reach an application, so it is declared again with dead letters that go nowhere.
func declareWatchQueue(c *call, ch *channel) (string, error) {
	arguments := amqp.Table{"x-queue-type": "classic", "x-max-length": watchLength, "x-max-length-bytes": watchBytes, "x-overflow": "drop-head"}
	q, err := ch.QueueDeclare("", false, false, true, false, arguments)
	if err != nil || c.node == nil {
		return q.Name, err
	}
	var declared struct {
		Settings object `json:"effective_policy_definition"`
	}
	if c.get(path("queues", c.vhost, q.Name)+"?columns=effective_policy_definition", &declared) != nil || declared.Settings["dead-letter-exchange"] == nil {
		return q.Name, nil //nolint:nilerr // RabbitMQ knows a new queue's policy only after some seconds
	}
	if _, err := ch.QueueDelete(q.Name, false, false, false); err != nil {
		return "", err
	}
	arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"] = "", q.Name // that name is never used again
	q, err = ch.QueueDeclare("", false, false, true, false, arguments)
	return q.Name, err
}

// checkExchange returns the keys to bind, and asks if the binding would cost others messages.
func (o *consumeOptions) checkExchange(c *call, given []string) (keys []string, err error) {
	if c.node == nil {
		c.say("Warning: an AMQP URL does not show the exchange's settings. If it is a hash or random exchange, or has an alternate " +
			"exchange, this command takes messages away from other queues.")
		return keysOr(given, "#"), nil
	}
	x, err := c.exchange(o.watched)
	if err != nil {
		return nil, err
	}
	kind, _ := x.Arguments["x-delayed-type"].(string)
	kind = cmp.Or(kind, x.Type)
	if slices.Contains(sharingTypes, kind) {
		return nil, fmt.Errorf("the exchange %q is of the type %s and gives each message to only one queue, so this command would take "+
			"messages away from the others; use amqpd trace --exchange, which only looks", x.Name, kind)
	}
	keys = keysOr(given, "#")
	if kind == "direct" && len(given) == 0 { // no key matches all others
		keys = boundKeys(x.outgoing)
		if len(keys) == 0 {
			return nil, usageError("the direct exchange %q has no bindings whose keys could be watched; give a KEY", x.Name)
		}
	}
	return keys, o.askBeforeWatching(c, x, kind, keys)
}

// boundKeys returns the different keys of some bindings.
func boundKeys(bindings []binding) []string {
	var bound []string
	for _, b := range bindings {
		bound = append(bound, b.RoutingKey)
	}
	slices.Sort(bound)
	return slices.Compact(bound)
}

// isRoutedAnyway reports whether every message that matches the keys also matches one of the bindings of an exchange.
func isRoutedAnyway(kind string, keys []string, bindings []binding) bool {
	bound := boundKeys(bindings)
	return len(bound) > 0 && (kind == "fanout" || (kind != "headers" && !slices.ContainsFunc(keys, func(key string) bool { return !slices.Contains(bound, key) })))
}

// keysOr returns the given keys, or else a default.
func keysOr(given []string, otherwise string) []string {
	if len(given) == 0 {
		return []string{otherwise}
	}
	return given
}

// askBeforeWatching asks if the temporary binding changes what other clients get.
func (o *consumeOptions) askBeforeWatching(c *call, x *exchange, kind string, keys []string) error {
	p := plan{question: "Watch the exchange anyway?", hints: []string{"amqpd trace --exchange shows the same messages, and changes nothing."}}
	alternate, err := c.alternateOf(x)
	if err != nil {
		return err
	}
	if alternate != nil && !isRoutedAnyway(kind, keys, x.outgoing) {
		p.losses = append(p.losses, fmt.Sprintf("Messages that match no other binding will come to this command, and will not reach the alternate exchange %q.", alternate))
	}
	toQueues := slices.DeleteFunc(slices.Clone(x.outgoing), func(b binding) bool { return b.DestinationType != "queue" })
	if !isRoutedAnyway(kind, keys, toQueues) { // a binding to an exchange may lead to no queue
		losses, err := c.takenDeadLetters(x.Name)
		if err != nil {
			return err
		}
		p.losses = append(p.losses, losses...)
	}
	if x.AutoDelete && len(x.outgoing) == 0 {
		p.losses = append(p.losses, fmt.Sprintf("The exchange %q has auto-delete, so it is deleted when this command ends, unless it has another binding by then.", x.Name))
	}
	if len(p.losses) == 0 {
		return nil
	}
	_, err = c.confirm(o.consent, p)
	return err
}

// alternateOf returns the name of an exchange's alternate exchange, or nil.
func (c *call) alternateOf(x *exchange) (any, error) {
	alternate := x.Arguments["alternate-exchange"]
	if alternate != nil || x.Policy == "" {
		return alternate, nil
	}
	var policy struct{ Definition object }
	if err := c.get(path("policies", c.vhost, x.Policy), &policy); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot tell whether the policy %q gives the exchange an alternate exchange", x.Policy), err)
	}
	return policy.Definition["alternate-exchange"], nil
}

// takenDeadLetters warns of the queues whose at-least-once dead letters can reach the watched exchange. Such a queue keeps a
// dead letter until there is a route for it, and the temporary queue would be that route.
func (c *call) takenDeadLetters(watched string) ([]string, error) {
	var all []struct {
		Name      string
		Arguments object
		Policy    any   `json:"effective_policy_definition"` // RabbitMQ has a list in place of an empty object
		Letters   int64 `json:"messages_dlx"`
	}
	if err := c.get(path("queues", c.vhost)+"?columns=name,arguments,effective_policy_definition,messages_dlx", &all); err != nil {
		return nil, err
	}
	var names []string
	var waiting int64
	leads := map[string]bool{} // by dead-letter exchange
	for _, q := range all {
		policy, _ := q.Policy.(object)
		if q.Arguments["x-dead-letter-strategy"] != "at-least-once" && policy["dead-letter-strategy"] != "at-least-once" {
			continue
		}
		first, hasArgument := q.Arguments["x-dead-letter-exchange"].(string)
		if !hasArgument {
			first, _ = policy["dead-letter-exchange"].(string)
		}
		if _, isKnown := leads[first]; !isKnown {
			leads[first] = c.leadsTo(first, watched, map[string]bool{})
		}
		if leads[first] {
			names = append(names, q.Name)
			waiting += q.Letters
		}
	}
	if names == nil {
		return nil, nil
	}
	return []string{fmt.Sprintf("The at-least-once dead letters of %s that have no other route will come to this command, and will be gone; %s wait now.",
		listed(names, len(names)), terminal.Number(waiting))}, nil
}

// leadsTo reports whether bindings and alternate exchanges, as far as the user can see them, lead from one exchange to another.
func (c *call) leadsTo(from, to string, seen map[string]bool) bool {
	if from == to {
		return true
	}
	if from == "" || seen[from] {
		return false
	}
	seen[from] = true
	x, err := c.exchange(from)
	if err != nil { // a dead-letter exchange need not exist
		return false
	}
	alternate, _ := c.alternateOf(x) // the user may not be allowed to read policies
	if name, hasAlternate := alternate.(string); hasAlternate && c.leadsTo(name, to, seen) {
		return true
	}
	return slices.ContainsFunc(x.outgoing, func(b binding) bool { return b.DestinationType == "exchange" && c.leadsTo(b.Destination, to, seen) })
}
