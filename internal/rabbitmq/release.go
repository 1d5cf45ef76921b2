package rabbitmq

import (
	"slices"
	"strings"

	"amqpd/internal/rabbitmq/generation"
)

// Version is the RabbitMQ release that amqpd announces by default. It is the last one with mirrored
// queues and without a default delivery limit.
const Version = "3.13.7"

// VersionOf returns the release that amqpd announces in the generation with a number.
func VersionOf(number int) string { return generation.Of(number).Version }

// BuiltIn lists the RabbitMQ plugins whose features amqpd has built in, in alphabetical order.
var BuiltIn = []string{
	"rabbitmq_amqp1_0", "rabbitmq_auth_backend_cache", "rabbitmq_auth_backend_http", "rabbitmq_auth_backend_ldap", "rabbitmq_auth_backend_oauth2",
	"rabbitmq_auth_mechanism_ssl", "rabbitmq_consistent_hash_exchange", "rabbitmq_delayed_message_exchange", "rabbitmq_event_exchange",
	"rabbitmq_federation", "rabbitmq_federation_management", "rabbitmq_jms_topic_exchange", "rabbitmq_management", "rabbitmq_management_agent",
	"rabbitmq_message_timestamp", "rabbitmq_mqtt", "rabbitmq_prometheus", "rabbitmq_random_exchange", "rabbitmq_recent_history_exchange",
	"rabbitmq_routing_node_stamp", "rabbitmq_sharding", "rabbitmq_shovel",
	"rabbitmq_shovel_management", "rabbitmq_stomp", "rabbitmq_stream", "rabbitmq_stream_management", "rabbitmq_web_amqp", "rabbitmq_web_dispatch",
	"rabbitmq_web_mqtt", "rabbitmq_web_stomp",
}

// Enables reports whether RabbitMQ runs plugin when its enabled_plugins file lists enabled, directly
// or as a dependency.
func Enables(enabled []string, plugin string) bool {
	return slices.ContainsFunc(enabled, func(name string) bool {
		needsManagement := strings.HasSuffix(name, "_management") ||
			slices.Contains([]string{"rabbitmq_top", "rabbitmq_tracing", "rabbitmq_management_visualiser"}, name)
		needsPrometheus := strings.HasSuffix(name, "_prometheus")
		return name == plugin || plugin == "rabbitmq_management" && needsManagement || plugin == "rabbitmq_prometheus" && needsPrometheus ||
			slices.Contains(dependencies[name], plugin)
	})
}

// dependencies lists the plugins that other plugins need.
var dependencies = map[string][]string{
	"rabbitmq_federation_management": {"rabbitmq_federation"},
	"rabbitmq_shovel_management":     {"rabbitmq_shovel"},
	"rabbitmq_stream_management":     {"rabbitmq_stream"},
	"rabbitmq_web_mqtt":              {"rabbitmq_mqtt"},
	"rabbitmq_web_mqtt_examples":     {"rabbitmq_web_mqtt", "rabbitmq_mqtt"},
	"rabbitmq_web_stomp":             {"rabbitmq_stomp"},
	"rabbitmq_web_stomp_examples":    {"rabbitmq_web_stomp", "rabbitmq_stomp"},
}
