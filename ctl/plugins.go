package ctl

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"amqpd/rabbitmq"
)

// elsewhere are plugins that come with RabbitMQ and have no part in amqpd, with what that means.
var elsewhere = map[string]string{
	"rabbitmq_amqp1_0":               "clients of AMQP 1.0 cannot connect",
	"rabbitmq_auth_backend_cache":    "users are kept in the node",
	"rabbitmq_auth_backend_http":     "users are kept in the node",
	"rabbitmq_auth_backend_ldap":     "users are kept in the node",
	"rabbitmq_auth_backend_oauth2":   "users are kept in the node",
	"rabbitmq_event_exchange":        "GET /api/events and the audit log tell of events",
	"rabbitmq_federation":            "nothing is fetched from other brokers",
	"rabbitmq_federation_management": "nothing is fetched from other brokers",
	"rabbitmq_jms_topic_exchange":    "there are no exchanges of its type",
	"rabbitmq_management_visualiser": "the console has pages for exchanges and queues",
	"rabbitmq_mqtt":                  "clients of MQTT cannot connect",
	"rabbitmq_peer_discovery_aws":    "--cluster-join takes a name with many addresses",
	"rabbitmq_peer_discovery_common": "--cluster-join takes a name with many addresses",
	"rabbitmq_peer_discovery_consul": "--cluster-join takes a name with many addresses",
	"rabbitmq_peer_discovery_etcd":   "--cluster-join takes a name with many addresses",
	"rabbitmq_peer_discovery_k8s":    "pods find each other by the name of their headless service",
	"rabbitmq_shovel":                "shovels are kept and move nothing",
	"rabbitmq_shovel_management":     "shovels are kept and move nothing",
	"rabbitmq_stomp":                 "clients of STOMP cannot connect",
	"rabbitmq_stream":                "there are no streams",
	"rabbitmq_stream_management":     "there are no streams",
	"rabbitmq_top":                   "the console shows where memory is",
	"rabbitmq_tracing":               "rabbitmqctl trace_on sends copies to amq.rabbitmq.trace",
	"rabbitmq_trust_store":           "tls-ca names the authorities",
	"rabbitmq_web_mqtt":              "clients of MQTT cannot connect",
	"rabbitmq_web_mqtt_examples":     "clients of MQTT cannot connect",
	"rabbitmq_web_stomp":             "clients of STOMP cannot connect",
	"rabbitmq_web_stomp_examples":    "clients of STOMP cannot connect",
}

// Lacks tells what it means that amqpd does not have a plugin, false where it has it.
func Lacks(plugin string) (means string, lacks bool) {
	if slices.Contains(rabbitmq.BuiltIn, plugin) {
		return "", false
	}
	return cmp.Or(elsewhere[plugin], "amqpd takes no plugins"), true
}

// named is the name of the node that is here, or would be.
func (c *call) named() string {
	if c.node == nil && c.reach() != nil {
		return cmp.Or(c.wanted, "amqpd")
	}
	return c.node.Node
}

// listPlugins is rabbitmq-plugins list.
func listPlugins(c *call) error {
	pattern := ".*"
	if len(c.args) > 0 {
		pattern = c.args[0]
	}
	matches, err := regexp.Compile(pattern)
	if err != nil {
		return fail(exitData, "%s", err)
	}
	c.banner(`Listing plugins with pattern "%s" ...`, pattern)
	on, err := c.runningPlugins()
	if err != nil {
		return err
	}
	found := slices.Clone(on)
	if !c.flag("enabled") && !c.flag("implicitly-enabled") {
		found = slices.AppendSeq(slices.Clone(rabbitmq.BuiltIn), maps.Keys(elsewhere))
	}
	found = slices.DeleteFunc(found, func(name string) bool { return !matches.MatchString(name) })
	slices.Sort(found)
	if c.structured() {
		list := []object{}
		for _, name := range found {
			p := object{"enabled": "not_enabled", "name": name, "running": false, "version": rabbitmq.Version}
			if slices.Contains(on, name) {
				p["enabled"], p["running"], p["running_version"] = "enabled", true, rabbitmq.Version
			}
			list = append(list, p)
		}
		return c.object(object{"format": "normal", "plugins": list, "status": "running"})
	}
	if c.flag("minimal") {
		return c.say("%s", strings.Join(found, "\n"))
	}
	c.banner(" Configured: E = explicitly enabled; e = implicitly enabled\n | Status: * = running on %s\n |/", c.named())
	width := 0
	for _, name := range found {
		width = max(width, len(name))
	}
	for _, name := range found {
		state := "  "
		if slices.Contains(on, name) {
			state = "E*"
		}
		fmt.Fprintf(c.Out, "[%s] %-*s %s\n", state, width, name, rabbitmq.Version)
	}
	return nil
}

