package ctl

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"amqpd/internal/api/controlsocket"
	"amqpd/internal/plumbing/memory"
)

// settings returns the API path of the target node's settings, or of one of them.
func (c *call) settings(name ...string) string {
	return path(append([]string{"settings"}, name...)...) + "?node=" + url.QueryEscape(c.node.Node)
}

// setting changes a setting until the node's next start. banner is a format for the node and the
// value.
func (c *call) setting(name, value, banner string) error {
	err := c.put(c.settings(name), object{"value": value})
	if hasStatus(err, http.StatusBadRequest) {
		return c.badArgument(".")
	}
	if err == nil {
		c.banner(banner, c.node.Node, value)
	}
	return err
}

// settingValues lists the node's settings, whether or not its broker is running.
func (c *call) settingValues() (list []struct{ Name, Value string }, err error) {
	from := controlsocket.SettingsPath
	if c.node.Running {
		from = c.settings() + "&columns=name,value"
	}
	err = c.get(from, &list)
	return list, err
}

// environment implements rabbitmqctl environment.
func environment(c *call) error {
	c.banner("Application environment of node %s ...", c.node.Node)
	list, err := c.settingValues()
	if err != nil {
		return err
	}
	if c.structured() {
		settings := object{}
		for _, s := range list {
			settings[s.Name] = s.Value
		}
		return c.object(object{"amqpd": settings})
	}
	lines := make([]string, len(list))
	for i, s := range list {
		lines[i] = fmt.Sprintf(`{%s,"%s"}`, strings.ReplaceAll(s.Name, "-", "_"), s.Value)
	}
	return c.say("[{amqpd,\n     [%s]}]", strings.Join(lines, ",\n      "))
}

// setDiskFreeLimit implements rabbitmqctl set_disk_free_limit.
func setDiskFreeLimit(c *call) error {
	if len(c.args) == 1 {
		return c.setting("disk-free-limit", c.args[0], "Setting disk free limit on %s to %s bytes ...")
	}
	share, err := strconv.ParseFloat(c.args[1], 64)
	if err != nil || share < 0 || c.args[0] != "mem_relative" {
		return c.badArgument(".")
	}
	c.banner("Setting disk free limit on %s to %s times the total RAM ...", c.node.Node, c.args[1])
	return c.put(c.settings("disk-free-limit"), object{"value": strconv.FormatUint(uint64(share*float64(memory.Total())), 10)})
}

// setMemoryLimit implements rabbitmqctl set_vm_memory_high_watermark.
func setMemoryLimit(c *call) error {
	switch {
	case len(c.args) == 1:
		return c.setting("memory-limit", c.args[0], "Setting memory threshold on %s to %s ...")
	case c.args[0] == "absolute":
		return c.setting("memory-limit", c.args[1], "Setting memory threshold on %s to %s bytes ...")
	}
	return c.badArgument(".")
}

// levels maps RabbitMQ's log levels to amqpd's nearest ones.
var levels = map[string]string{
	"debug": "debug", "info": "info", "notice": "info", "warning": "warn", "error": "error", "critical": "error", "alert": "error", "emergency": "error", "none": "error",
}

// setLogLevel implements rabbitmqctl set_log_level.
func setLogLevel(c *call) error {
	level, known := levels[c.args[0]]
	if !known {
		return fail(exitUnavailable, "level %s is not supported. Try one of debug, info, warning, error, critical, none", c.args[0])
	}
	c.banner(`Setting log level to "%s" ...`, c.args[0])
	return c.put(c.settings("log-level"), object{"value": level})
}
