package mgmt

import (
	"slices"

	"amqpd/mgmt/internal/shape"
)

// featureFlag is a RabbitMQ feature flag whose behaviour amqpd implements. Flags cannot be disabled.
type featureFlag struct{ name, doc, by string }

// featureFlags lists the flags of RabbitMQ 3.10, sorted by name. Tools check some of them before they
// use the feature.
var featureFlags = []featureFlag{
	{"classic_mirrored_queue_version", "Support setting version for classic mirrored queues", "rabbit"},
	{"drop_unroutable_metric", "Count unroutable publishes to be dropped in stats", "rabbitmq_management_agent"},
	{"empty_basic_get_metric", "Count AMQP `basic.get` on empty queues in stats", "rabbitmq_management_agent"},
	{"implicit_default_bindings", "Default bindings are now implicit, instead of being stored in the database", "rabbit"},
	{"maintenance_mode_status", "Maintenance mode status", "rabbit"},
	{"quorum_queue", "Support queues of type `quorum`", "rabbit"},
	{"user_limits", "Configure connection and channel limits for a user", "rabbit"},
	{"virtual_host_metadata", "Virtual host metadata (description, tags, etc)", "rabbit"},
}

var featureFlagShape = shape.Of[featureFlag]{
	{"name", func(f featureFlag) value { return str(f.name) }},
	{"desc", func(f featureFlag) value { return str(f.doc) }},
	{"doc_url", func(featureFlag) value { return str("") }},
	{"state", func(featureFlag) value { return str("enabled") }},
	{"stability", func(featureFlag) value { return str("stable") }},
	{"provided_by", func(f featureFlag) value { return str(f.by) }},
}

// listFeatureFlags handles GET /api/feature-flags.
func listFeatureFlags(c *call) error { return items(c, featureFlagShape, slices.Clone(featureFlags)) }

// enableFeatureFlag handles PUT /api/feature-flags/{name}/enable. All flags are already enabled.
func enableFeatureFlag(c *call) error {
	if !slices.ContainsFunc(featureFlags, func(f featureFlag) bool { return f.name == c.path("name") }) {
		return badRequest("unsupported")
	}
	return c.noContent()
}

// extensions handles GET /api/extensions, which lists the scripts of RabbitMQ's console. RabbitMQ
// always includes dispatcher.js.
func extensions(c *call) error {
	return c.allColumns(shape.Array{of(obj(m("javascript", str("dispatcher.js"))))})
}
