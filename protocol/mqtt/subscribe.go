package mqtt

import (
	"log/slog"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/protocol"
)

const sharePrefix = "$share/"

// parseFilter returns a subscription without options.
func (s *Server) parseFilter(text []byte) (*subscription, error) {
	sub := &subscription{}
	if rest, shared := strings.CutPrefix(string(text), sharePrefix); shared {
		group, filter, _ := strings.Cut(rest, "/")
		if group == "" || hasWildcard(group) {
			return nil, refuse(invalidFilter, "the share name in '%s' is empty or has a wildcard", text)
		}
		sub.filter = s.normal([]byte(filter))
		sub.name = sharePrefix + group + "/" + sub.filter
		sub.queue = queueName(sub.name, "-shared")
	} else {
		sub.filter = s.normal(text)
		sub.name = sub.filter
	}
	if sub.star = hasStar(sub.filter); !validFilter(sub.filter) || sub.queue == "" && strings.HasPrefix(sub.name, sharePrefix) {
		return nil, refuse(invalidFilter, "'%s' is not a valid topic filter", text)
	}
	return sub, nil
}

// request is a filter in a SUBSCRIBE or UNSUBSCRIBE.
type request struct {
	filter  []byte
	options byte
}

// readRequests reads a whole SUBSCRIBE or UNSUBSCRIBE, so that a malformed one has no effect.
func (c *conn) readRequests(r *reader, allowed propertySet) (id uint16, props properties, list []request) {
	id, props = r.packetID(), c.properties(r, allowed)
	for len(r.b) > 0 {
		q := request{filter: r.text()}
		if allowed == inSubscribe {
			q.options = r.byte()
		}
		switch {
		case q.options&optionReserved != 0, c.version < version5 && q.options > 2:
			r.fail(malformed("a subscription has reserved options"))
		case q.options&optionQoS == optionQoS, q.options&optionRetainHandling == optionRetainHandling:
			r.fail(violation("a subscription has QoS 3 or Retain Handling 3"))
		case q.options&optionNoLocal != 0 && strings.HasPrefix(string(q.filter), sharePrefix):
			r.fail(violation("a shared subscription has No Local"))
		}
		list = append(list, q)
	}
	if list == nil {
		r.fail(violation("the packet has no topic filter"))
	}
	return id, props, list
}

func (c *conn) subscribe(r *reader) error {
	id, props, list := c.readRequests(r, inSubscribe)
	if r.err != nil {
		return r.err
	}
	reasons := make([]byte, len(list))
	var fatal *refusal
	for i, q := range list {
		why := fatal
		if fatal == nil {
			granted, err := c.subscribeTo(q, props.get(propSubscriptionID).number)
			if reasons[i] = granted; err == nil {
				continue
			}
			if why = refusalOf(err); why == nil {
				return err
			}
			if c.session.broken || why.why == notAuthorized && !c.server.KeepUnauthorized {
				fatal = why
			} else {
				c.broker.Log().Warn("MQTT subscription refused", slog.String("client_id", c.id), slog.String("error", why.text))
			}
		}
		if reasons[i] = byte(unspecifiedError); c.version == version5 && slices.Contains(subackReasons, why.why) {
			reasons[i] = byte(why.why)
		}
	}
	if c.replies = c.appendReasons(c.replies, typeSuback, id, reasons); fatal != nil {
		c.walks = nil
	}
	if err := c.commit(); err != nil || fatal == nil {
		return err
	}
	return fatal
}

var subackReasons = []reason{implementationError, notAuthorized, invalidFilter, quotaExceeded}

// subscribeTo adds or replaces a subscription, and returns its QoS.
func (c *conn) subscribeTo(q request, id uint32) (granted byte, err error) {
	s, err := c.server.parseFilter(q.filter)
	if err != nil {
		return 0, err
	}
	if s.options, s.id = q.options, id; c.bridge {
		s.options |= optionNoLocal | optionKeepRetain
	}
	old := c.subs.byName[s.name]
	if s.queue != "" {
		s.options = s.options&optionKeepRetain | min(s.qos(), 1)
		return s.qos(), c.join(s, old)
	}
	err = c.bind(s, old)
	if s.qos() == 2 && hasCode(err, amqp.CodeAccessRefused) && !c.session.broken {
		// Permissions that were written for RabbitMQ may name only the queues of QoS 0 and 1.
		lower := *s
		lower.options--
		s = &lower
		err = c.bind(s, old)
	}
	if err != nil {
		return 0, err
	}
	if handling := q.options & optionRetainHandling; handling != retainedNever && (handling != retainedIfNew || old == nil) {
		c.startWalk(s, q.filter, old != nil)
	}
	return s.qos(), nil
}

// bind puts a subscription in effect in place of old, which may be nil. The new binding comes first, so
// that no message falls between the two.
func (c *conn) bind(s, old *subscription) (err error) {
	key := c.server.bindingKey(s.filter)
	if c.hasQueue(s) {
		s.binding = c.bindingArguments(s)
	}
	c.list(s.name, s)
	if c.hasQueue(s) {
		err = c.bindQueue(s.qos(), protocol.Binding{Exchange: c.server.Exchange, Key: key, Arguments: s.binding})
	} else {
		err = c.checked(c.broker.Sessions().Listen(c.ownQueue(0), c.server.Exchange, key))
	}
	if err != nil {
		c.list(s.name, old)
		return err
	}
	if old == nil || old.qos() == s.qos() && old.binding.Equal(s.binding) {
		return nil
	}
	if err = c.unbind(old); err != nil {
		c.session.broken = true
	}
	return err
}

// hasQueue reports whether a subscription that is not shared needs a queue.
func (c *conn) hasQueue(s *subscription) bool { return s.qos() > 0 || c.session.persistent }

// unbind ends the effect of a subscription that is no longer listed.
func (c *conn) unbind(s *subscription) error {
	key := c.server.bindingKey(s.filter)
	if c.hasQueue(s) {
		return c.define(&amqp.QueueUnbind{Queue: c.ownQueue(s.qos()), Exchange: c.server.Exchange, RoutingKey: key, Arguments: s.binding})
	}
	if s.star || c.subs.stars > 0 {
		for _, other := range c.subs.byName {
			if other.queue == "" && other.qos() == 0 && c.server.bindingKey(other.filter) == key {
				return nil
			}
		}
	}
	c.broker.Sessions().Unlisten(c.server.Exchange, key)
	return nil
}

func (c *conn) unsubscribe(r *reader) error {
	id, _, list := c.readRequests(r, inUnsubscribe)
	if r.err != nil {
		return r.err
	}
	var reasons []byte
	for _, q := range list {
		why, err := c.unsubscribeFrom(q.filter)
		if err != nil {
			return err
		}
		if c.version == version5 {
			reasons = append(reasons, byte(why))
		}
	}
	c.replies = c.appendReasons(c.replies, typeUnsuback, id, reasons)
	return nil
}

func (c *conn) unsubscribeFrom(filter []byte) (reason, error) {
	named, _ := c.server.parseFilter(filter)
	if named == nil {
		return invalidFilter, nil
	}
	s := c.subs.byName[named.name]
	switch {
	case s == nil:
		return noSubscriptionExisted, nil
	case s.queue != "":
		return success, c.leave(s)
	}
	c.list(s.name, nil)
	c.endWalk(s)
	return success, c.unbind(s)
}
