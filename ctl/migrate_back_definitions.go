package ctl

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"amqpd/cluster/meta"
	"amqpd/internal/generation"
	"amqpd/internal/importplan"
)

// This file reduces amqpd's definitions to what a RabbitMQ can take, and says what that leaves out.

// ownArguments are the queue arguments that RabbitMQ stores without acting on them.
var ownArguments = []string{
	"x-cache-size", "x-cache-ttl", "x-deduplication-header", "x-delayed-delivery", "x-delayed-retry-multiplier", "x-group-by",
	"x-ha-min-in-sync", "x-jms-groups", "x-message-deduplication", "x-prepare-check-exchange", "x-prepare-check-routing-key",
	"x-prepare-timeout", "x-prepared-messages",
}

// argumentsOf43 are the arguments that only the quorum queues of RabbitMQ 4.3 act on.
var argumentsOf43 = []string{"x-consumer-disconnected-timeout", "x-delayed-retry-max", "x-delayed-retry-min", "x-delayed-retry-type"}

// pluginOf has the plugin that RabbitMQ needs for each component of parameters.
var pluginOf = map[string]string{
	"shovel": "rabbitmq_shovel", "federation-upstream": "rabbitmq_federation", "federation-upstream-set": "rabbitmq_federation",
}

// abilities is what a RabbitMQ says about itself.
type abilities struct {
	Version       string                  `json:"rabbitmq_version"`
	Amqpd         string                  `json:"amqpd_version"` // "" for a RabbitMQ
	ExchangeTypes []struct{ Name string } `json:"exchange_types"`
	Listeners     []endpoint

	generation int
	plugins    map[string]bool
}

func readAbilities(ctx context.Context, n *node) (*abilities, error) {
	a := &abilities{plugins: map[string]bool{}}
	err := n.do(ctx, http.MethodGet, "/api/overview", nil, a)
	if err != nil {
		return nil, err
	}
	a.generation = generation.OfVersion(a.Version).Number
	var nodes []struct {
		Applications []struct{ Name string }
		Enabled      []string `json:"enabled_plugins"`
	}
	// The name keeps the row of a node that is down from being empty, which RabbitMQ writes as a list.
	err = n.do(ctx, http.MethodGet, "/api/nodes?columns=name,applications,enabled_plugins", nil, &nodes)
	for _, node := range nodes {
		for _, application := range node.Applications {
			a.plugins[application.Name] = true
		}
		for _, name := range node.Enabled {
			a.plugins[name] = true
		}
	}
	return a, err
}

func (a *abilities) listensFor(protocol string) bool {
	return slices.ContainsFunc(a.Listeners, func(e endpoint) bool { return strings.Contains(e.Protocol, protocol) })
}

// cannotTake names something that does not go back as it is. It is a warning, so that --quiet does not hide it.
func (m *migration) cannotTake(format string, args ...any) {
	fmt.Fprintf(m.Err, "Warning: "+format+"\n", args...)
}

// reduceDefinitions changes the source's definitions into those to plan for a RabbitMQ.
func (m *migration) reduceDefinitions(ctx context.Context, definitions object) error {
	there, err := readAbilities(ctx, m.target)
	if err != nil {
		return err
	}
	m.targetLags = there.Amqpd == ""
	here, err := readAbilities(ctx, m.source)
	if err != nil {
		return err
	}
	var present object
	err = m.target.do(ctx, http.MethodGet, "/api/definitions", nil, &present)
	if err != nil {
		return err
	}
	for _, protocol := range []string{"mqtt", "stomp", "stream"} {
		if here.listensFor(protocol) && !there.listensFor(protocol) {
			m.cannotTake("the target has no listener for the clients of %s; enable its plugin rabbitmq_%[1]s", protocol)
		}
	}
	editSection(definitions, "global_parameters", func(item map[string]any) bool {
		name := text(item["name"])
		return name != meta.ClusterName && name != meta.ClusterTags && !strings.HasPrefix(name, "internal_")
	})
	editSection(definitions, "parameters", func(item map[string]any) bool {
		plugin := pluginOf[text(item["component"])]
		lacking := plugin != "" && !there.plugins[plugin]
		if lacking {
			m.cannotTake("%s '%s' in vhost '%s' is left out, because the target lacks the plugin %s", item["component"], item["name"], item["vhost"], plugin)
		}
		return !lacking
	})
	nestMetadata(definitions)
	m.reduceUsers(definitions, present)
	m.reduceExchanges(definitions, there)
	m.reduceArguments(definitions, there.generation)
	return m.reducePolicies(ctx, definitions, present, there.generation)
}

// nestMetadata repeats the settings of each virtual host in its metadata, where RabbitMQ looks for the default queue type.
func nestMetadata(definitions object) {
	for _, vhost := range sectionItems(definitions, "vhosts") {
		metadata := map[string]any{}
		exported, _ := vhost["metadata"].(map[string]any)
		maps.Copy(metadata, exported)
		for _, key := range []string{"description", "tags", "default_queue_type"} {
			if vhost[key] != nil {
				metadata[key] = vhost[key]
			}
		}
		vhost["metadata"] = metadata
	}
}

