package config

import (
	"strings"

	"amqpd/internal/broker"
	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
)

// vhostRows are the settings that say what a new virtual host gets. Each is a list of rules in JSON.
var vhostRows = []setting{
	{
		key: "default-vhost-limits", kind: "JSON",
		changes: immediately,
		doc:     "limits for new virtual hosts, taken from the first rule whose pattern matches the name, in JSON: `[{\"pattern\":\"^test\",\"max-connections\":10,\"max-queues\":100}]`",
		rabbit: rabbitKeys{
			keys: "default_limits.vhosts.$id.pattern default_limits.vhosts.$id.max_connections default_limits.vhosts.$id.max_queues " +
				"default_limits.vhosts.$id.max_stored_bytes default_limits.vhosts.$id.max_publish_rate",
			text: rabbitconf.VhostLimitsOf,
		},
		set: into(func(c *Config) *[]broker.VhostLimits { return &c.vhostLimits }, parse.VhostLimits),
	},
	{
		key: "default-vhost-users", kind: "JSON", secret: true,
		changes: immediately,
		doc: "users who get permissions in each new virtual host that matches their pattern, and are created if they do not exist, in JSON: " +
			"`[{\"pattern\": \"^test\", \"name\": \"ci\", \"password\": \"s3cret\", \"tags\": [\"management\"], \"configure\": \"^ci\"}]`; " +
			"configure, write and read default to .*",
		rabbit: rabbitKeys{keys: keysBelow("default_users.$name", "vhost_pattern password tags configure write read"), text: rabbitconf.VhostUsersOf},
		set:    into(func(c *Config) *[]broker.VhostUser { return &c.vhostUsers }, parse.VhostUsers),
	},
	{
		key: "default-vhost-policies", kind: "JSON",
		changes: immediately,
		doc: "operator policies for each new virtual host that matches their pattern, in JSON: " +
			"`[{\"pattern\": \"^test\", \"name\": \"short\", \"queue-pattern\": \".*\", \"apply-to\": \"queues\", \"definition\": {\"max-length\": 1000}}]`",
		rabbit: rabbitKeys{
			keys: keysBelow("default_policies.operator.$id", "vhost_pattern queue_pattern apply_to expires message_ttl max_length max_length_bytes "+
				"max_in_memory_bytes max_in_memory_length delivery_limit classic_queues.queue_version"),
			text: rabbitconf.VhostPoliciesOf,
		},
		set: into(func(c *Config) *[]broker.VhostPolicy { return &c.vhostPolicies }, parse.VhostPolicies),
	},
}

// keysBelow joins group to each of the space-separated names.
func keysBelow(group, names string) string {
	return group + "." + strings.Join(strings.Fields(names), " "+group+".")
}
