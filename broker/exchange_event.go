package broker

import (
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/broker/auth"
	"amqpd/broker/internal/defs"
	"amqpd/cluster/meta"
	"amqpd/policy"
)

// eventExchange gets a message for each change of definitions, login, connection, channel, consumer and
// alarm, in the virtual host Options.EventVhost. The routing keys and headers are RabbitMQ's.
//
// One node sends each event: the one that proposed a change, or the client's. An event is built only while
// the exchange has a binding.
const eventExchange = "amq.rabbitmq.event"

// internalUser is RabbitMQ's name for the actor of automatic actions.
const internalUser = "rmq-internal"

// eventSize is what an event counts toward reportMaxBytes.
const eventSize = 1 << 10

func putEventExchange(vhost string) meta.Command {
	return meta.PutExchange{Exchange: meta.Exchange{Vhost: vhost, Name: eventExchange, Type: "topic", Durable: true, Internal: true}}
}

// declareEventExchange creates the exchange, and like RabbitMQ its virtual host, if they are missing.
func (b *Broker) declareEventExchange() {
	name, view := b.options.Load().EventVhost, b.state.View()
	if _, exists := view.Exchange(name, eventExchange); exists || name == "" {
		return
	}
	c := putEventExchange(name)
	if _, exists := view.Vhost(name); !exists {
		c = meta.PutVhost{Vhost: meta.Vhost{Name: name}} // withVhostDefaults adds the exchange
	}
	if err := b.Apply(c); err != nil && !errors.Is(err, meta.ErrExists) {
		b.log.Warn("the event exchange could not be declared; the next start tries again", slog.Any("error", err))
	}
}

// staleEventExchange reports whether an exchange is left from a time when the virtual host got events. Unlike other
// exchanges with its prefix, it may be deleted.
func (v *vhost) staleEventExchange(name string) bool {
	return name == eventExchange && v.b.options.Load().EventVhost != v.name
}

// eventsWanted returns the virtual host of the event exchange, or nil if no one listens.
func (b *Broker) eventsWanted() *vhost {
	if name := b.options.Load().EventVhost; name != "" {
		if v := b.vhost(name); v != nil && v.router.InUse(eventExchange) {
			return v
		}
	}
	return nil
}

// facts are the headers of an event, as names and values in turn.
type facts []any

// sendEvent publishes an event in v. user is who caused it, or "" for the node itself.
func (v *vhost) sendEvent(key, user string, f facts) {
	now := time.Now()
	headers := f.table().With("timestamp_in_ms", amqp.Long(now.UnixMilli())).
		With("user_who_performed_action", amqp.LongStr(cmp.Or(user, internalUser)))
	headers.Sort()
	v.b.events.add(&report{v: v, key: key, properties: amqp.PropertyList{Headers: headers, DeliveryMode: 2, Timestamp: uint64(now.Unix())}}, eventSize)
}

func (f facts) table() (t amqp.Table) {
	for pair := range slices.Chunk(f, 2) {
		var v amqp.Value
		switch fact := pair[1].(type) {
		case string:
			v = amqp.LongStr(fact)
		case bool:
			v = amqp.Bool(fact)
		case int:
			v = amqp.Long(int64(fact))
		case amqp.Table:
			v = amqp.TableOf(fact)
		case []string:
			list := make([]amqp.Value, len(fact))
			for i, s := range fact {
				list[i] = amqp.LongStr(s)
			}
			v = amqp.ArrayOf(list...)
		default:
			panic("BUG: an event has a fact of an unknown type")
		}
		t = append(t, amqp.Field{Key: pair[0].(string), Value: v})
	}
	return t
}

// changeEvents sends the events of a change that this node has proposed. before is the view without it.
func (b *Broker) changeEvents(who Actor, c meta.Command, before *meta.View, r *meta.Result) {
	v := b.eventsWanted()
	if v == nil {
		return
	}
	send := func(key string, f ...any) { v.sendEvent(key, who.User, f) }
	for _, one := range implied(&r.Removed, before) {
		settingEvents(one, before, send)
	}
	removedEvents(&r.Removed, send)
	for _, name := range r.Added.Vhosts {
		send("vhost.created", "name", name)
	}
	for _, name := range r.Added.Users {
		send("user.created", "name", name)
	}
	for _, x := range r.Added.Exchanges {
		send("exchange.created", "vhost", x.Vhost, "name", x.Name, "type", x.Type, "durable", x.Durable, "auto_delete", x.AutoDelete,
			"internal", x.Internal, "arguments", x.Arguments)
	}
	for _, q := range r.Added.Queues {
		if q.DelaysFor != "" {
			continue
		}
		send("queue.created", "vhost", q.Vhost, "name", q.Name, "type", defs.KindOf(q.Arguments).ModuleName(), "durable", q.Durable,
			"auto_delete", q.AutoDelete, "exclusive", q.Exclusive, "arguments", q.Arguments)
	}
	for _, k := range r.Added.Bindings {
		send("binding.created", bindingFacts(k)...)
	}
	if len(r.Settings)+len(r.Added.Users) > 0 {
		for _, one := range defs.Flatten(c, r.Passed) {
			settingEvents(one, before, send)
		}
	}
}

