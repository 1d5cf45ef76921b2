package ctl

import (
	"fmt"
	"hash/fnv"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// object is a JSON object from the management API.
type object map[string]any

// listing describes a list command.
type listing struct {
	kind     string                        // the path in the management API
	fetch    func(*call) ([]object, error) // replaces kind if no single response has the list
	scoped   bool                          // the list is per virtual host, although the banner does not name it
	pretty   bool                          // the default formatter is pretty_table
	timed    bool                          // prints its timeout first
	banner   string                        // contains %s if the list is per virtual host
	defaults []string
	columns  map[string]column
	absent   []absentColumns
	keep     func(*call, object) bool // nil keeps all
}

// column describes how to get one column's value.
type column struct {
	source string // the key in the management API; nested keys are dotted
	value  func(c *call, o object, v any) any
}

// same returns columns that have the same names in the management API.
func same(names ...string) map[string]column {
	columns := map[string]column{}
	for _, name := range names {
		columns[name] = column{source: name}
	}
	return columns
}

// with merges two sets of columns.
func with(columns map[string]column, more map[string]column) map[string]column {
	for name, col := range more {
		columns[name] = col
	}
	return columns
}

// arguments converts a column to an AMQP table.
func arguments(_ *call, _ object, v any) any {
	t, _ := v.(map[string]any)
	return table(t)
}

// nothing is an empty column, for data that only Erlang processes have.
func nothing(*call, object, any) any { return nil }

// pid makes up the Erlang process ID that RabbitMQ has for a queue, connection or channel. It starts
// with the node name, which scripts parse, and is derived from the object's name, so that the object
// can be found again.
func pid(_ *call, o object, v any) any {
	node := o.at("node")
	if node == nil {
		node = o.at("channel_details.node")
	}
	return pidOf(node, v)
}

func pidOf(node, name any) process {
	h := fnv.New32a()
	_, _ = fmt.Fprint(h, name)
	return process(fmt.Sprintf("<%v.%d.%d.0>", node, 1, h.Sum32()))
}

// pids returns the process IDs of a queue's replicas on other nodes.
func pids(_ *call, o object, v any) any {
	nodes, isReplicated := v.([]any)
	if !isReplicated {
		return v
	}
	list := make([]any, len(nodes))
	for i, node := range nodes {
		list[i] = pidOf(node, o["name"])
	}
	return list
}

var queueList = listing{
	kind: "queues", timed: true, banner: "Listing queues for vhost %s ...", defaults: []string{"name", "messages"},
	columns: with(same("auto_delete", "consumer_capacity", "consumer_utilisation", "consumers", "durable",
		"exclusive_consumer_tag", "head_message_timestamp", "memory", "message_bytes", "message_bytes_persistent", "message_bytes_ram",
		"message_bytes_ready", "message_bytes_unacknowledged", "messages", "messages_delayed", "messages_prepared", "messages_persistent", "messages_ram", "messages_ready",
		"messages_ready_ram", "messages_unacknowledged", "messages_unacknowledged_ram", "name", "policy", "state", "type", "leader",
		"members", "online", "operator_policy", "oldest_message_age_seconds", "oldest_unacked_age_seconds"), map[string]column{
		"arguments":                   {"arguments", arguments},
		"discarded":                   {"discarded", arguments},
		"discarded_dead_lettered":     {"discarded_dead_lettered", arguments},
		"effective_policy_definition": {"effective_policy_definition", policyKeys},
		"exclusive":                   {"exclusive", exclusive},
		"disk_reads":                  {"backing_queue_status", nothing},
		"disk_writes":                 {"backing_queue_status", nothing},
		"exclusive_consumer_pid":      {"exclusive_consumer_tag", nothing},
		"owner_pid":                   {"owner_pid_details.name", owner},
		"pid":                         {"name", pid},
		"slave_pids":                  {"slave_nodes", pids},
		"synchronised_slave_pids":     {"synchronised_slave_nodes", pids},
	}),
	keep: func(c *call, o object) bool {
		switch online, offline := c.flag("online"), c.flag("offline"); {
		case c.flag("local"):
			return o["node"] == c.node.Node
		case online != offline:
			return offline == (o["state"] == "down" || o["state"] == "leaderless")
		}
		return true
	},
}

// policyKeys formats a policy's definition as a list of pairs, unless the output is for programs.
func policyKeys(c *call, _ object, v any) any {
	if c.structured() {
		return v
	}
	definition, _ := v.(map[string]any)
	pairs := []any{}
	for _, key := range slices.Sorted(maps.Keys(definition)) {
		pairs = append(pairs, fmt.Sprintf("{<<%q>>, %s}", key, text(definition[key])))
	}
	return pairs
}

// exclusive is empty for quorum queues and streams, which cannot be exclusive.
func exclusive(_ *call, o object, v any) any {
	if o["type"] == "quorum" || o["type"] == "stream" {
		return nil
	}
	return v
}

// owner returns the process ID of the connection that owns an exclusive queue.
func owner(c *call, o object, v any) any {
	if v == nil {
		return nil
	}
	return pid(c, o, v)
}

var exchangeList = listing{
	kind: "exchanges", banner: "Listing exchanges for vhost %s ...", defaults: []string{"name", "type"},
	columns: with(same("auto_delete", "durable", "internal", "name", "policy"), map[string]column{
		"arguments": {"arguments", arguments}, "type": {"type", asAtom},
	}),
}

var bindingList = listing{
	kind: "bindings", banner: "Listing bindings for vhost %s...",
	defaults: []string{"source_name", "source_kind", "destination_name", "destination_kind", "routing_key", "arguments"},
	columns: map[string]column{
		"source_name": {source: "source"}, "destination_name": {source: "destination"}, "destination_kind": {"destination_type", asAtom},
		"routing_key": {source: "routing_key"}, "arguments": {"arguments", arguments},
		"source_kind": {"source", func(*call, object, any) any { return atom("exchange") }},
	},
}

var consumerList = listing{
	kind: "consumers", banner: "Listing consumers in vhost %s ...",
	defaults: []string{"queue_name", "channel_pid", "consumer_tag", "ack_required", "prefetch_count", "active", "arguments"},
	columns: with(same("ack_required", "active", "activity_status", "consumer_tag", "prefetch_count",
		"consume_rate", "messages_unacknowledged", "oldest_unacked_age_seconds", "user_provided_name"), map[string]column{
		"queue_name": {source: "queue.name"}, "channel_pid": {"channel_details.name", pid}, "arguments": {"arguments", arguments},
	}),
}

var connectionList = listing{
	kind: "connections", banner: "Listing connections ...", defaults: []string{"user", "peer_host", "peer_port", "state"},
	columns: with(same("auth_mechanism", "channel_max", "channels", "connected_at", "container_id", "frame_max", "host", "name", "peer_cert_issuer",
		"peer_cert_subject", "peer_cert_validity", "peer_host", "peer_port", "port", "recv_cnt", "recv_oct", "send_cnt",
		"send_oct", "send_pend", "ssl", "ssl_cipher", "ssl_hash", "ssl_key_exchange", "ssl_protocol", "state", "timeout", "user", "vhost"),
		map[string]column{
			"client_properties": {"client_properties", arguments},
			"pid":               {"name", pid},
			"protocol":          {"protocol", protocol},
		}),
}

// protocol formats "AMQP 0-9-1" as RabbitMQ's tools do: {0,9,1}.
func protocol(_ *call, _ object, v any) any {
	release, isAMQP := strings.CutPrefix(fmt.Sprint(v), "AMQP ")
	if !isAMQP {
		return v
	}
	return "{" + strings.ReplaceAll(release, "-", ",") + "}"
}

var channelList = listing{
	kind: "channels", banner: "Listing channels ...", defaults: []string{"pid", "user", "consumer_count", "messages_unacknowledged"},
	columns: with(same("acks_uncommitted", "confirm", "consumer_count", "global_prefetch_count", "messages_unacknowledged", "messages_uncommitted",
		"messages_unconfirmed", "name", "number", "prefetch_count", "transactional", "user", "vhost"),
		map[string]column{"pid": {"name", pid}, "connection": {"connection_details.name", pid}}),
}

var vhostList = listing{
	kind: "vhosts", banner: "Listing vhosts ...", defaults: []string{"name"},
	columns: with(same("name", "tracing", "description", "tags", "default_queue_type", "protected_from_deletion"), map[string]column{
		"cluster_state": {"cluster_state", clusterState},
		"metadata":      {"metadata", erlangMap},
	}),
}

// erlangMap formats an object as RabbitMQ's tools print a map, unless the output is for programs.
func erlangMap(c *call, _ object, v any) any {
	if c.structured() {
		return v
	}
	fields, _ := v.(map[string]any)
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		pairs = append(pairs, key+" => "+text(fields[key]))
	}
	return "#{" + strings.Join(pairs, ", ") + "}"
}

