package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"amqpd/rabbitmq"
	"amqpd/textfile"
)

// rabbitFiles reads a configuration of RabbitMQ: rabbitmq.conf or the older rabbitmq.config,
// and as RabbitMQ does also conf.d and advanced.config beside it. The file that is read last
// decides. With a folder come the variables of its rabbitmq-env.conf, behind the real ones.
func rabbitFiles(path string) (rabbitmq.Conf, func(string) string, error) {
	variables := os.Getenv
	folder, main := filepath.Dir(path), []string{path}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		if variables, err = withShellFile(firstOf(os.Getenv("RABBITMQ_CONF_ENV_FILE"), filepath.Join(path, "rabbitmq-env.conf"))); err != nil {
			return nil, nil, err
		}
		folder, main = path, existing(filepath.Join(path, "rabbitmq.conf"), filepath.Join(path, "rabbitmq.config"))
		if named := variables("RABBITMQ_CONFIG_FILE"); os.Getenv("RABBITMQ_CONFIG_FILE") == "" && named != "" {
			main = append(existing(named, named+".conf", named+".config"), main...)
		}
		main = main[:min(1, len(main))]
	} else if filepath.Ext(path) == "" { // earlier releases put the end on it
		main = existing(path+".conf", path+".config")
	}
	if len(main) == 1 && filepath.Ext(main[0]) != ".conf" && filepath.Ext(main[0]) != ".config" || len(main) == 0 && folder != path {
		return nil, nil, fmt.Errorf("--config: the name of %s tells no format; end it in .yaml, .yml or .toml, or as RabbitMQ's in .conf or .config", path)
	}
	more := firstOf(variables("RABBITMQ_CONFIG_FILES"), filepath.Join(folder, "conf.d"))
	if info, err := os.Stat(more); err == nil && info.IsDir() {
		more = filepath.Join(more, "*.conf")
	}
	others, err := filepath.Glob(more)
	if err != nil {
		return nil, nil, fmt.Errorf("RABBITMQ_CONFIG_FILES: %w", err)
	}
	advanced := firstOf(variables("RABBITMQ_ADVANCED_CONFIG_FILE"), filepath.Join(folder, "advanced.config"))
	plugins := firstOf(variables("RABBITMQ_ENABLED_PLUGINS_FILE"), filepath.Join(folder, "enabled_plugins"))
	var c rabbitmq.Conf
	for _, file := range slices.Concat(main, others, existing(advanced, plugins)) {
		read := rabbitmq.Read
		if file == plugins {
			read = rabbitmq.Plugins
		}
		entries, err := read(file)
		if place := (*textfile.PlaceError)(nil); errors.As(err, &place) {
			return nil, nil, fmt.Errorf("%s: %w", file, err)
		} else if err != nil {
			return nil, nil, fmt.Errorf("--config: cannot read %s: %w", file, plainCause(err))
		}
		c = c.With(entries)
	}
	return c, variables, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// existing leaves out files that are not there.
func existing(paths ...string) []string {
	var there []string
	for _, path := range paths {
		if exists(path) {
			there = append(there, path)
		}
	}
	return there
}

// withShellFile runs a script that sets variables, as RabbitMQ does, and reads them. RABBITMQ_
// may be left out of their names. The environment's own go first.
func withShellFile(path string) (func(string) string, error) {
	path, err := filepath.Abs(path) // without a slash the shell would look for it elsewhere
	if err != nil || !exists(path) {
		return os.Getenv, err
	}
	text, err := exec.Command("sh", "-c", `set -a; . "$0" >&2; exec env -0`, path).Output()
	if err != nil {
		if failed := (*exec.ExitError)(nil); errors.As(err, &failed) {
			err = errors.New(strings.TrimSpace(string(failed.Stderr)))
		}
		return nil, fmt.Errorf("cannot read %s: %w", path, err)
	}
	set := map[string]string{}
	for line := range strings.SplitSeq(string(text), "\x00") {
		name, value, _ := strings.Cut(line, "=")
		if value != os.Getenv(name) { // USERNAME is somebody else's where the file does not set it
			set["RABBITMQ_"+strings.TrimPrefix(name, "RABBITMQ_")] = strings.TrimRight(value, "\r")
		}
	}
	return func(name string) string { return firstOf(os.Getenv(name), set[name]) }, nil
}

