package config

import (
	"math"

	"amqpd/internal/broker"
	"amqpd/internal/config/parse"
	"amqpd/internal/rabbitmq"
)

// clientRows are the settings that change what publishes, declares and consumers do.
var clientRows = []setting{
	interceptorRow("message-timestamp", "set_header_timestamp", "rabbitmq_message_timestamp", func(i *broker.Interceptors) *broker.Intercept { return &i.Timestamp },
		"its time of arrival, in the timestamp property and the header timestamp_in_ms"),
	interceptorRow("message-routed-by", "set_header_routing_node", "rabbitmq_routing_node_stamp", func(i *broker.Interceptors) *broker.Intercept { return &i.RoutingNode },
		"the name of the publisher's node, in the header x-routed-by"),
	{
		key: "relaxed-quorum-redeclare", kind: "switch", def: "false",
		changes: immediately,
		doc:     "let clients declare an existing quorum queue as the classic queue that it replaced; only dead-lettering, expiry, TTL, length limits and single active consumer are compared",
		rabbit:  rabbitKeys{keys: "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration"},
		set:     into(func(c *Config) *bool { return &c.relaxedRedeclare }, parse.Bool),
	},
	{
		key: "quorum-queue-replicas", kind: "number", def: "3",
		changes: immediately,
		doc:     "replicas of a quorum queue that is declared in a cluster without x-quorum-initial-group-size; existing queues keep theirs",
		rabbit:  rabbitKeys{keys: "quorum_queue.initial_cluster_size"},
		set:     into(func(c *Config) *uint16 { return &c.quorumReplicas }, parse.Number[uint16](1, math.MaxUint16)),
	},
	{
		key: "classic-queue-replicas", kind: "number", def: "1",
		changes: atStart,
		doc:     "replicas of each durable classic queue in a cluster, unless its policy has a ha-mode; a higher number also applies to existing queues, and a lower one only to new queues",
		set:     into(func(c *Config) *uint16 { return &c.classicReplicas }, parse.Number[uint16](1, math.MaxUint16)),
	},
	{
		key: "default-prefetch", kind: "number", def: "0",
		changes: immediately,
		doc:     "prefetch limit of each consumer on a new AMQP 0-9-1 or STOMP channel, until the client sets one; 0 for none",
		rabbit:  rabbitKeys{keys: "default_consumer_prefetch.count"},
		set:     into(func(c *Config) *uint16 { return &c.prefetch }, parse.Number[uint16](0, math.MaxUint16)),
	},
	{
		key: "default-global-prefetch", kind: "number", def: "0",
		changes: immediately,
		doc:     "the same for the whole channel",
		rabbit:  rabbitKeys{keys: "default_consumer_prefetch.global"},
		set:     into(func(c *Config) *uint16 { return &c.globalPrefetch }, parse.Number[uint16](0, math.MaxUint16)),
	},
	{
		key: "local-random-exchanges", kind: "switch", def: "true",
		changes: immediately,
		doc:     "let clients declare exchanges of type x-local-random; existing ones keep working",
		rabbit:  rabbitKeys{keys: "exchange_types.local_random.enabled"},
		set:     into(func(c *Config) *bool { return &c.localRandom }, parse.Bool),
	},
}

// interceptModes are the values of an interceptor's setting.
var interceptModes = []parse.Choice[broker.Intercept]{
	parse.Means("off", broker.InterceptOff), parse.Means("if-missing", broker.InterceptIfMissing), parse.Means("overwrite", broker.InterceptOverwrite),
}

// interceptorRow returns the setting for one field of broker.Interceptors. In RabbitMQ the presence of
// the key enables the interceptor, and its value says whether to overwrite. Before 3.12 it was a plugin.
func interceptorRow(key, rabbit, plugin string, field func(*broker.Interceptors) *broker.Intercept, what string) setting {
	mode := func(found []rabbitmq.Entry) (string, bool) {
		switch e := found[0]; {
		case e.Key == rabbitmq.PluginKey+plugin || e.Value == "false":
			return "if-missing", true
		case e.Value == "true":
			return "overwrite", true
		}
		return found[0].Value, true
	}
	return setting{
		key: key, kind: "word", def: "off",
		changes: immediately,
		doc:     "give each published message " + what + ": off, if-missing or overwrite",
		rabbit:  rabbitKeys{keys: "message_interceptors.incoming." + rabbit + ".overwrite " + rabbitmq.PluginKey + plugin, text: mode},
		set:     into(func(c *Config) *broker.Intercept { return field(&c.interceptors) }, parse.OneOf(interceptModes)),
	}
}
