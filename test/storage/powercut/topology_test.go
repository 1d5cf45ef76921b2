package powercut

import (
	"fmt"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

// root is a queue that is published to.
type root struct {
	arguments  amqp.Table
	targets    []string // queues that its messages are dead-lettered or moved to
	allTargets bool     // a message goes to all targets, not just one
	unordered  bool     // messages may arrive or be requeued out of order
	mayNack    bool     // may nack a publish
	timed      bool     // messages expire or are delayed
	temporary  bool     // is deleted and declared during the test
}

// roots are the queues that are published to, all durable.
var roots = map[string]root{
	"plain.0":  {},
	"plain.1":  {},
	"answers":  {},
	"got":      {},
	"ranked":   {arguments: amqp.Table{"x-max-priority": int32(4)}},
	"pair.a":   {},
	"pair.b":   {},
	"inbox":    {targets: []string{"outbox"}, unordered: true},
	"fading":   {arguments: deadLetterTo("dying"), targets: []string{"dying", "graves"}, timed: true, unordered: true},
	"dying":    {arguments: with(deadLetterTo("graves"), "x-message-ttl", int32(10)), targets: []string{"graves"}, timed: true, unordered: true},
	"capped":   {arguments: with(deadLetterTo("spill"), "x-max-length", int32(8)), targets: []string{"spill"}},
	"refusing": {arguments: with(deadLetterTo("spill"), "x-max-length", int32(8), "x-overflow", "reject-publish-dlx"), targets: []string{"spill"}, mayNack: true},
	"voted":    {arguments: with(deadLetterTo("spill"), "x-queue-type", "quorum", "x-delivery-limit", int32(2)), targets: []string{"spill"}, unordered: true},
	"sure": {arguments: amqp.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "burial", "x-dead-letter-strategy": "at-least-once",
		"x-overflow": "reject-publish"}, targets: []string{"sure.a", "sure.b"}, allTargets: true, unordered: true},
	"late":    {unordered: true, timed: true},
	"topic.q": {},
	"heads.q": {},
	"other.q": {},
	"purged":  {},
	"from":    {targets: []string{"to"}, unordered: true},
	"cond":    {temporary: true},
	"phoenix": {temporary: true, unordered: true},
	orders:    {arguments: ordersArguments, unordered: true},
	"circle":  {arguments: deadLetterTo("circle"), targets: []string{"circle"}, unordered: true},
}

// sinks holds the arguments of the queues that are not published to directly.
var sinks = map[string]amqp.Table{
	"outbox": nil, "graves": nil, "spill": nil, "to": nil,
	"sure.a": {"x-max-length": int32(4), "x-overflow": "reject-publish"}, "sure.b": nil,
}

// deadLetterTo returns the arguments that make a queue dead-letter to queue.
func deadLetterTo(queue string) amqp.Table {
	return amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
}

// with adds arguments.
func with(t amqp.Table, more ...any) amqp.Table {
	for i := 0; i < len(more); i += 2 {
		t[more[i].(string)] = more[i+1]
	}
	return t
}

// queues lists all queues.
func queues() (names []string) {
	for name := range roots {
		names = append(names, name)
	}
	for name := range sinks {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// mayDuplicate reports whether queue receives messages that are copied from another queue and removed
// there afterwards. A power cut in between leaves both.
func mayDuplicate(queue string) bool {
	_, end := sinks[queue]
	return end || roots[queue].timed || queue == "circle"
}

// declare declares the test's queues, exchanges and bindings.
func (n *node) declare() error {
	c, ch := n.channel()
	defer c.Close()
	for _, x := range []struct {
		name, kind string
		arguments  amqp.Table
	}{
		{"other", "fanout", nil}, {"heads", "headers", nil}, {"burial", "fanout", nil}, {"hub", "direct", nil},
		{"front", "topic", amqp.Table{"alternate-exchange": "other"}},
		{"later", "x-delayed-message", amqp.Table{"x-delayed-type": "direct"}},
	} {
		if err := ch.ExchangeDeclare(x.name, x.kind, true, false, false, false, x.arguments); err != nil {
			return fmt.Errorf("exchange %s: %w", x.name, err)
		}
	}
	for _, name := range queues() {
		if _, err := ch.QueueDeclare(name, true, false, false, false, argumentsOf(name)); err != nil {
			return fmt.Errorf("queue %s: %w", name, err)
		}
	}
	for _, b := range []struct {
		queue, key, exchange string
		arguments            amqp.Table
	}{
		{"sure.a", "", "burial", nil}, {"sure.b", "", "burial", nil}, {"late", "late", "later", nil},
		{"topic.q", "t.#", "front", nil}, {"heads.q", "", "heads", amqp.Table{"kind": "head"}}, {"other.q", "", "other", nil},
	} {
		if err := ch.QueueBind(b.queue, b.key, b.exchange, false, b.arguments); err != nil {
			return fmt.Errorf("binding of %s: %w", b.queue, err)
		}
	}
	return ch.ExchangeBind("heads", "*.h", "front", false, nil)
}

func argumentsOf(queue string) amqp.Table {
	if r, ok := roots[queue]; ok {
		return r.arguments
	}
	return sinks[queue]
}
