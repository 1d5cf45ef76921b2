package plugins

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/rabbitmq"
)

// Switch is a built-in plugin that can be disabled. The others do nothing until they are used, and are always on.
type Switch struct {
	Plugin   string
	Setting  string // "" for a plugin that only depends on others
	Usual    bool   // it is on if there is no list of plugins
	protocol string // of its listeners without TLS, as the management API names it
}

// Switches lists all of them.
var Switches = []Switch{
	{"rabbitmq_management", "management", true, "http"},
	{"rabbitmq_prometheus", "prometheus", true, "http/prometheus"},
	{"rabbitmq_stream", "stream-protocol", false, "stream"},
	{"rabbitmq_stream_management", "", false, "stream"},
	{"rabbitmq_event_exchange", "event-exchange", false, ""},
	{"rabbitmq_mqtt", "mqtt-protocol", false, "mqtt"},
	{"rabbitmq_web_mqtt", "web-mqtt-protocol", false, "http/web-mqtt"},
	{"rabbitmq_stomp", "stomp-protocol", false, "stomp"},
	{"rabbitmq_web_stomp", "web-stomp-protocol", false, "http/web-stomp"},
	{"rabbitmq_web_amqp", "web-amqp-protocol", false, "http/web-amqp"},
	{"rabbitmq_message_timestamp", "message-timestamp", false, ""},
	{"rabbitmq_routing_node_stamp", "message-routed-by", false, ""},
}

// Value returns the value of the setting that turns the plugin on or off.
func (s Switch) Value(on bool) string {
	switch {
	case !strings.HasPrefix(s.Setting, "message-"):
		return strconv.FormatBool(on)
	case on:
		return "if-missing"
	}
	return "off"
}

// IsOn reports whether a valid value of a switch's setting turns it on.
func IsOn(value string) bool {
	return !slices.Contains([]string{"", "false", "off", "no", "0", "f"}, strings.ToLower(value))
}

// Enabled returns the built-in plugins that a list of enabled plugins leaves on.
func Enabled(list []string) []string {
	return builtIn(func(s Switch) bool { return rabbitmq.Enables(list, s.Plugin) })
}

// Needs reports whether RabbitMQ enables plugin for a list, directly or as a dependency.
func Needs(list []string, plugin string) bool {
	return rabbitmq.Enables(list, plugin) || slices.ContainsFunc(usersOf[plugin], func(user string) bool { return rabbitmq.Enables(list, user) })
}

// usersOf maps the plugins that only serve others to those others.
var usersOf = map[string][]string{
	"rabbitmq_management_agent": {"rabbitmq_management", "rabbitmq_prometheus"},
	"rabbitmq_web_dispatch":     {"rabbitmq_management", "rabbitmq_prometheus", "rabbitmq_management_agent"},
}

// Configured returns the built-in plugins that a list enables. Unlike Enabled, it omits those that are on regardless.
func Configured(list []string) []string {
	return slices.DeleteFunc(slices.Clone(rabbitmq.BuiltIn), func(name string) bool { return !Needs(list, name) })
}

// plain turns the protocol of a listener with TLS into that of one without.
var plain = strings.NewReplacer("https", "http", "/ssl", "")

// Running returns the built-in plugins of a node with these listeners and settings.
func Running(protocols []string, settings map[string]string) []string {
	return builtIn(func(s Switch) bool {
		if s.protocol == "" {
			return IsOn(settings[s.Setting])
		}
		return slices.ContainsFunc(protocols, func(p string) bool { return plain.Replace(p) == s.protocol })
	})
}

func builtIn(on func(Switch) bool) []string {
	return slices.DeleteFunc(slices.Clone(rabbitmq.BuiltIn), func(name string) bool {
		return slices.ContainsFunc(Switches, func(s Switch) bool { return s.Plugin == name && !on(s) })
	})
}

// Extension ends the name of the list of enabled plugins that belongs to a settings file.
const Extension = ".plugins"

// ListOf returns the path of that list.
func ListOf(settingsFile string) string {
	return strings.TrimSuffix(settingsFile, filepath.Ext(settingsFile)) + Extension
}
