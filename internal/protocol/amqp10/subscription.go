package amqp10

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/internal/protocol/selector"
)

// subscriptionFor returns the subscription for a source that is an exchange and a key.
func (l *outLink) subscriptionFor(a address, t *frame.Terminus, consume *amqp.BasicConsume) (*protocol.TopicSubscription, error) {
	c, shared, global := l.s.c, has(t, "shared"), has(t, "global")
	filters, err := l.readFilters(t, onTopics)
	if err != nil {
		return nil, err
	}
	l.durable = t.Durable > 0 && t.Expiry == "never"
	sub := &protocol.TopicSubscription{Exchange: a.exchange, Key: a.key}
	sub.Selector, err = c.selectorOf(filters, l.durable)
	if err != nil {
		return nil, err
	}
	q := &sub.Queue
	q.Durable = l.durable
	q.Arguments = append(filters, delayArguments()...).With(protocol.TopicArgument, amqp.LongStr(t.Address)).With(protocol.SharedArgument, amqp.Bool(shared))
	switch {
	case shared:
		q.Queue, q.AutoDelete, q.Arguments = c.subscriptionName(beforeBar(l.name), l.durable, global), !l.durable, withGroups(q.Arguments)
	case l.durable:
		consume.Exclusive = true
		q.Queue = l.durableName(global, func(old amqp.Table) bool { return !isShared(old) && !hasOwner(old) && sub.Matches(old) })
	case a.kind == jmsTopic || sub.Selector != "":
		q.Queue, q.Exclusive = "jms.temporary."+rand.Text(), true
	default:
		q.Exclusive = true
	}
	return sub, l.s.do(&amqp.ExchangeDeclare{Exchange: a.exchange, Passive: true}) // also waits for current definitions
}

func (l *outLink) subscribe(sub *protocol.TopicSubscription, consume *amqp.BasicConsume) error {
	s := l.s
	err := s.check(s.ch.SubscribeTopic(sub, consume))
	s.c.mu.Lock()
	l.queue, l.consuming = sub.Queue.Queue, err == nil
	s.c.mu.Unlock()
	if sub.Queue.Exclusive {
		l.temporary = l.queue
	}
	return err
}

// beforeBar returns the name of a shared subscription. Its links add a bar and a suffix, to differ from each other.
func beforeBar(link string) string {
	name, _, _ := strings.Cut(link, "|")
	return name
}

func isShared(arguments amqp.Table) bool {
	v, _ := arguments.Get(protocol.SharedArgument)
	return v == amqp.Bool(true)
}

// hasOwner is false for a subscription of 0.4.0, which ended every name at a bar.
func hasOwner(arguments amqp.Table) bool {
	_, has := arguments.Get(protocol.OwnerArgument)
	return has
}

// durableName returns the queue for the link's whole name. If that is missing, one for the part before a bar will do,
// provided that its arguments fit.
func (l *outLink) durableName(global bool, fits func(amqp.Table) bool) string {
	c := l.s.c
	whole, cut := c.subscriptionName(l.name, true, global), c.subscriptionName(beforeBar(l.name), true, global)
	q, exists := c.links.Describe(cut)
	if exists && fits(q.Arguments) && !c.broker.HasQueue([]byte(whole)) {
		return cut
	}
	return whole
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
		case protocol.NoLocalArgument:
			terms, c.noLocal = append(terms, c.noLocalSelector(durable)), true
		default:
			return "", frame.Errorf(frame.NotImplemented, "a subscription to a topic takes only a JMS selector and no-local")
		}
	}
	slices.Sort(terms)
	all := strings.Join(terms, " AND ")
	if err := selector.Check(amqp.Table{{Key: protocol.SelectorArgument, Value: amqp.LongStr(all)}}); err != nil { // it has grown
		return "", frame.Errorf(frame.InvalidField, "%v", err)
	}
	return all, nil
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
func (c *conn) subscriptionName(name string, durable, global bool) string {
	prefix := "jms.shared."
	if durable {
		prefix = "jms.durable."
	}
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
	l.queue, l.durable = l.durableName(global, func(old amqp.Table) bool { return isShared(old) || !hasOwner(old) }), true
	q, exists := l.s.c.links.Describe(l.queue)
	if !exists {
		return frame.Errorf(frame.NotFound, "there is no durable subscription '%s'", l.name)
	}
	const unsettledState = 2
	*t = frame.Terminus{
		Kind: frame.KindSource, Durable: unsettledState, Expiry: "never", Distribution: "copy",
		Filter: encodeFilters(q.Arguments), Capabilities: amqp10.Symbols{"topic"},
	}
	topic, _ := q.Arguments.Get(protocol.TopicArgument)
	t.Address, _ = topic.Str()
	if isShared(q.Arguments) {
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
