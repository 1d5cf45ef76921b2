package config

import "amqpd/internal/config/parse"

// eventSettings configure the event exchange.
type eventSettings struct {
	on    bool
	vhost string
}

var eventRows = []setting{
	{
		key: "event-exchange", kind: "switch", def: "false",
		changes: immediately,
		doc:     "publish events to amq.rabbitmq.event; on if RabbitMQ's plugin list has rabbitmq_event_exchange; set it alike on all nodes",
		rabbit:  byOptionalPlugin("rabbitmq_event_exchange"),
		set:     into(func(c *Config) *bool { return &c.events.on }, parse.Bool),
	},
	{
		key: "event-exchange-vhost", kind: "name", def: "/",
		changes: immediately,
		doc:     "virtual host of amq.rabbitmq.event, created if needed; whoever may read that exchange sees the events of all virtual hosts",
		rabbit:  rabbitKeys{keys: "event_exchange.vhost"},
		set:     into(func(c *Config) *string { return &c.events.vhost }, parse.NonEmpty),
	},
}

// activeVhost returns the value of broker.Options.EventVhost.
func (s eventSettings) activeVhost() string {
	if !s.on {
		return ""
	}
	return s.vhost
}