// clusterState lists the nodes on which a virtual host is running.
func clusterState(_ *call, _ object, v any) any {
	states, _ := v.(map[string]any)
	list := []any{}
	for _, node := range slices.Sorted(maps.Keys(states)) {
		list = append(list, tuple{atom(node), atom(fmt.Sprint(states[node]))})
	}
	return list
}

var featureFlags = listing{
	kind: "feature-flags", banner: "Listing feature flags ...", defaults: []string{"name", "state"},
	columns: same("name", "state", "stability", "provided_by", "desc", "doc_url"),
}

func listQueues(c *call) error      { return queueList.print(c) }
func listExchanges(c *call) error   { return exchangeList.print(c) }
func listBindings(c *call) error    { return bindingList.print(c) }
func listConsumers(c *call) error   { return consumerList.print(c) }
func listConnections(c *call) error { return connectionList.print(c) }
func listChannels(c *call) error    { return channelList.print(c) }
func listVhosts(c *call) error      { return vhostList.print(c) }

// print prints the requested columns, or the default ones.
func (l *listing) print(c *call) error {
	var wanted, unknown []string
	for _, arg := range c.args {
		for name := range strings.SplitSeq(arg, ",") {
			wanted = append(wanted, name)
			if _, known := l.columns[name]; !known {
				unknown = append(unknown, name)
			}
		}
	}
	err := l.checkAbsentColumns(unknown)
	if err != nil {
		return err
	}
	if unknown != nil {
		help := fmt.Sprintf("%s help %s lists the columns.", c.tool, c.command.name())
		c.suggestion = "There is no column " + unknown[0] + suggesting(unknown[0], slices.Sorted(maps.Keys(l.columns)), help)
		return c.misused("Info key(s) " + strings.Join(unknown, ",") + " are not supported")
	}
	if c.flag("verbose") {
		wanted = slices.Sorted(maps.Keys(l.columns))
	}
	if wanted == nil {
		wanted = l.defaults
	}
	if l.timed {
		c.banner("Timeout: %.1f seconds ...", c.timeout(time.Minute).Seconds())
	}
	scoped := strings.Contains(l.banner, "%s")
	if scoped {
		c.banner(l.banner, c.vhost)
	} else {
		c.banner("%s", l.banner)
	}
	objects, err := l.objects(c, wanted, scoped || l.scoped)
	if err != nil {
		return err
	}
	r := rows{columns: wanted}
	for _, o := range objects {
		if l.keep != nil && !l.keep(c, o) {
			continue
		}
		row := make([]any, len(wanted))
		for i, name := range wanted {
			col := l.columns[name]
			row[i] = o.at(col.source)
			if col.value != nil {
				row[i] = col.value(c, o, row[i])
			}
		}
		r.list = append(r.list, row)
	}
	if l.pretty {
		return c.printAs("pretty_table", r)
	}
	return c.print(r)
}

// objects fetches the fields that the columns need. An unknown virtual host gives an empty list.
func (l *listing) objects(c *call, wanted []string, scoped bool) (list []object, err error) {
	if l.fetch != nil {
		return l.fetch(c)
	}
	parts := strings.Split(l.kind, "/")
	if scoped {
		parts = append(parts, c.vhost)
	}
	sources := []string{"name", "state", "type", "node", "channel_details.node"}
	for _, name := range wanted {
		if source := l.columns[name].source; !slices.Contains(sources, source) {
			sources = append(sources, source)
		}
	}
	err = c.get(path(parts...)+"?columns="+url.QueryEscape(strings.Join(sources, ",")), &list)
	if hasStatus(err, http.StatusNotFound) {
		return nil, nil
	}
	return list, err
}

// at returns the value at a dotted key.
func (o object) at(key string) any {
	first, rest, deeper := strings.Cut(key, ".")
	if inner, ok := o[first].(map[string]any); deeper && ok {
		return object(inner).at(rest)
	}
	return o[key]
}
