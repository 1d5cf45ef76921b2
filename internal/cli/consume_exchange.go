package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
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
	var bound []string
	for _, b := range x.outgoing {
		bound = append(bound, b.RoutingKey)
	}
	slices.Sort(bound)
	bound = slices.Compact(bound)
	keys = keysOr(given, "#")
	if kind == "direct" && len(given) == 0 { // no key matches all others
		keys = bound
		if len(keys) == 0 {
			return nil, usageError("the direct exchange %q has no bindings whose keys could be watched; give a KEY", x.Name)
		}
	}
	isRoutedAnyway := len(bound) > 0 && (kind == "fanout" || (kind != "headers" && !slices.ContainsFunc(keys, func(key string) bool { return !slices.Contains(bound, key) })))
	return keys, o.askBeforeWatching(c, x, isRoutedAnyway)
}

// keysOr returns the given keys, or else a default.
func keysOr(given []string, otherwise string) []string {
	if len(given) == 0 {
		return []string{otherwise}
	}
	return given
}

// askBeforeWatching asks if the temporary binding changes what other clients get. isRoutedAnyway means that every message
// which the binding matches has another binding too.
func (o *consumeOptions) askBeforeWatching(c *call, x *exchange, isRoutedAnyway bool) error {
	p := plan{question: "Watch the exchange anyway?", hints: []string{"amqpd trace --exchange shows the same messages, and changes nothing."}}
	alternate := x.Arguments["alternate-exchange"]
	if alternate == nil && x.Policy != "" {
		var policy struct{ Definition object }
		if err := c.get(path("policies", c.vhost, x.Policy), &policy); err != nil {
			return errors.Join(fmt.Errorf("cannot tell whether the policy %q gives the exchange an alternate exchange", x.Policy), err)
		}
		alternate = policy.Definition["alternate-exchange"]
	}
	if alternate != nil && !isRoutedAnyway {
		p.losses = append(p.losses, fmt.Sprintf("Messages that match no other binding will come to this command, and will not reach the alternate exchange %q.", alternate))
	}
	if x.AutoDelete && len(x.outgoing) == 0 {
		p.losses = append(p.losses, fmt.Sprintf("The exchange %q has auto-delete, so it is deleted when this command ends, unless it has another binding by then.", x.Name))
	}
	if len(p.losses) == 0 {
		return nil
	}
	_, err := c.confirm(o.consent, p)
	return err
}
