package rabbitconf

import (
	"slices"
	"strings"

	"amqpd/internal/rabbitmq"
)

// PluginsKey is present if the configuration has a list of enabled plugins, even an empty one. Without
// it, all of amqpd's features are on, except the protocols other than AMQP.
const PluginsKey = "enabled_plugins"

// PluginsFileKey holds the path of that list, whether or not the file exists.
const PluginsFileKey = "enabled_plugins_file"

// PluginKeys are PluginsKey and the key of each enabled plugin.
const PluginKeys = PluginsKey + " " + rabbitmq.PluginKey + "$name"

// EnabledPlugins returns the plugins that the entries of PluginKeys list.
func EnabledPlugins(found []rabbitmq.Entry) (enabled []string) {
	for _, e := range found {
		if name, is := strings.CutPrefix(e.Key, rabbitmq.PluginKey); is {
			enabled = append(enabled, name)
		}
	}
	return enabled
}

// PluginEnabled reports whether the entries of PluginKeys enable a plugin.
func PluginEnabled(found []rabbitmq.Entry, plugin string) bool {
	return len(rabbitmq.Conf(found).Find([]string{PluginsKey})) == 0 || rabbitmq.Enables(EnabledPlugins(found), plugin)
}

// withPluginList returns c with its plugin list replaced by that of an environment variable.
func withPluginList(c rabbitmq.Conf, variable, names string) rabbitmq.Conf {
	c = slices.DeleteFunc(slices.Clone(c), func(e rabbitmq.Entry) bool { return strings.HasPrefix(e.Key, PluginsKey) })
	if names == "ALL" {
		names = "rabbitmq_stream,rabbitmq_web_mqtt,rabbitmq_web_stomp" // and without PluginsKey, all that are on by default
	} else {
		c = append(c, rabbitmq.Entry{Key: PluginsKey, Place: variable, Terms: true})
	}
	for name := range strings.FieldsFuncSeq(names, func(r rune) bool { return strings.ContainsRune(",; \t\n", r) }) {
		c = append(c, rabbitmq.Entry{Key: rabbitmq.PluginKey + name, Value: "true", Place: variable, Terms: true})
	}
	return c
}
