package broker

import (
	"errors"
	"log/slog"
	"time"

	"amqpd/amqp"
	"amqpd/internal/auth"
	"amqpd/internal/broker/stats/event"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// eventSize is what an event counts toward reportMaxBytes.
const eventSize = 1 << 10

// declareEventExchange creates the exchange, and like RabbitMQ its virtual host, if they are missing.
func (b *Broker) declareEventExchange() {
	name, view := b.options.Load().EventVhost, b.state.View()
	if _, exists := view.Exchange(name, event.Exchange); exists || name == "" {
		return
	}
	c := event.PutExchange(name)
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
	return name == event.Exchange && v.b.options.Load().EventVhost != v.name
}

// eventsWanted returns the virtual host of the event exchange, or nil if no one listens.
func (b *Broker) eventsWanted() *vhost {
	if name := b.options.Load().EventVhost; name != "" {
		if v := b.vhost(name); v != nil && v.router.InUse(event.Exchange) {
			return v
		}
	}
	return nil
}

// sendEvent publishes an event in v. user is who caused it, or "" for the node itself.
func (v *vhost) sendEvent(key, user string, f event.Facts) {
	v.b.events.add(&report{v: v, key: key, properties: f.Properties(user, time.Now())}, eventSize)
}

// changeEvents sends the events of a change that this node has proposed. before is the view without it.
func (b *Broker) changeEvents(who Actor, c meta.Command, before *meta.View, r *meta.Result) {
	v := b.eventsWanted()
	if v == nil {
		return
	}
	send := func(key string, f ...any) { v.sendEvent(key, who.User, f) }
	event.OfChange(c, before, r, send)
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

func (c *conn) socketFacts(more ...any) event.Facts {
	host, port := hostPort(c.nc.LocalAddr())
	peer, peerPort := hostPort(c.nc.RemoteAddr())
	return append(more, "host", host, "port", port, "peer_host", peer, "peer_port", peerPort, "ssl", tlsView(c.nc) != nil)
}

// clientEvent sends an event about an open connection of this node's own clients. f is called only if it is sent.
func (c *conn) clientEvent(key string, f func(*session) event.Facts) {
	v := c.b.eventsWanted()
	if s := c.session.Load(); v != nil && s != nil && !c.origin.relayed {
		v.sendEvent(key, s.user, append(f(s), "vhost", s.vhost, "user", s.user, "node", c.b.initial.NodeName))
	}
}

func (c *conn) connectionEvent(key string) {
	c.clientEvent(key, func(s *session) event.Facts {
		return c.socketFacts("name", c.name, "pid", c.name, "user_provided_name", s.provided, "protocol", s.client.Protocol,
			"auth_mechanism", s.mechanism, "client_properties", s.client.Properties, "connected_at", int(c.since.UnixMilli()))
	})
}

func (ch *channel) channelEvent(key string) {
	ch.c.clientEvent(key, func(*session) event.Facts {
		return event.Facts{"name", channelName(ch.c.name, ch.id), "pid", channelName(ch.c.name, ch.id), "number", int(ch.id), "connection", ch.c.name}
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
	ch.c.clientEvent("consumer.created", func(*session) event.Facts {
		return event.Facts{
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
			ch.c.clientEvent("consumer.deleted", func(*session) event.Facts {
				return event.Facts{"channel", channelName(ch.c.name, ch.id), "consumer_tag", tag, "queue", queue}
			})
		}
	}
}

// subscriptionEvent reports a consumer of the stream protocol, which has no channel.
func (k *streamSubscription) subscriptionEvent(key string) {
	k.c.clientEvent(key, func(*session) event.Facts {
		return event.Facts{"channel", k.c.name, "consumer_tag", k.tag(), "queue", k.request.Stream, "arguments", k.request.Properties}
	})
}

// alarmEvent reports a change of one of this node's alarms.
func (b *Broker) alarmEvent(a Alarm, on bool) {
	if v := b.eventsWanted(); v != nil {
		key, source := map[bool]string{true: "alarm.set", false: "alarm.cleared"}[on], map[Alarm]string{AlarmMemory: "memory", AlarmDisk: "disk"}[a]
		v.sendEvent(key, "", event.Facts{"source", source, "node", b.initial.NodeName})
	}
}
