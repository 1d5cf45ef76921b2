package main

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"amqpd/rabbitmq"
)

// pluginsKey is present if the configuration has a list of enabled plugins, even an empty one. Without
// it, all of amqpd's features are on, except the protocols other than AMQP.
const pluginsKey = "enabled_plugins"

// pluginsFileKey holds the path of that list, whether or not the file exists.
const pluginsFileKey = "enabled_plugins_file"

// pluginKeys are pluginsKey and the key of each enabled plugin.
const pluginKeys = pluginsKey + " " + rabbitmq.PluginKey + "$name"

// enabledPlugins returns the plugins that the entries of pluginKeys list.
func enabledPlugins(found []rabbitmq.Entry) (enabled []string) {
	for _, e := range found {
		if name, is := strings.CutPrefix(e.Key, rabbitmq.PluginKey); is {
			enabled = append(enabled, name)
		}
	}
	return enabled
}

// pluginEnabled reports whether the entries of pluginKeys enable a plugin.
func pluginEnabled(found []rabbitmq.Entry, plugin string) bool {
	return len(rabbitmq.Conf(found).Find([]string{pluginsKey})) == 0 || rabbitmq.Enables(enabledPlugins(found), plugin)
}

// byPlugin maps a RabbitMQ plugin's enabled state to a boolean setting.
func byPlugin(plugin string) rabbitKeys {
	return rabbitKeys{keys: pluginKeys, text: func(found []rabbitmq.Entry) (string, bool) {
		return strconv.FormatBool(pluginEnabled(found, plugin)), true
	}}
}

// byOptionalPlugin is like byPlugin for a plugin that is off unless a list enables it.
func byOptionalPlugin(plugin string) rabbitKeys {
	return rabbitKeys{keys: pluginKeys, text: func(found []rabbitmq.Entry) (string, bool) {
		return "true", rabbitmq.Enables(enabledPlugins(found), plugin)
	}}
}

// withPluginList returns c with its plugin list replaced by that of an environment variable.
func withPluginList(c rabbitmq.Conf, variable, names string) rabbitmq.Conf {
	c = slices.DeleteFunc(slices.Clone(c), func(e rabbitmq.Entry) bool { return strings.HasPrefix(e.Key, pluginsKey) })
	if names == "ALL" {
		names = "rabbitmq_stream,rabbitmq_web_mqtt,rabbitmq_web_stomp" // and without pluginsKey, all that are on by default
	} else {
		c = append(c, rabbitmq.Entry{Key: pluginsKey, Place: variable, Terms: true})
	}
	for name := range strings.FieldsFuncSeq(names, func(r rune) bool { return strings.ContainsRune(",; \t\n", r) }) {
		c = append(c, rabbitmq.Entry{Key: rabbitmq.PluginKey + name, Value: "true", Place: variable, Terms: true})
	}
	return c
}

// logUnused warns about the parts of RabbitMQ's configuration that have no effect: one line per
// plugin, and one per reason for the other keys.
func logUnused(log *slog.Logger, idle []unusedKey) {
	var keys []unusedKey
	for _, k := range idle {
		if plugin, is := strings.CutPrefix(k.key, rabbitmq.PluginKey); is {
			log.Warn("this plugin is enabled, and amqpd does not have it", "plugin", plugin, "enabled_in", k.place, "consequence", k.why)
		} else {
			keys = append(keys, k)
		}
	}
	for why, keys := range byReason(keys) {
		log.Warn("keys of RabbitMQ's configuration have no effect here; amqpd config shows where they are set", "keys", strings.Join(keys, " "), "why", why)
	}
}
