package config

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/rabbitmq"
	"amqpd/internal/rabbitmq/plugins"
)

// pluginList is the file in which rabbitmq-plugins records its changes for a node with a settings file. It decides
// only the switches that no other source sets.
type pluginList struct {
	path   string            // absolute, because commands edit it from another directory; "" without a settings file
	values map[string]string // by setting; empty if the file does not exist
}

// readPluginList reads the list that belongs to a settings file.
func readPluginList(settingsFile string) (pluginList, error) {
	path, err := filepath.Abs(plugins.ListOf(settingsFile))
	if err != nil {
		return pluginList{}, err
	}
	l := pluginList{path: path, values: map[string]string{}}
	entries, err := rabbitmq.Plugins(path)
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	if err != nil {
		return l, fmt.Errorf("cannot read %s: %w", path, parse.PlainCause(err))
	}
	for _, s := range plugins.Switches {
		l.values[s.Setting] = s.Value(rabbitmq.Enables(rabbitconf.EnabledPlugins(entries), s.Plugin))
	}
	return l, nil
}

// pinnedPlugins returns the plugins that a pluginList cannot turn off, because another source sets their switch, or
// gives their protocol an address.
func (c *Config) pinnedPlugins(l pluginList) (names []string) {
	if l.path == "" {
		return nil
	}
	for _, s := range plugins.Switches {
		protocol := strings.TrimSuffix(s.Setting, "-protocol")
		decided := slices.Contains([]string{"", byDefault, l.path}, c.sources[s.Setting])
		if !decided || c.setHere[protocol+"-listen"] || c.setHere[protocol+"-tls-listen"] {
			names = append(names, s.Plugin)
		}
	}
	return names
}
