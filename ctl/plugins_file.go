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

	"amqpd/rabbitmq"
)

// switches are the built-in plugins that can be off, each with the setting that turns its
// listeners on and off. The others open no port and are always on.
var switches = []struct{ plugin, setting string }{{"rabbitmq_management", "management"}, {"rabbitmq_prometheus", "prometheus"}}

// pluginsFile is the path of the list of enabled plugins: that of the node that runs here, or
// else the one that a node would read. It is "" for a node that reads none, or runs elsewhere.
func (c *call) pluginsFile() string {
	if c.node == nil && c.reach() != nil {
		return cmp.Or(os.Getenv("RABBITMQ_ENABLED_PLUGINS_FILE"), "/etc/rabbitmq/enabled_plugins")
	}
	return c.node.PluginsFile
}

// listed reads the list of enabled plugins. Without one it gives the list that means the same:
// all switches on, and logins by certificate possible.
func listed(path string) (names []string, err error) {
	entries, err := rabbitmq.Plugins(path)
	if errors.Is(err, fs.ErrNotExist) {
		for _, s := range switches {
			names = append(names, s.plugin)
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

// builtInOn gives the built-in plugins that are on with a list of enabled ones.
func builtInOn(enabled []string) []string {
	on := slices.Clone(rabbitmq.BuiltIn)
	for _, s := range switches {
		if !rabbitmq.Enables(enabled, s.plugin) {
			on = slices.DeleteFunc(on, func(name string) bool { return name == s.plugin })
		}
	}
	return on
}

// runningPlugins are the built-in plugins that are on.
func (c *call) runningPlugins() ([]string, error) {
	enabled, err := listed(c.pluginsFile())
	return builtInOn(enabled), err
}

// savePlugins replaces the list of enabled plugins, and opens or closes the listeners of a node
// that runs. A list that cannot be written is an error only where that loses a switch.
func (c *call) savePlugins(path string, before, after []string) error {
	if slices.Equal(before, after) {
		return nil
	}
	switched := !slices.Equal(builtInOn(before), builtInOn(after))
	if path == "" {
		if switched {
			return fail(exitUnavailable, "this node reads no list of plugins here; use its settings management and prometheus")
		}
		return nil
	}
	// The file is written in place, because containers often have it mounted alone.
	if err := os.WriteFile(path, []byte("["+strings.Join(after, ",")+"].\n"), 0o644); err != nil {
		if switched {
			return fail(exitSoftware, "cannot write the list of plugins: %v", err)
		}
		fmt.Fprintf(c.Err, "the list of plugins stays as it is: %v\n", err)
	}
	if c.node == nil || !c.node.Running || c.flag("offline") {
		return nil
	}
	for _, s := range switches {
		if on := rabbitmq.Enables(after, s.plugin); on != rabbitmq.Enables(before, s.plugin) {
			if err := c.put(c.settings(s.setting), object{"value": strconv.FormatBool(on)}); err != nil {
				return err
			}
		}
	}
	return nil
}