// rabbitNames are the environment variables of RabbitMQ and its container image, with the
// key that each stands for. With _FILE behind its name a variable names a file that has
// the value. Later ones decide.
var rabbitNames = []struct{ variable, key string }{
	// Bitnami's image has names of its own.
	{"RABBITMQ_USERNAME", "default_user"},
	{"RABBITMQ_PASSWORD", "default_pass"},
	{"RABBITMQ_VHOST", "default_vhost"},
	{"RABBITMQ_NODE_NAME", "nodename"},
	{"RABBITMQ_ERL_COOKIE", "distributed_cookie"},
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
	{"RABBITMQ_LOGS", "log.file"},
	{"RABBITMQ_LOG_BASE", "log.dir"},
	{"RABBITMQ_MNESIA_BASE", "RABBITMQ_MNESIA_BASE"},
	{"RABBITMQ_MNESIA_DIR", "RABBITMQ_MNESIA_DIR"},
}

// cookieFile gives what RabbitMQ keeps in its home for its cluster, where a node knows of others or
// has a port for them, and nothing else names a cookie.
func cookieFile(c rabbitmq.Conf) []rabbitmq.Entry {
	path := filepath.Join(os.Getenv("HOME"), ".erlang.cookie")
	if len(c.Find([]string{"distributed_cookie"})) > 0 || len(c.Find(strings.Fields(namedPeers+" "+backendKey+" "+portKey))) == 0 {
		return nil
	}
	text, err := textfile.Read(path)
	if cookie := strings.TrimSpace(string(text)); err == nil && cookie != "" {
		return []rabbitmq.Entry{{Key: "distributed_cookie", Value: cookie, Place: path}}
	}
	return nil
}

// rabbitArguments are the variables with arguments for Erlang; later ones decide.
var rabbitArguments = []string{"RABBITMQ_SERVER_ERL_ARGS", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "RABBITMQ_SERVER_START_ARGS"}

// rabbitVariables gives what RabbitMQ's variables say.
func rabbitVariables(get func(string) string) ([]rabbitmq.Entry, error) {
	var c rabbitmq.Conf
	for _, n := range rabbitNames {
		value, place := get(n.variable), n.variable
		if file := get(place + "_FILE"); value == "" && file != "" {
			place += "_FILE"
			text, err := textfile.Read(file)
			if err != nil {
				return nil, fmt.Errorf("%s: cannot read %s: %w", place, file, plainCause(err))
			}
			value = strings.TrimRight(string(text), "\r\n")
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
	if slices.Contains([]string{"yes", "true", "1"}, strings.ToLower(get("RABBITMQ_LOAD_DEFINITIONS"))) { // Bitnami's
		file := firstOf(get("RABBITMQ_DEFINITIONS_FILE"), "/app/load_definition.json")
		c = c.With([]rabbitmq.Entry{{Key: "load_definitions", Value: file, Place: "RABBITMQ_LOAD_DEFINITIONS"}})
	}
	if ip := get("RABBITMQ_NODE_IP_ADDRESS"); ip != "" {
		port := firstOf(get("RABBITMQ_NODE_PORT"), "5672")
		c = c.With([]rabbitmq.Entry{{Key: "listeners.tcp.default", Value: net.JoinHostPort(ip, port), Place: "RABBITMQ_NODE_IP_ADDRESS"}})
	}
	for _, name := range rabbitArguments {
		entries, err := rabbitmq.Arguments(get(name), name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		c = c.With(entries)
	}
	return c, nil
}
