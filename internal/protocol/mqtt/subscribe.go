package mqtt

import (
	"log/slog"
	"slices"
	"strings"

	"amqpd/internal/protocol"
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
		sub.queue = queueName(sub.name, protocol.SharedQueueSuffix)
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

// requests has the unread filters of a SUBSCRIBE or UNSUBSCRIBE. They stay encoded, because there may be millions.
type requests struct {
	reader
	withOptions bool
}

func (r *requests) more() bool { return len(r.b) > 0 }

func (r *requests) next() request {
	q := request{filter: r.text()}
	if r.withOptions {
		q.options = r.byte()
	}
	return q
}

// filtersPerChange is the number of filters that share one change of definitions.
const filtersPerChange = 1000

// readRequests checks a whole SUBSCRIBE or UNSUBSCRIBE, so that a malformed one has no effect.
func (c *conn) readRequests(packet *reader, allowed propertySet) (id uint16, props properties, list requests, err error) {
	id, props = packet.packetID(), c.properties(packet, allowed)
	list = requests{*packet, allowed == inSubscribe}
	r, count := list, 0
	for ; r.more(); count++ {
		q := r.next()
		switch {
		case q.options&optionReserved != 0, c.version < version5 && q.options > 2:
			r.fail(malformed("a subscription has reserved options"))
		case q.options&optionQoS == optionQoS, q.options&optionRetainHandling == optionRetainHandling:
			r.fail(violation("a subscription has QoS 3 or Retain Handling 3"))
		case q.options&optionNoLocal != 0 && strings.HasPrefix(string(q.filter), sharePrefix):
			r.fail(violation("a shared subscription has No Local"))
		}
	}
	const head = 3 // bytes of the reply between its length and its reason codes
	if count == 0 {
		r.fail(violation("the packet has no topic filter"))
	} else if len(setLength([]byte{typeSuback, 0}, 1, head+count))+head+count > c.maxOut {
		r.fail(refuse(packetTooLarge, "the reply to %d filters exceeds the client's Maximum Packet Size", count))
	}
	return id, props, list, r.err
}

// subscribing is the state of one SUBSCRIBE.
type subscribing struct {
	c       *conn
	id      uint32  // the subscription identifier, or 0
	reasons []byte  // for the SUBACK
	fatal   *denial // ends the connection after the SUBACK
	full    *denial // a limit is reached, so the remaining new filters are refused without asking the broker

	changes protocol.SubscriptionChanges
	staged  []staged // what changes is for
}

// staged is a subscription that is listed but not yet committed.
type staged struct {
	sub, old *subscription // old is the one that it replaces, or nil
	at       int           // index of its reason code
}

func (c *conn) subscribe(r *reader) error {
	id, props, list, err := c.readRequests(r, inSubscribe)
	p := subscribing{c: c, id: props.get(propSubscriptionID).number}
	for err == nil && list.more() {
		if err = p.stage(&list); err == nil {
			err = p.commit()
		}
	}
	if err != nil {
		return err
	}
	c.replies = c.appendReasons(c.replies, typeSuback, id, p.reasons)
	if p.fatal != nil {
		c.walks = walks{}
	}
	if err := c.commit(); err != nil || p.fatal == nil {
		return err
	}
	return p.fatal
}

// stage handles the filters of the next change.
func (p *subscribing) stage(list *requests) error {
	p.changes, p.staged = p.c.broker.Sessions().Changes(), p.staged[:0]
	for list.more() && len(p.staged) < filtersPerChange {
		granted, err := p.add(list.next())
		if err != nil {
			if granted, err = p.refuse(err); err != nil {
				return err
			}
		}
		p.reasons = append(p.reasons, granted)
	}
	return nil
}

var subackReasons = []reason{implementationError, notAuthorized, invalidFilter, quotaExceeded}

// refuse returns the reason code for a filter's error, or that error if the connection has ended.
func (p *subscribing) refuse(err error) (code byte, _ error) {
	c, why := p.c, denialOf(err)
	switch {
	case why == nil:
		return 0, err
	case c.session.broken || why.why == notAuthorized && !c.server.KeepUnauthorized:
		p.fatal = why
	case why.why == serverBusy || why.why == maximumConnectTime: // clients subscribe again only after a reconnect
		p.fatal = why
	case c.session.warned != why.why: // a client at a limit may go on asking
		c.session.warned = why.why
		c.broker.Log().Warn("MQTT subscription refused", slog.String("client_id", c.id), slog.String("error", why.text))
	}
	if why != p.fatal { // that is counted with the close
		c.count(why)
	}
	if why.why == quotaExceeded {
		p.full = why
	}
	if c.version == version5 && slices.Contains(subackReasons, why.why) {
		return byte(why.why), nil
	}
	return byte(unspecifiedError), nil
}

// add adds or replaces a subscription, and returns its QoS.
func (p *subscribing) add(q request) (granted byte, err error) {
	if p.fatal != nil {
		return 0, p.fatal
	}
	c := p.c
	s, err := c.server.parseFilter(q.filter)
	if err != nil {
		return 0, err
	}
	s.options, s.id = q.options, p.id
	if c.bridge {
		s.options |= optionNoLocal | optionKeepRetain
	}
	old := c.subs.byName[s.name]
	if old == nil {
		if p.full != nil {
			return 0, p.full
		}
		if err := c.checkLimits(s); err != nil {
			return 0, err
		}
	}
	if s.queue != "" {
		s.options = s.options&optionKeepRetain | min(s.qos(), 1)
		return s.qos(), c.join(s, old)
	}
	err = p.bind(s, old)
	if s.qos() == 2 && isForbidden(err) && !c.session.broken {
		// Permissions that were written for RabbitMQ may name only the queues of QoS 0 and 1.
		lower := *s
		lower.options--
		s = &lower
		err = p.bind(s, old)
	}
	return s.qos(), err
}

// checkLimits returns the refusal of a new subscription, or nil.
func (c *conn) checkLimits(s *subscription) error {
	if most := c.server.MaxSubscriptions; most > 0 && len(c.subs.byName) >= most {
		return refuse(quotaExceeded, "the session has reached mqtt-max-subscriptions (%d)", most)
	}
	if most := c.server.MaxFilterLevels; most > 0 && strings.Count(s.filter, "/") >= most {
		return refuse(invalidFilter, "a filter has more levels than mqtt-max-filter-levels (%d)", most)
	}
	return nil
}

// bind lists and stages a subscription in place of old, which may be nil.
func (p *subscribing) bind(s, old *subscription) (err error) {
	c := p.c
	if c.hasQueue(s) {
		s.binding = c.bindingArguments(s)
	}
	c.list(s.name, s)
	if b := c.bindingOf(s); c.hasQueue(s) {
		err = c.bindQueue(p.changes, s.qos(), b)
	} else {
		err = c.checked(p.changes.Listen(c.ownQueue(0), b.Exchange, b.Key))
	}
	if err != nil {
		c.list(s.name, old)
		return err
	}
	p.staged = append(p.staged, staged{s, old, len(p.reasons)})
	return nil
}

func (c *conn) bindingOf(s *subscription) protocol.Binding {
	return protocol.Binding{Exchange: c.server.Exchange, Key: c.server.bindingKey(s.filter), Arguments: s.binding}
}

// commit puts the staged subscriptions in effect. Those that they replace end afterwards, so that no message
// falls between the two.
func (p *subscribing) commit() error {
	c := p.c
	if err := c.checked(p.changes.Commit()); err != nil {
		if err := p.withdraw(err); err != nil || p.fatal != nil {
			return err
		}
	}
	var replaced []*subscription
	for _, s := range p.staged {
		if now := c.subs.byName[s.sub.name]; s.old != nil && (s.old.qos() != now.qos() || !s.old.binding.Equal(now.binding)) {
			replaced = append(replaced, s.old)
		}
		if handling := s.sub.options & optionRetainHandling; handling != retainedNever && (handling != retainedIfNew || s.old == nil) {
			c.walks.start(s.sub.name, s.old != nil)
		}
	}
	return c.unbind(replaced)
}

// withdraw refuses the staged subscriptions that a failed commit has left without their binding.
func (p *subscribing) withdraw(failure error) error {
	c := p.c
	if denialOf(failure) == nil {
		return failure
	}
	type identity struct {
		qos            byte
		key, arguments string
	}
	bound := map[identity]bool{} // a repeated subscription, and the first of a queue, did not need the commit
	for qos := range byte(len(ownTags)) {
		info, _ := c.broker.Sessions().Queue(c.ownQueue(qos))
		for _, b := range info.Bindings {
			bound[identity{qos, b.Key, b.Arguments.Canonical()}] = true
		}
	}
	var kept []staged
	refused := map[string]bool{}
	for _, s := range p.staged {
		if !refused[s.sub.name] && (!c.hasQueue(s.sub) || bound[identity{s.sub.qos(), c.server.bindingKey(s.sub.filter), s.sub.binding.Canonical()}]) {
			kept = append(kept, s)
			continue
		}
		if !refused[s.sub.name] {
			refused[s.sub.name] = true
			c.list(s.sub.name, s.old)
		}
		p.reasons[s.at], _ = p.refuse(failure)
	}
	p.staged = kept
	return nil
}

// hasQueue reports whether a subscription that is not shared needs a queue.
func (c *conn) hasQueue(s *subscription) bool { return s.qos() > 0 || c.session.persistent }

// unbind ends the effect of subscriptions that are no longer listed.
func (c *conn) unbind(ended []*subscription) error {
	changes := c.broker.Sessions().Changes()
	for _, s := range ended {
		if !c.hasQueue(s) {
			c.unlisten(s)
		} else if err := changes.Unbind(c.ownQueue(s.qos()), c.bindingOf(s)); err != nil {
			return err
		}
	}
	return c.checked(changes.Commit())
}

// unlisten ends a subscription without a queue, unless another has the same key.
func (c *conn) unlisten(s *subscription) {
	key := c.server.bindingKey(s.filter)
	if s.star || c.subs.stars > 0 {
		for _, other := range c.subs.byName {
			if other.queue == "" && other.qos() == 0 && c.server.bindingKey(other.filter) == key {
				return
			}
		}
	}
	c.broker.Sessions().Unlisten(c.server.Exchange, key)
}

func (c *conn) unsubscribe(r *reader) error {
	id, _, list, err := c.readRequests(r, inUnsubscribe)
	var reasons []byte
	for err == nil && list.more() {
		reasons, err = c.unsubscribeSome(&list, reasons)
	}
	if err != nil {
		return err
	}
	if c.version < version5 {
		reasons = nil
	}
	c.replies = c.appendReasons(c.replies, typeUnsuback, id, reasons)
	return nil
}

// unsubscribeSome handles the filters of one change, and appends their reason codes.
func (c *conn) unsubscribeSome(list *requests, reasons []byte) ([]byte, error) {
	var ended []*subscription
	for list.more() && len(ended) < filtersPerChange {
		why := success
		switch named, _ := c.server.parseFilter(list.next().filter); {
		case named == nil:
			why = invalidFilter
		case c.subs.byName[named.name] == nil:
			why = noSubscriptionExisted
		case named.queue != "":
			if err := c.leave(c.subs.byName[named.name]); err != nil {
				return nil, err
			}
		default:
			ended = append(ended, c.subs.byName[named.name])
			c.list(named.name, nil)
			c.walks.end(named.name)
		}
		reasons = append(reasons, byte(why))
	}
	return reasons, c.unbind(ended)
}
