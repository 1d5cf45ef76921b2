package amqp10

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/amqp10"
	"amqpd/internal/amqp10/frame"
	"amqpd/internal/selector"
	"amqpd/protocol"
)

// A subscription is a queue whose arguments say what it was made for. With a selector it has an exchange of the same name,
// which goes with it, so unwanted messages are never stored:
//
//	amq.topic ── key ─► x-jms-topic ── selector ─► queue

// The arguments of a subscription's queue, beside its filters.
const (
	topicArgument  = "x-jms-topic"
	sharedArgument = "x-jms-shared"
)

// subscribe finds or creates the queue for a source that is an exchange and a key.
func (l *outLink) subscribe(a address, t *frame.Terminus, consume *amqp.BasicConsume) error {
	s, shared := l.s, has(t, "shared")
	filters, err := l.readFilters(t, onTopics)
	if err != nil {
		return err
	}
	l.durable = t.Durable > 0 && t.Expiry == "never"
	l.volatile = shared && !l.durable
	selector, err := s.c.selectorOf(filters, l.durable)
	if err != nil {
		return err
	}
	if err := s.do(&amqp.ExchangeDeclare{Exchange: a.exchange, Passive: true}); err != nil {
		return err
	}
	queue := &amqp.QueueDeclare{
		Durable: l.durable, AutoDelete: l.volatile, Exclusive: !shared && !l.durable,
		Arguments: append(filters, delayArguments()...).With(topicArgument, amqp.LongStr(t.Address)).With(sharedArgument, amqp.Bool(shared)),
	}
	if !queue.Exclusive {
		queue.Queue, consume.Exclusive = s.c.subscriptionName(l.name, l.durable, has(t, "global")), !shared
	} else if a.kind == jmsTopic || selector != "" {
		queue.Queue = "jms.temporary." + rand.Text()
	}
	created, err := l.declareSubscription(queue, shared)
	if err != nil {
		return err
	}
	// The bindings are repeated for an old queue, in case a crash has left it without them.
	err = l.bindSubscription(a, selector)
	if queue.Exclusive || created && err != nil {
		l.temporary = l.queue
	}
	return err
}

// declareSubscription sets l.queue. It replaces an unused subscription that was made for something else.
func (l *outLink) declareSubscription(m *amqp.QueueDeclare, shared bool) (created bool, err error) {
	s := l.s
	l.queue = m.Queue
	old, exists := s.c.links.Describe(m.Queue)
	differs := func(name string) bool {
		was, _ := old.Arguments.Get(name)
		is, _ := m.Arguments.Get(name)
		return was != is
	}
	switch {
	case !exists:
	case slices.ContainsFunc([]string{topicArgument, protocol.SelectorArgument, noLocalArgument}, differs):
		if err := s.unsubscribe(m.Queue); err != nil {
			return false, err
		}
	case shared:
		return false, nil
	default:
		return false, s.checkUnused(m.Queue)
	}
	declared, err := s.ask(m)
	l.queue = declared.queue
	return true, err
}

func (l *outLink) bindSubscription(a address, selector string) error {
	s, queue := l.s, l.queue
	if selector == "" {
		return s.do(&amqp.QueueBind{Queue: queue, Exchange: a.exchange, RoutingKey: a.key})
	}
	err := s.do(
		&amqp.ExchangeDeclare{Exchange: queue, Type: "x-jms-topic", Durable: l.durable, AutoDelete: true, Internal: true},
		&amqp.QueueBind{Queue: queue, Exchange: queue, Arguments: amqp.Table{{Key: protocol.SelectorArgument, Value: amqp.LongStr(selector)}}},
	)
	if err != nil {
		_ = s.do(&amqp.ExchangeDelete{Exchange: queue, IfUnused: true})
		return err
	}
	return s.do(&amqp.ExchangeBind{Destination: queue, Source: a.exchange, RoutingKey: a.key})
}

// selectorOf returns one selector for the filters of a subscription, or "".
func (c *conn) selectorOf(filters amqp.Table, durable bool) (string, error) {
	if err := selector.Check(filters); err != nil {
		return "", frame.Errorf(frame.InvalidField, "%v", err)
	}
	var terms []string
	for _, f := range filters {
		switch text, _ := f.Value.Str(); f.Key {
		case protocol.SelectorArgument:
			terms = append(terms, "("+text+")")
		case noLocalArgument:
			terms, c.noLocal = append(terms, c.noLocalSelector(durable)), true
		default:
			return "", frame.Errorf(frame.NotImplemented, "a subscription to a topic takes only a JMS selector and no-local")
		}
	}
	slices.Sort(terms)
	return strings.Join(terms, " AND "), nil
}

// noLocalSelector excludes the messages of this connection, or for a durable subscription those of its container. The
// origin of a message to a topic is the digest of its container's ID, a dot, and a random name for its connection.
func (c *conn) noLocalSelector(durable bool) string {
	pattern := c.origin
	if durable {
		pattern = digest(c.container) + ".%"
	}
	return fmt.Sprintf("(%[1]q IS NULL OR %[1]q NOT LIKE '%s')", amqp10.HeaderOrigin, pattern)
}

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:12])
}

var withoutDots = strings.NewReplacer("%", "%25", ".", "%2E")

// subscriptionName returns the queue of a named subscription, such as jms.durable.CONTAINER.NAME.
func (c *conn) subscriptionName(link string, durable, global bool) string {
	prefix := "jms.shared."
	if durable {
		prefix = "jms.durable."
	}
	name, _, _ := strings.Cut(link, "|")
	name = withoutDots.Replace(name)
	if !global {
		name = withoutDots.Replace(c.container) + "." + name
	}
	if !isName(prefix + name) {
		return prefix + digest(name)
	}
	return prefix + name
}

// findSubscription attaches a link without a source to the durable subscription of its name, and describes that in t.
func (l *outLink) findSubscription(a *frame.Attach, t *frame.Terminus, consume *amqp.BasicConsume) error {
	global := slices.Contains(a.Desired, "global") || strings.Contains(l.name, "|global")
	l.queue, l.durable = l.s.c.subscriptionName(l.name, true, global), true
	q, exists := l.s.c.links.Describe(l.queue)
	if !exists {
		return frame.Errorf(frame.NotFound, "there is no durable subscription '%s'", l.name)
	}
	const unsettledState = 2
	*t = frame.Terminus{
		Kind: frame.KindSource, Durable: unsettledState, Expiry: "never", Distribution: "copy",
		Filter: encodeFilters(q.Arguments), Capabilities: amqp10.Symbols{"topic"},
	}
	topic, _ := q.Arguments.Get(topicArgument)
	t.Address, _ = topic.Str()
	if shared, _ := q.Arguments.Get(sharedArgument); shared == amqp.Bool(true) {
		t.Capabilities = append(t.Capabilities, "shared")
		return nil
	}
	consume.Exclusive = true
	return l.s.checkUnused(l.queue)
}

func (s *session) checkUnused(queue string) error {
	n, err := s.ask(&amqp.QueueDeclare{Queue: queue, Passive: true})
	if err == nil && n.consumers > 0 {
		return frame.Errorf(frame.Locked, "the subscription '%s' is in use", queue)
	}
	return err
}

func (s *session) unsubscribe(queue string) error {
	if err := s.checkUnused(queue); err != nil {
		return err
	}
	return s.do(&amqp.QueueDelete{Queue: queue})
}
