package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"amqpd/disk"
	"amqpd/rabbitmq"
)

// switches lists the built-in plugins that can be disabled, each with the setting that controls it.
// The others do nothing until they are used, and are always on.
var switches = []struct {
	plugin, setting string // a plugin without a setting only depends on others
	usual           bool   // it is on if there is no list of plugins
}{
	{"rabbitmq_management", "management", true},
	{"rabbitmq_prometheus", "prometheus", true},
	{"rabbitmq_stream", "stream-protocol", false},
	{"rabbitmq_stream_management", "", false},
	{"rabbitmq_event_exchange", "event-exchange", false},
	{"rabbitmq_mqtt", "mqtt-protocol", false},
	{"rabbitmq_web_mqtt", "web-mqtt-protocol", false},
	{"rabbitmq_stomp", "stomp-protocol", false},
	{"rabbitmq_web_stomp", "web-stomp-protocol", false},
	{"rabbitmq_web_amqp", "web-amqp-protocol", false},
	{"rabbitmq_message_timestamp", "message-timestamp", false},
	{"rabbitmq_routing_node_stamp", "message-routed-by", false},
}

// switchValue returns the value that turns the setting of a plugin on or off.
func switchValue(setting string, on bool) string {
	switch {
	case !strings.HasPrefix(setting, "message-"):
		return strconv.FormatBool(on)
	case on:
		return "if-missing"
	}
	return "off"
}

// pluginsFile returns the path of the enabled_plugins file: that of the running local node, or else
// the one that a node would read. It returns "" for a node that reads none or is remote.
func (c *call) pluginsFile() string {
	if c.node == nil && c.reach() != nil {
		return cmp.Or(os.Getenv("RABBITMQ_ENABLED_PLUGINS_FILE"), "/etc/rabbitmq/enabled_plugins")
	}
	return c.node.PluginsFile
}

// listed reads the list of enabled plugins. If there is no file, it returns the equivalent list: the
// usual switches on, and certificate logins allowed.
func listed(path string) (names []string, err error) {
	entries, err := rabbitmq.Plugins(path)
	if errors.Is(err, fs.ErrNotExist) {
		for _, s := range switches {
			if s.usual {
				names = append(names, s.plugin)
			}
		}
		return append(names, "rabbitmq_auth_mechanism_ssl"), nil
	}
	if err != nil {
		return nil, fail(exitData, "cannot read %s: %v", path, err)
	}
	for _, e := range entries {
		names = append(names, strings.TrimPrefix(e.Key, rabbitmq.PluginKey))
	}
	return names, nil
}

// enabledPlugins is like listed, but asks a running node that reads no list which optional protocols
// it serves.
func (c *call) enabledPlugins(path string) ([]string, error) {
	names, err := listed(path)
	if path != "" || c.node == nil || !c.node.Running {
		return names, err
	}
	for _, s := range switches {
		var setting struct{ Value string }
		if !s.usual && s.setting != "" && c.get(c.settings(s.setting), &setting) == nil && (setting.Value == switchValue(s.setting, true) || setting.Value == "overwrite") {
			names = append(names, s.plugin)
		}
	}
	return names, err
}

// builtInOn returns the built-in plugins that are on, given the enabled list.
func builtInOn(enabled []string) []string {
	on := slices.Clone(rabbitmq.BuiltIn)
	for _, s := range switches {
		if !rabbitmq.Enables(enabled, s.plugin) {
			on = slices.DeleteFunc(on, func(name string) bool { return name == s.plugin })
		}
	}
	return on
}

// runningPlugins returns the built-in plugins that are on.
func (c *call) runningPlugins() ([]string, error) {
	enabled, err := c.enabledPlugins(c.pluginsFile())
	return builtInOn(enabled), err
}

// savePlugins replaces the list of enabled plugins, and opens or closes a running node's listeners.
// Failing to write the list is an error only if a switch has changed.
func (c *call) savePlugins(path string, before, after []string) error {
	if slices.Equal(before, after) {
		return nil
	}
	switched := !slices.Equal(builtInOn(before), builtInOn(after))
	if path == "" {
		return c.switchWithoutList(before, after)
	}
	// The file is written in place, because containers often mount it as a single file.
	if err := disk.WriteFile(path, []byte("["+strings.Join(after, ",")+"].\n"), 0o644); err != nil {
		if switched {
			return fail(exitSoftware, "cannot write the list of plugins: %v", err)
		}
		fmt.Fprintf(c.Err, "the list of plugins stays as it is: %v\n", err)
	}
	return c.applySwitches(before, after)
}

// switchWithoutList changes the plugins of a node that has no list to remember them in. It only opens
// ports: one that an operator has closed must not open again at the next start.
func (c *call) switchWithoutList(before, after []string) error {
	was, is := builtInOn(before), builtInOn(after)
	if slices.ContainsFunc(was, func(plugin string) bool { return !slices.Contains(is, plugin) }) {
		return fail(exitUnavailable, "this node reads no list of plugins here; use its settings management, prometheus, and stream-protocol and the like")
	}
	if !slices.Equal(was, is) {
		fmt.Fprintln(c.Err, "this node reads no list of plugins here, so the change lasts until its next start; use its setting stream-protocol or the like")
	}
	return c.applySwitches(before, after)
}

// applySwitches opens and closes the listeners of a running node.
func (c *call) applySwitches(before, after []string) error {
	if c.node == nil || !c.node.Running || c.flag("offline") {
		return nil
	}
	for _, s := range switches {
		if on := rabbitmq.Enables(after, s.plugin); s.setting != "" && on != rabbitmq.Enables(before, s.plugin) {
			if err := c.put(c.settings(s.setting), object{"value": switchValue(s.setting, on)}); err != nil {
				return err
			}
		}
	}
	return nil
}
