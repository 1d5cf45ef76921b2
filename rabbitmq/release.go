package rabbitmq

import (
	"slices"
	"strings"
)

// Version is the release of RabbitMQ that amqpd stands for, which clients and tools are told.
const Version = "3.10.8"

// BuiltIn are the plugins of RabbitMQ whose work amqpd does by itself, in alphabetical order.
var BuiltIn = []string{
	"rabbitmq_auth_mechanism_ssl", "rabbitmq_consistent_hash_exchange", "rabbitmq_delayed_message_exchange", "rabbitmq_management",
	"rabbitmq_management_agent", "rabbitmq_prometheus", "rabbitmq_random_exchange", "rabbitmq_recent_history_exchange", "rabbitmq_sharding",
	"rabbitmq_web_dispatch",
}

// Enables tells whether RabbitMQ runs a plugin when those of enabled are listed in its file
// enabled_plugins: it is one of them, or one of them needs it.
func Enables(enabled []string, plugin string) bool {
	return slices.ContainsFunc(enabled, func(name string) bool {
		needsManagement := strings.HasSuffix(name, "_management") ||
			slices.Contains([]string{"rabbitmq_top", "rabbitmq_tracing", "rabbitmq_management_visualiser"}, name)
		needsPrometheus := strings.HasSuffix(name, "_prometheus")
		return name == plugin || plugin == "rabbitmq_management" && needsManagement || plugin == "rabbitmq_prometheus" && needsPrometheus
	})
}
