package main

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"amqpd/rabbitmq"
)

// pluginsKey is in a configuration that says which plugins are enabled, even if none is.
// Without it all of amqpd is on.
const pluginsKey = "enabled_plugins"

// pluginsFileKey has the path at which the node looks for that list, whether or not it is there.
const pluginsFileKey = "enabled_plugins_file"

// pluginKeys are pluginsKey and the key of each enabled plugin.
const pluginKeys = pluginsKey + " " + rabbitmq.PluginKey + "$name"

// pluginEnabled tells whether the entries of pluginKeys leave a plugin on.
func pluginEnabled(found []rabbitmq.Entry, plugin string) bool {
	var enabled []string
	for _, e := range found {
		if name, is := strings.CutPrefix(e.Key, rabbitmq.PluginKey); is {
			enabled = append(enabled, name)
		}
	}
	return len(rabbitmq.Conf(found).Find([]string{pluginsKey})) == 0 || rabbitmq.Enables(enabled, plugin)
}

// byPlugin fills a switch that is on where RabbitMQ has a plugin enabled.
func byPlugin(plugin string) rabbitKeys {
	return rabbitKeys{keys: pluginKeys, text: func(found []rabbitmq.Entry) (string, bool) {
		return strconv.FormatBool(pluginEnabled(found, plugin)), true
	}}
}

// withPluginList gives c with the plugins that a variable lists in the place of its own.
func withPluginList(c rabbitmq.Conf, variable, names string) rabbitmq.Conf {
	c = slices.DeleteFunc(slices.Clone(c), func(e rabbitmq.Entry) bool { return strings.HasPrefix(e.Key, pluginsKey) })
	if names == "ALL" {
		return c
	}
	c = append(c, rabbitmq.Entry{Key: pluginsKey, Place: variable, Terms: true})
	for name := range strings.FieldsFuncSeq(names, func(r rune) bool { return strings.ContainsRune(",; \t\n", r) }) {
		c = append(c, rabbitmq.Entry{Key: rabbitmq.PluginKey + name, Value: "true", Place: variable, Terms: true})
	}
	return c
}

// logIdle warns of what in RabbitMQ's configuration has no effect: of each plugin, and of the
// other keys by reason.
func logIdle(log *slog.Logger, idle []idleKey) {
	var keys []idleKey
	for _, k := range idle {
		if plugin, is := strings.CutPrefix(k.key, rabbitmq.PluginKey); is {
			log.Warn("this plugin is enabled, and amqpd does not have it", "plugin", plugin, "enabled_in", k.place, "consequence", k.why)
		} else {
			keys = append(keys, k)
		}
	}
	for why, keys := range byReason(keys) {
		log.Warn("keys of RabbitMQ's configuration have no effect here; amqpd config tells where they stand", "keys", strings.Join(keys, " "), "why", why)
	}
}