// reduceUsers keeps the target's passwords where it could not check the source's, and leaves the users of the URLs alone.
func (m *migration) reduceUsers(definitions, present object) {
	own := m.urlUsers()
	users := map[string]map[string]any{}
	for _, user := range sectionItems(present, "users") {
		users[text(user["name"])] = user
	}
	editSection(definitions, "users", func(user map[string]any) bool {
		name := text(user["name"])
		existing := users[name]
		switch {
		case slices.Contains(own, name):
			m.banner("  keep    user '%s' and its permissions, because this command logs in as it", name)
			return false
		case !onlyAmqpdChecks(user):
		case text(existing["password_hash"]) != "":
			user["password_hash"], user["hashing_algorithm"] = existing["password_hash"], existing["hashing_algorithm"]
			m.cannotTake("user '%s' keeps the password that it has on the target, because RabbitMQ cannot check its PBKDF2 hash", name)
		default:
			user["password_hash"] = ""
			m.cannotTake("user '%s' has no password on the target, because RabbitMQ cannot check its PBKDF2 hash; "+
				"set one there with rabbitmqctl change_password", name)
		}
		return true
	})
	for _, section := range []string{"permissions", "topic_permissions"} {
		editSection(definitions, section, func(item map[string]any) bool {
			name := text(item["user"])
			if !slices.Contains(own, name) {
				return true
			}
			has := func(other map[string]any) bool { return other["user"] == name && other["vhost"] == item["vhost"] }
			return users[name] != nil && !slices.ContainsFunc(sectionItems(present, section), has)
		})
	}
}

// reduceExchanges leaves out the exchanges of types that the target lacks, with their bindings.
func (m *migration) reduceExchanges(definitions object, there *abilities) {
	known := map[any]bool{}
	for _, kind := range there.ExchangeTypes {
		known[kind.Name] = true
	}
	left := map[queueKey]bool{}
	editSection(definitions, "exchanges", func(item map[string]any) bool {
		arguments, _ := item["arguments"].(map[string]any)
		kind := item["type"]
		if known[kind] && kind == "x-delayed-message" {
			kind = arguments["x-delayed-type"]
		}
		if !known[kind] {
			left[itemKey(item, "name")] = true
			m.cannotTake("exchange '%s' in vhost '%s' is left out with its bindings, because the target lacks the type %s; "+
				"enable its plugin there, if it has one", item["name"], item["vhost"], kind)
		}
		return known[kind]
	})
	editSection(definitions, "bindings", func(item map[string]any) bool {
		return !left[itemKey(item, "source")] && (item["destination_type"] != "exchange" || !left[itemKey(item, "destination")])
	})
}

// reduceArguments removes the queue arguments that the target would refuse or misread. Those that it only ignores stay,
// because clients declare their queues with them.
func (m *migration) reduceArguments(definitions object, targetGeneration int) {
	type finding struct{ vhost, text string }
	queues := map[finding][]string{}
	for _, item := range sectionItems(definitions, "queues") {
		arguments, _ := item["arguments"].(map[string]any)
		note := func(text string) {
			f := finding{fmt.Sprint(item["vhost"]), text}
			queues[f] = append(queues[f], fmt.Sprint(item["name"]))
		}
		retries := arguments["x-queue-type"] == "quorum" && generation.RetryByPolicy.In(targetGeneration)
		for key := range arguments {
			switch {
			case isRefused(key, arguments, targetGeneration):
				delete(arguments, key)
				note("the argument " + key + " is left out, because RabbitMQ cannot take it; clients must not declare it there")
			case slices.Contains(ownArguments, key), slices.Contains(argumentsOf43, key) && !retries:
				note("RabbitMQ ignores the argument " + key)
			}
		}
	}
	var lines []string
	for f, names := range queues {
		lines = append(lines, importplan.List("queue", f.vhost, names, namedDifferences)+": "+f.text)
	}
	slices.Sort(lines)
	for _, line := range lines {
		m.cannotTake("%s", line)
	}
}

// isRefused reports whether a queue cannot have one of its arguments on RabbitMQ.
func isRefused(key string, arguments map[string]any, targetGeneration int) bool {
	classic, old := arguments["x-queue-type"] == "classic", targetGeneration == generation.V3
	switch key {
	case "x-delivery-limit": // RabbitMQ 3 stores a negative limit, which every requeued message then exceeds
		return classic || old && strings.HasPrefix(text(arguments[key]), "-")
	case "x-queue-leader-locator":
		return classic && old
	case "x-queue-master-locator":
		return old && arguments[key] == "balanced"
	}
	return strings.HasPrefix(key, "x-amqpd-")
}