// implied returns the deletions that come with those of virtual hosts and users.
func implied(o *meta.Objects, before *meta.View) (all []meta.Command) {
	for _, vhost := range o.Vhosts {
		for p := range before.Permissions(vhost) {
			all = append(all, meta.DeletePermission{Vhost: vhost, User: p.User})
		}
		for p := range before.VhostTopicPermissions(vhost) {
			all = append(all, meta.DeleteTopicPermission{Vhost: vhost, User: p.User})
		}
		for _, p := range before.Policies(vhost) {
			all = append(all, meta.DeletePolicy{Vhost: vhost, Name: p.Name})
		}
		for p := range before.Parameters(vhost) {
			all = append(all, meta.DeleteParameter{Vhost: vhost, Component: p.Component, Name: p.Name})
		}
	}
	for _, user := range o.Users {
		for p := range before.UserPermissions(user) {
			all = append(all, meta.DeletePermission{Vhost: p.Vhost, User: user})
		}
	}
	return all
}

func removedEvents(o *meta.Objects, send func(string, ...any)) {
	for _, k := range o.Bindings {
		send("binding.deleted", bindingFacts(k)...)
	}
	for _, q := range o.Queues {
		if q.DelaysFor != "" {
			continue
		}
		send("queue.deleted", "vhost", q.Vhost, "name", q.Name, "type", defs.KindOf(q.Arguments).ModuleName(), "arguments", q.Arguments)
	}
	for _, x := range o.Exchanges {
		send("exchange.deleted", "vhost", x.Vhost, "name", x.Name, "arguments", x.Arguments)
	}
	for _, name := range o.Users {
		send("user.deleted", "name", name)
	}
	for _, name := range o.Vhosts {
		send("vhost.deleted", "name", name)
	}
}

func bindingFacts(k *meta.Binding) facts {
	return facts{
		"vhost", k.Vhost, "source_kind", "exchange", "source_name", k.Source, "destination_kind", k.DestinationType,
		"destination_name", k.Destination, "routing_key", k.Key, "arguments", k.Arguments,
	}
}

// settingEvents sends the events of a command about users, permissions, policies, parameters or limits. A
// parameter's value is left out, because it may contain a password.
func settingEvents(c meta.Command, before *meta.View, send func(string, ...any)) {
	switch c := c.(type) {
	case meta.PutUser:
		u := &c.User
		old, existed := before.User(u.Name)
		if existed && old.PasswordHash != u.PasswordHash {
			send(map[bool]string{false: "user.password.changed", true: "user.password.cleared"}[u.PasswordHash == ""], "name", u.Name)
		}
		if !existed || !slices.Equal(old.Tags, u.Tags) {
			send("user.tags.set", "name", u.Name, "tags", u.Tags)
		}
	case meta.PutPermission:
		p := &c.Permission
		send("permission.created", "vhost", p.Vhost, "user", p.User, "configure", p.Configure, "write", p.Write, "read", p.Read)
	case meta.DeletePermission:
		send("permission.deleted", "vhost", c.Vhost, "user", c.User)
	case meta.PutTopicPermission:
		p := &c.Permission
		send("topic.permission.created", "vhost", p.Vhost, "user", p.User, "exchange", p.Exchange, "write", p.Write, "read", p.Read)
	case meta.DeleteTopicPermission:
		send("topic.permission.deleted", "vhost", c.Vhost, "user", c.User)
	case meta.PutPolicy:
		p := &c.Policy
		send("policy.set", "vhost", p.Vhost, "name", p.Name, "pattern", p.Pattern, "apply-to", cmp.Or(p.ApplyTo, "all"), "priority", p.Priority,
			"definition", definitionTable(p.Definition))
	case meta.DeletePolicy:
		send(map[bool]string{false: "policy.cleared", true: "operator.policy.cleared"}[c.Operator], "vhost", c.Vhost, "name", c.Name)
	case meta.PutParameter:
		if p := &c.Parameter; p.Component != meta.ComponentChecked {
			send("parameter.set", "vhost", p.Vhost, "component", p.Component, "name", p.Name)
		}
	case meta.DeleteParameter:
		if c.Component != meta.ComponentChecked {
			send("parameter.cleared", "vhost", c.Vhost, "component", c.Component, "name", c.Name)
		}
	case meta.PutGlobalParameter:
		send("parameter.set", "component", "global", "name", c.Parameter.Name)
	case meta.DeleteGlobalParameter:
		send("parameter.cleared", "component", "global", "name", c.Name)
	case meta.PutVhostLimit:
		send("vhost.limits.set", "vhost", c.Vhost, "name", "limits", c.Limit.Name, int(c.Limit.Value))
	case meta.DeleteVhostLimit:
		send("vhost.limits.cleared", "vhost", c.Vhost, "name", "limits")
	}
}

