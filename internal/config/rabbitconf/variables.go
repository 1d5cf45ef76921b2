package rabbitconf

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/plumbing/textfile"
	"amqpd/internal/rabbitmq"
	"amqpd/internal/rabbitmq/rabbitenv"
)

// rabbitNames maps the environment variables of RabbitMQ and its container image to their keys. With
// the suffix _FILE, a variable names a file that contains the value. Later rows take precedence.
var rabbitNames = []struct{ variable, key string }{
	// Bitnami's image has its own names.
	{"RABBITMQ_USERNAME", "default_user"},
	{"RABBITMQ_PASSWORD", "default_pass"},
	{"RABBITMQ_VHOST", "default_vhost"},
	{"RABBITMQ_NODE_NAME", "nodename"},
	{"RABBITMQ_ERL_COOKIE", "distributed_cookie"},
	{seedKey, seedKey},
	{"RABBITMQ_NODE_PORT_NUMBER", "listeners.tcp.default"},
	{"RABBITMQ_MANAGEMENT_PORT_NUMBER", "management.tcp.port"},
	{"RABBITMQ_MANAGEMENT_BIND_IP", "management.tcp.ip"},
	{"RABBITMQ_DISK_FREE_RELATIVE_LIMIT", "disk_free_limit.relative"},
	{"RABBITMQ_DISK_FREE_ABSOLUTE_LIMIT", "disk_free_limit.absolute"},

	{"RABBITMQ_DEFAULT_USER", "default_user"},
	{"RABBITMQ_DEFAULT_PASS", "default_pass"},
	{"RABBITMQ_DEFAULT_VHOST", "default_vhost"},
	{"RABBITMQ_NODENAME", "nodename"},
	{"RABBITMQ_ERLANG_COOKIE", "distributed_cookie"},
	{"RABBITMQ_NODE_PORT", "listeners.tcp.default"},
	{"RABBITMQ_VM_MEMORY_HIGH_WATERMARK", "RABBITMQ_VM_MEMORY_HIGH_WATERMARK"},
	{"RABBITMQ_DIST_PORT", PortKey},
	{"RABBITMQ_LOGS", "log.file"},
	{"RABBITMQ_LOG_BASE", "log.dir"},
	{"RABBITMQ_MNESIA_BASE", "RABBITMQ_MNESIA_BASE"},
	{"RABBITMQ_MNESIA_DIR", "RABBITMQ_MNESIA_DIR"},
	{PIDFileKey, PIDFileKey},
	{KeepPIDFileKey, KeepPIDFileKey},
}

// The keys that only rabbitmq-server uses, for its PID file.
const (
	PIDFileKey     = "RABBITMQ_PID_FILE"
	KeepPIDFileKey = "RABBITMQ_KEEP_PID_FILE_ON_EXIT"
)

// PIDFile returns the path of a node's PID file, and whether the file stays after a clean stop.
func PIDFile(c rabbitmq.Conf, node string) (path string, kept bool) {
	value := func(key string) string { return ValueOf(c.Find([]string{key}), key) }
	usual := filepath.Join(cmp.Or(value("RABBITMQ_MNESIA_BASE"), "/var/lib/rabbitmq/mnesia"), node+".pid")
	return cmp.Or(value(PIDFileKey), usual), isYes(value(KeepPIDFileKey))
}

// cookieFile reads ~/.erlang.cookie if peers or a cluster port are configured and no cookie is set
// elsewhere.
func (env Environment) cookieFile(c rabbitmq.Conf) []rabbitmq.Entry {
	path := filepath.Join(env["HOME"], ".erlang.cookie")
	if env == nil || len(c.Find([]string{"distributed_cookie"})) > 0 || len(c.Find(strings.Fields(namedPeers+" "+BackendKey+" "+PortKey))) == 0 {
		return nil
	}
	text, err := textfile.Read(path)
	if cookie := strings.TrimSpace(string(text)); err == nil && cookie != "" {
		return []rabbitmq.Entry{{Key: "distributed_cookie", Value: cookie, Place: path}}
	}
	return nil
}

// withVariables returns c, overridden by RabbitMQ's environment variables.
func (env Environment) withVariables(c rabbitmq.Conf, get rabbitenv.Lookup) (rabbitmq.Conf, error) {
	set, err := rabbitVariables(get)
	if err != nil {
		return nil, err
	}
	for _, variable := range []string{"RABBITMQ_PLUGINS", "RABBITMQ_ENABLED_PLUGINS"} { // the first is Bitnami's
		if names := get(variable); names != "" {
			c = withPluginList(c, variable, names)
		}
	}
	c = bitnamiDefaults(get).With(c).With(tlsVariables(get)).With(set)
	if get(seedKey) != "" && len(c.With(env.cookieFile(c)).Find([]string{"distributed_cookie"})) == 0 {
		return nil, fmt.Errorf("%s: a node cannot join another without a cookie: give all nodes the same RABBITMQ_ERL_COOKIE", seedKey)
	}
	return c, nil
}