// checkPlugins refuses names that no plugin has, and says what it means that others have no part here.
func (c *call) checkPlugins() error {
	var strange []string
	for _, name := range c.args {
		why, known := elsewhere[name]
		switch {
		case known:
			fmt.Fprintf(c.Err, "%s is not part of amqpd: %s\n", name, why)
		case !slices.Contains(rabbitmq.BuiltIn, name):
			strange = append(strange, ":"+name)
		}
	}
	if strange != nil {
		return fail(exitSoftware, "{:plugins_not_found, [%s]}\namqpd loads no plugins from files; rabbitmq-plugins list shows those that are built in", strings.Join(strange, ", "))
	}
	return nil
}

// enablePlugins is rabbitmq-plugins enable.
func enablePlugins(c *call) error {
	return c.configure("Enabling", func(enabled []string) []string {
		if c.flag("all") {
			return slices.Concat(enabled, rabbitmq.BuiltIn)
		}
		return slices.Concat(enabled, c.args)
	})
}

// setPlugins is rabbitmq-plugins set.
func setPlugins(c *call) error {
	return c.configure("Enabling", func([]string) []string { return slices.Clone(c.args) })
}

// disablePlugins is rabbitmq-plugins disable. Plugins that need a disabled one go with it.
func disablePlugins(c *call) error {
	return c.configure("Disabling", func(enabled []string) []string {
		return slices.DeleteFunc(slices.Clone(enabled), func(name string) bool {
			return c.flag("all") || slices.ContainsFunc(c.args, func(gone string) bool { return rabbitmq.Enables([]string{name}, gone) })
		})
	})
}

// configure changes the list of enabled plugins.
func (c *call) configure(doing string, change func(enabled []string) []string) error {
	if len(c.args) == 0 && !c.flag("all") {
		return c.misused("not enough arguments.")
	}
	name, path := c.named(), c.pluginsFile()
	c.banner("%s plugins on node %s:\n%s", doing, name, strings.Join(c.args, "\n"))
	if err := c.checkPlugins(); err != nil {
		return err
	}
	before, err := listed(path)
	if err != nil {
		return err
	}
	slices.Sort(before)
	after := slices.Compact(slices.Sorted(slices.Values(change(before))))
	if err := c.savePlugins(path, before, after); err != nil {
		return err
	}
	outcome := "Plugin configuration unchanged."
	if !slices.Equal(builtInOn(before), builtInOn(after)) {
		outcome = "Plugin configuration changed."
	}
	return c.say("The following plugins have been configured:\n  %s\nApplying plugin configuration to %s...\n%s",
		strings.Join(builtInOn(after), "\n  "), name, outcome)
}

// isEnabled is rabbitmq-plugins is_enabled.
func isEnabled(c *call) error {
	name := c.named()
	words := [2]string{"plugin " + c.args[0] + " is", "Plugin " + c.args[0] + " is"}
	if len(c.args) > 1 {
		list := strings.Join(c.args, ", ")
		words = [2]string{"plugins " + list + " are", "Plugins " + list + " are"}
	}
	c.banner("Asking node %s if %s enabled...", name, words[0])
	on, err := c.runningPlugins()
	if err != nil {
		return err
	}
	for _, plugin := range c.args {
		if !slices.Contains(on, plugin) {
			return fail(exitUnavailable, "Plugin %s is not enabled on node %s. Enabled plugins and dependencies: %s", plugin, name, strings.Join(on, ", "))
		}
	}
	return c.say("%s enabled on node %s", words[1], name)
}