// definitionTable converts a policy's definition, which has come from JSON and so converts without an error.
func definitionTable(d policy.Definition) amqp.Table {
	text, _ := json.Marshal(d)
	t, _ := amqp.TableFromJSON(text)
	return t
}

// loginEvent reports a login attempt, whose result was err.
func (c *conn) loginEvent(mechanism, user string, err error) {
	v := c.b.eventsWanted()
	if v == nil {
		return
	}
	key, f := "user.authentication.success", c.socketFacts("connection_name", c.name, "auth_mechanism", mechanism, "connection_type", "network")
	if err != nil {
		key, f = "user.authentication.failure", append(f, "error", err.Error())
		if refused, is := errors.AsType[*auth.LoginError](err); is {
			user = refused.User
		}
	}
	user = amqp.Cut(user, policy.MaxName)
	v.sendEvent(key, user, append(f, "name", user))
}

func (c *conn) socketFacts(more ...any) facts {
	host, port := hostPort(c.nc.LocalAddr())
	peer, peerPort := hostPort(c.nc.RemoteAddr())
	return append(more, "host", host, "port", port, "peer_host", peer, "peer_port", peerPort, "ssl", tlsView(c.nc) != nil)
}

// clientEvent sends an event about an open connection of this node's own clients. f is called only if it is sent.
func (c *conn) clientEvent(key string, f func(*session) facts) {
	v := c.b.eventsWanted()
	if s := c.session.Load(); v != nil && s != nil && !c.origin.relayed {
		v.sendEvent(key, s.user, append(f(s), "vhost", s.vhost, "user", s.user, "node", c.b.initial.NodeName))
	}
}

func (c *conn) connectionEvent(key string) {
	c.clientEvent(key, func(s *session) facts {
		return c.socketFacts("name", c.name, "pid", c.name, "user_provided_name", s.provided, "protocol", s.client.Protocol,
			"auth_mechanism", s.mechanism, "client_properties", s.client.Properties, "connected_at", int(c.since.UnixMilli()))
	})
}

func (ch *channel) channelEvent(key string) {
	ch.c.clientEvent(key, func(*session) facts {
		return facts{"name", channelName(ch.c.name, ch.id), "pid", channelName(ch.c.name, ch.id), "number", int(ch.id), "connection", ch.c.name}
	})
}

// consumerCreated reports a consumer, and remembers it for consumersChanged.
func (ch *channel) consumerCreated(m *amqp.BasicConsume, queue string) {
	if ch.c.b.options.Load().EventVhost == "" || ch.c.origin.relayed {
		return
	}
	if ch.reportedConsumers == nil {
		ch.reportedConsumers = map[string]string{}
	}
	ch.reportedConsumers[m.ConsumerTag] = queue
	ch.c.clientEvent("consumer.created", func(*session) facts {
		return facts{
			"channel", channelName(ch.c.name, ch.id), "consumer_tag", m.ConsumerTag, "queue", queue, "ack_required", !m.NoAck, "exclusive", m.Exclusive,
			"prefetch_count", int(ch.prefetch), "arguments", m.Arguments,
		}
	})
}

// consumersChanged reports the consumers that have ended, for whatever reason. With all, the channel has ended.
func (ch *channel) consumersChanged(all bool) {
	for tag, queue := range ch.reportedConsumers {
		if all || !ch.hasConsumer(tag) {
			delete(ch.reportedConsumers, tag)
			ch.c.clientEvent("consumer.deleted", func(*session) facts {
				return facts{"channel", channelName(ch.c.name, ch.id), "consumer_tag", tag, "queue", queue}
			})
		}
	}
}

// subscriptionEvent reports a consumer of the stream protocol, which has no channel.
func (k *streamSubscription) subscriptionEvent(key string) {
	k.c.clientEvent(key, func(*session) facts {
		return facts{"channel", k.c.name, "consumer_tag", k.tag(), "queue", k.request.Stream, "arguments", k.request.Properties}
	})
}

// alarmEvent reports a change of one of this node's alarms.
func (b *Broker) alarmEvent(a Alarm, on bool) {
	if v := b.eventsWanted(); v != nil {
		key, source := map[bool]string{true: "alarm.set", false: "alarm.cleared"}[on], map[Alarm]string{AlarmMemory: "memory", AlarmDisk: "disk"}[a]
		v.sendEvent(key, "", facts{"source", source, "node", b.initial.NodeName})
	}
}