// bitnamiDefaults returns the defaults of Bitnami's image, if the variables or the volume show that the setup was
// written for it.
func bitnamiDefaults(get rabbitenv.Lookup) (c rabbitmq.Conf) {
	const place = "the defaults of Bitnami's image"
	if get("RABBITMQ_NODE_TYPE") != "" && get("RABBITMQ_ERL_COOKIE") != "" { // other nodes may join this one
		c = append(c, rabbitmq.Entry{Key: PortKey, Value: ClusterPort, Place: place})
	}
	sign := cmp.Or(get("RABBITMQ_PASSWORD"), get("RABBITMQ_PASSWORD_FILE"), get("BITNAMI_APP_NAME"), get("RABBITMQ_NODE_TYPE"), get(seedKey))
	// RabbitMQ's own image may share a file of variables with its clients.
	shared := sign == "guest" || cmp.Or(get("RABBITMQ_USER"), get("RABBITMQ_DEFAULT_USER"), get("RABBITMQ_DEFAULT_PASS")) != ""
	if !shared && (sign != "" || strings.HasPrefix(get("AMQPD_DATA_DIR"), "/bitnami/")) {
		c = append(c, rabbitmq.Entry{Key: "default_user", Value: "user", Place: place}, rabbitmq.Entry{Key: "default_pass", Value: "bitnami", Place: place})
	}
	return c
}

// isYes reports whether container images treat a variable's value as true.
func isYes(value string) bool {
	return slices.Contains([]string{"yes", "true", "1"}, strings.ToLower(value))
}

// tlsVariables translates RABBITMQ_SSL_CERTFILE and related variables, as used by RabbitMQ's image up
// to 3.8 and by Bitnami's. In RabbitMQ's image, clients need a certificate by default, and the
// management API uses the same files unless it has its own.
func tlsVariables(get rabbitenv.Lookup) (c rabbitmq.Conf) {
	bitnami := cmp.Or(get("BITNAMI_APP_NAME"), get("RABBITMQ_USERNAME"), get("RABBITMQ_PASSWORD")) != ""
	for _, g := range []struct{ prefix, group, listener, port, verify string }{
		{"RABBITMQ_SSL_", "ssl_options", "listeners.ssl.default", cmp.Or(get("RABBITMQ_NODE_SSL_PORT_NUMBER"), "5671"), "verify_peer"},
		{"RABBITMQ_MANAGEMENT_SSL_", "management.ssl", "management.ssl.port", cmp.Or(get("RABBITMQ_MANAGEMENT_SSL_PORT_NUMBER"), "15671"), "verify_none"},
	} {
		file := func(name string) string {
			if bitnami {
				return get(g.prefix + name)
			}
			return cmp.Or(get(g.prefix+name), get("RABBITMQ_SSL_"+name))
		}
		if file("CERTFILE") == "" {
			continue
		}
		if bitnami {
			g.verify = "verify_none"
		}
		demand := cmp.Or(get(g.prefix+"FAIL_IF_NO_PEER_CERT"), strconv.FormatBool(g.verify == "verify_peer"))
		for _, e := range [][2]string{
			{g.listener, g.port}, {g.group + ".certfile", file("CERTFILE")}, {g.group + ".keyfile", file("KEYFILE")},
			{g.group + ".cacertfile", file("CACERTFILE")}, {g.group + ".depth", get(g.prefix + "DEPTH")},
			{g.group + ".verify", cmp.Or(get(g.prefix+"VERIFY"), g.verify)}, {g.group + ".fail_if_no_peer_cert", strconv.FormatBool(isYes(demand))},
		} {
			if e[1] != "" {
				c = append(c, rabbitmq.Entry{Key: e[0], Value: e[1], Place: g.prefix + "*"})
			}
		}
	}
	return c
}

// rabbitVariables returns the entries that RabbitMQ's environment variables set.
func rabbitVariables(get rabbitenv.Lookup) ([]rabbitmq.Entry, error) {
	var c rabbitmq.Conf
	for _, n := range rabbitNames {
		value, place, err := get.OrFile(n.variable)
		if err != nil {
			return nil, err
		}
		if value != "" {
			c = c.With([]rabbitmq.Entry{{Key: n.key, Value: value, Place: place}})
		}
	}
	for _, name := range rabbitmq.Keys() {
		if strings.HasPrefix(name, "RABBITMQ_") && get(name) != "" {
			c = c.With([]rabbitmq.Entry{{Key: name, Value: get(name), Place: "the environment"}})
		}
	}
	if isYes(get("RABBITMQ_ENABLE_LDAP")) { // Bitnami's
		c = c.With([]rabbitmq.Entry{{Key: "auth_backends.1", Value: "ldap", Place: "RABBITMQ_ENABLE_LDAP"}})
	}
	if isYes(get("RABBITMQ_LOAD_DEFINITIONS")) { // Bitnami's
		file := cmp.Or(get("RABBITMQ_DEFINITIONS_FILE"), "/app/load_definition.json")
		c = c.With([]rabbitmq.Entry{{Key: "load_definitions", Value: file, Place: "RABBITMQ_LOAD_DEFINITIONS"}})
	}
	if ip := get("RABBITMQ_NODE_IP_ADDRESS"); ip != "" {
		port := cmp.Or(get("RABBITMQ_NODE_PORT"), "5672")
		c = c.With([]rabbitmq.Entry{{Key: "listeners.tcp.default", Value: net.JoinHostPort(ip, port), Place: "RABBITMQ_NODE_IP_ADDRESS"}})
	}
	for _, name := range rabbitenv.ServerArguments {
		entries, err := rabbitmq.Arguments(get(name), name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		c = c.With(entries)
	}
	return c, nil
}
