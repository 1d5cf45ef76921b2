package plugins

import (
	"cmp"
	"slices"

	"amqpd/internal/rabbitmq"
)

// Unsupported maps the RabbitMQ plugins that amqpd lacks to the consequence.
var Unsupported = map[string]string{
	"rabbitmq_management_visualiser": "the console has pages for exchanges and queues",
	"rabbitmq_peer_discovery_aws":    "use --cluster-join with a DNS name that resolves to all nodes",
	"rabbitmq_peer_discovery_common": "use --cluster-join with a DNS name that resolves to all nodes",
	"rabbitmq_peer_discovery_consul": "use --cluster-join with a DNS name that resolves to all nodes",
	"rabbitmq_peer_discovery_etcd":   "use --cluster-join with a DNS name that resolves to all nodes",
	"rabbitmq_peer_discovery_k8s":    "pods find each other by the name of their headless service",
	"rabbitmq_top":                   "the console shows memory use",
	"rabbitmq_tracing":               "rabbitmqctl trace_on sends copies to amq.rabbitmq.trace",
	"rabbitmq_trust_store":           "use tls-ca to name the trusted CAs",
	"rabbitmq_web_mqtt_examples":     "its example pages are not served, but MQTT over WebSocket is",
	"rabbitmq_web_stomp_examples":    "its example pages are not served, but STOMP over WebSocket is",
}

// Lacks reports whether amqpd lacks a plugin and, if so, describes the consequence.
func Lacks(plugin string) (means string, lacks bool) {
	if slices.Contains(rabbitmq.BuiltIn, plugin) {
		return "", false
	}
	return cmp.Or(Unsupported[plugin], "amqpd loads no plugins"), true
}
