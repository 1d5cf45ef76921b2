package ctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"amqpd/internal/api"
)

// streamCommands are those of rabbitmq-streams, but for grow and shrink, which rabbitmq-queues has too.
var streamCommands = []command{
	{in: streamPlugin, use: "activate_stream_consumer --stream <stream> --reference <reference> [--vhost <vhost>]", run: activateStreamConsumer, doc: "Fail unless a group exists; a group activates a member by itself"},
	{in: streams, use: "add_replica [--vhost <vhost>] <queue> <node>", minArgs: 2, maxArgs: 2, run: addStreamReplica, doc: "Add a replica of a stream on a node"},
	{in: streamPlugin, use: "add_super_stream <name> [--vhost <vhost>] [--partitions <partitions>] [--binding-keys <binding-keys>] [--max-length-bytes <size>] [--max-age <ISO 8601 duration>] [--stream-max-segment-size-bytes <size>] [--leader-locator <locator>] [--initial-cluster-size <replicas>]", more: "[--routing-keys <binding-keys>]", minArgs: 1, maxArgs: 1, run: addSuperStream, doc: "Create a super stream, by default with 3 partitions"},
	{in: streams | diagnostics | queues, use: "coordinator_status", run: coordinatorStatus, doc: "Show the Raft members that place the streams, as this node sees them"},
	{in: streams, use: "delete_replica [--vhost <vhost>] <queue> <node>", minArgs: 2, maxArgs: 2, run: deleteStreamReplica, doc: "Remove the replica of a stream from a node"},
	{in: streamPlugin, use: "delete_stream_names [--vhost <vhost>] [--producers] [--prefix <prefix>] [--expired] [--all] <stream> [<name>]", minArgs: 1, maxArgs: 2, run: deleteStreamNames, doc: "Delete a stream's stored offsets, or its producers' sequences: one, those with a prefix, those that retention has passed, or all"},
	{in: streamPlugin, use: "delete_super_stream <name> [--vhost <vhost>]", minArgs: 1, maxArgs: 1, run: deleteSuperStream, doc: "Delete a super stream and its partitions"},
	{in: streamPlugin, use: "list_stream_connections [<column> ...]", more: "[--verbose|-V]", maxArgs: anyNumber, run: streamConnectionList.print, lists: &streamConnectionList, doc: "List the connections of the stream protocol"},
	{in: streamPlugin, use: "list_stream_consumer_groups [--vhost <vhost>] [<column> ...]", more: "[--verbose|-V]", maxArgs: anyNumber, run: streamGroupList.print, lists: &streamGroupList, doc: "List the groups that have members, of either protocol"},
	{in: streamPlugin, use: "list_stream_consumers [--vhost <vhost>] [<column> ...]", more: "[--verbose|-V]", maxArgs: anyNumber, run: streamConsumerList.print, lists: &streamConsumerList, doc: "List the subscriptions of the stream protocol"},
	{in: streamPlugin, use: "list_stream_group_consumers --stream <stream> --reference <reference> [--vhost <vhost>] [<column> ...]", more: "[--verbose|-V]", maxArgs: anyNumber, run: listGroupMembers, lists: &groupMemberList, doc: "List the members of a group"},
	{in: streamPlugin, use: "list_stream_names [--vhost <vhost>] [--no-table-headers] <stream>", minArgs: 1, maxArgs: 1, run: listStreamNames, doc: "List a stream's stored offsets and named producers, and whether retention has passed them"},
	{in: streamPlugin, use: "list_stream_publishers [--vhost <vhost>] [<column> ...]", more: "[--verbose|-V]", maxArgs: anyNumber, run: streamPublisherList.print, lists: &streamPublisherList, doc: "List the publishers of the stream protocol"},
	{in: streamPlugin, use: "list_stream_tracking <stream> [--all | --offset | --writer] [--vhost <vhost>]", minArgs: 1, maxArgs: 1, run: listStreamTracking, doc: "List a stream's stored offsets and the sequences of its named producers"},
	{in: streamPlugin, use: "reset_offset --stream <stream> --reference <reference> [--vhost <vhost>]", run: resetOffset, doc: "Make a group without members start again at the first message"},
	{in: streams, use: "restart_stream [--vhost <vhost>] [--preferred-leader-node <node>] <stream>", minArgs: 1, maxArgs: 1, run: restartStream, doc: "Move a stream's leader to the preferred node, and print the leader; a stream has no process to restart"},
	{in: streams | diagnostics | queues, use: "stream_status [--vhost <vhost>] [--tracking] <queue>", minArgs: 1, maxArgs: 1, run: streamStatus, doc: "Show a stream's replicas, or with --tracking its offsets and sequences"},
}

var streamConnectionList = listing{
	kind: "stream/connections", pretty: true, banner: "Listing stream connections ...", defaults: []string{"node", "conn_name"},
	columns: with(same("auth_mechanism", "connected_at", "frame_max", "host", "node", "peer_cert_issuer", "peer_cert_subject", "peer_cert_validity",
		"peer_host", "peer_port", "port", "ssl", "ssl_cipher", "ssl_hash", "ssl_key_exchange", "ssl_protocol", "subscriptions", "user", "vhost"),
		map[string]column{
			"client_properties": {"client_properties", arguments}, "conn_name": {source: "name"}, "connection_state": {source: "state"},
			"heartbeat": {source: "timeout"}, "pid": {"name", pid},
		}),
}

// clientColumns returns the columns that publishers and subscriptions share, and the given ones.
func clientColumns(names ...string) map[string]column {
	return with(same(names...), map[string]column{
		"stream": {source: "queue.name"}, "node": {source: "connection_details.node"},
		"connection_pid": {"connection_details", func(_ *call, o object, _ any) any {
			return pidOf(o.at("connection_details.node"), o.at("connection_details.name"))
		}},
	})
}

var streamPublisherList = listing{
	kind: "stream/publishers", pretty: true, scoped: true, banner: "Listing stream publishers ...",
	defaults: []string{"publisher_id", "stream", "reference", "messages_published", "messages_confirmed", "messages_errored"},
	columns: with(clientColumns("publisher_id", "reference"), map[string]column{
		"messages_published": {source: "published"}, "messages_confirmed": {source: "confirmed"}, "messages_errored": {source: "errored"},
	}),
}

var streamConsumerList = listing{
	kind: "stream/consumers", pretty: true, scoped: true, banner: "Listing stream consumers ...",
	defaults: []string{"subscription_id", "stream", "messages_consumed", "offset", "offset_lag", "credits", "active", "activity_status", "properties"},
	columns: with(clientColumns("subscription_id", "offset", "offset_lag", "credits", "active", "activity_status"), map[string]column{
		"messages_consumed": {source: "consumed"}, "properties": {"properties", binaryMap},
	}),
}

// binaryMap formats an object of strings as Erlang prints a map of binaries, unless the output is for
// programs.
func binaryMap(c *call, _ object, v any) any {
	if c.structured() {
		return v
	}
	fields, _ := v.(map[string]any)
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		pairs = append(pairs, fmt.Sprintf("<<%q>> => <<%q>>", key, text(fields[key])))
	}
	return "#{" + strings.Join(pairs, ",") + "}"
}

var streamGroupList = listing{
	pretty: true, banner: "Listing stream consumer groups ...", fetch: streamGroups,
	defaults: []string{"stream", "reference", "partition_index", "consumers"},
	columns:  with(same("stream", "partition_index"), map[string]column{"reference": {source: "name"}, "consumers": {source: "members"}}),
}

// groupOf returns the group that a consumer is a member of, or "".
func groupOf(consumer object) string {
	name := consumer.at("arguments.x-stream-group")
	if consumer.at("arguments.single-active-consumer") == "true" {
		name = consumer.at("arguments.name")
	}
	return text(name)
}

// members returns the consumers of the virtual host that are members of a group.
func (c *call) members() (list []object, err error) {
	if err := c.get(path("consumers", c.vhost), &list); err != nil && !hasStatus(err, http.StatusNotFound) {
		return nil, err
	}
	return slices.DeleteFunc(list, func(k object) bool { return groupOf(k) == "" }), nil
}

func streamGroups(c *call) (groups []object, err error) {
	members, err := c.members()
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for _, k := range members {
		names[text(k.at("queue.name"))] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		t, err := c.tracking(name)
		if err != nil && !errors.Is(err, errNoStream) {
			return nil, err
		}
		for _, g := range t.Groups {
			if g["stream"] = name; text(g["members"]) != "0" {
				groups = append(groups, g)
			}
		}
	}
	return groups, nil
}

var groupMemberList = listing{
	pretty: true, banner: "Listing group consumers ...", fetch: groupMembers, defaults: []string{"subscription_id", "connection_name", "state"},
	columns: map[string]column{
		"subscription_id": {"consumer_tag", func(_ *call, o object, tag any) any {
			if id, is := strings.CutPrefix(text(tag), "stream.subid-"); is && text(o.at("channel_details.name")) == "" {
				return json.Number(id)
			}
			return tag // of a 0-9-1 consumer
		}},
		"connection_name": {source: "channel_details.connection_name"},
		"state": {"active", func(_ *call, _ object, active any) any {
			if active == true {
				return "active (connected)"
			}
			return "waiting (connected)"
		}},
	},
}

// groupMembers returns the members of the group that the flags name.
func groupMembers(c *call) ([]object, error) {
	members, err := c.members()
	members = slices.DeleteFunc(members, func(k object) bool {
		return k.at("queue.name") != c.text("stream") || groupOf(k) != c.text("reference")
	})
	if err == nil && len(members) == 0 {
		err = errors.New("The group does not exist") //nolint:staticcheck // RabbitMQ's text
	}
	return members, err
}

// needsGroup fails unless the flags name a group.
func (c *call) needsGroup() error {
	if c.text("stream") == "" || c.text("reference") == "" {
		return c.misused("not enough arguments.")
	}
	return nil
}

func listGroupMembers(c *call) error {
	if err := c.needsGroup(); err != nil {
		return err
	}
	return groupMemberList.print(c)
}

func activateStreamConsumer(c *call) error {
	if err := c.needsGroup(); err != nil {
		return err
	}
	c.banner("Activating a consumer in the group ...")
	if _, err := groupMembers(c); err != nil {
		return err
	}
	c.banner("OK")
	return nil
}

// tracking is what a stream remembers of its clients.
type tracking struct {
	Writers, Offsets object
	Groups           []object
}

var errNoStream = fail(exitUnavailable, "The stream does not exist.")

func (c *call) tracking(stream string) (t tracking, err error) {
	if err = c.get(path("stream", c.vhost, stream, "tracking"), &t); hasStatus(err, http.StatusNotFound) || notAStream(err) {
		err = errNoStream
	}
	return t, err
}

func notAStream(err error) bool {
	return hasStatus(err, http.StatusBadRequest) && strings.HasSuffix(err.Error(), api.NotStream)
}

// addTracked adds a row for each name.
func (r *rows) addTracked(kind string, values object) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		r.list = append(r.list, []any{kind, name, values[name]})
	}
}

func listStreamTracking(c *call) error {
	offsets, writers := c.flag("offset"), c.flag("writer")
	if offsets && writers || c.flag("all") && (offsets || writers) {
		return c.misused("Specify only one of --all, --offset, --writer.")
	}
	c.banner("Listing tracking information for stream %s ...", c.args[0])
	t, err := c.tracking(c.args[0])
	if err != nil {
		return err
	}
	r := rows{columns: []string{"type", "name", "tracking_value"}}
	if !offsets {
		r.addTracked("writer", t.Writers)
	}
	if !writers {
		r.addTracked("offset", t.Offsets)
	}
	return c.printAs("pretty_table", r)
}

func resetOffset(c *call) error {
	if err := c.needsGroup(); err != nil {
		return err
	}
	c.banner("Resetting stored offset ...")
	stream, name := c.text("stream"), c.text("reference")
	t, err := c.tracking(stream)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(t.Groups, func(g object) bool { return g["name"] == name && g["offset"] != nil }) {
		return fail(exitUnavailable, "There is no stored offset for this reference, no need to reset")
	}
	if err := c.put(path("stream", c.vhost, stream, "offsets", name), object{"offset": "first"}); err != nil {
		return err
	}
	c.banner("Done")
	return nil
}

// streamLeader returns the leader of the stream that the first argument names. other is the error for
// a queue of another type, with %s for the type.
func (c *call) streamLeader(other string) (string, error) {
	var q struct{ Type, Leader string }
	switch err := c.get(path("queues", c.vhost, c.args[0])+"?columns=type,leader", &q); {
	case hasStatus(err, http.StatusNotFound):
		return "", &failure{exitData, "Object (queue, stream, exchange, etc) was not found"}
	case err == nil && q.Type != "stream":
		return "", fail(exitUnavailable, other, q.Type)
	default:
		return q.Leader, err
	}
}

func streamStatus(c *call) error {
	c.banner("Status of stream %s on node %s ...", c.args[0], c.node.Node)
	if _, err := c.streamLeader("Cannot get stream status of a %s queue"); err != nil {
		return err
	}
	if c.flag("tracking") {
		t, err := c.tracking(c.args[0])
		r := rows{columns: []string{"type", "reference", "value"}}
		r.addTracked("offset", t.Offsets)
		r.addTracked("sequence", t.Writers)
		if err != nil {
			return err
		}
		return c.printAs("pretty_table", r)
	}
	var replicas []object
	if err := c.get(path("stream", c.vhost, c.args[0], "status"), &replicas); err != nil {
		return err
	}
	r := rows{columns: []string{"role", "node", "epoch", "offset", "committed_offset", "first_offset", "readers", "segments"}}
	for _, one := range replicas {
		row := make([]any, len(r.columns))
		for i, name := range r.columns {
			row[i] = one[name]
		}
		r.list = append(r.list, row)
	}
	return c.printAs("pretty_table", r)
}

func addStreamReplica(c *call) error {
	c.banner("Adding a replica for stream %s on node %s...", c.args[0], c.args[1])
	if _, err := c.streamLeader("Cannot add replicas to %s queues"); err != nil {
		return err
	}
	return c.changeReplica(true, c.vhost, c.args[0], c.args[1])
}

func deleteStreamReplica(c *call) error {
	c.banner("Removing a replica of queue %s on node %s...", c.args[0], c.args[1])
	if _, err := c.streamLeader("Cannot delete replicas from %s queues"); err != nil {
		return err
	}
	err := c.changeReplica(false, c.vhost, c.args[0], c.args[1])
	if hasStatus(err, http.StatusServiceUnavailable) && err.Error() == "last_node" {
		return fail(exitUnavailable, "Cannot delete the last member of a stream")
	}
	return err
}

func restartStream(c *call) error {
	c.banner("Restarting stream %s...", c.args[0])
	leader, err := c.streamLeader("Cannot restart a %s queue")
	preferred := cmp.Or(c.text("preferred-leader-node"), leader)
	if err == nil && preferred != leader {
		err = c.post(path("queues", c.vhost, c.args[0], "actions"), object{"action": "lead", "node": preferred})
	}
	if err != nil {
		return err
	}
	return c.say("%s", preferred)
}

// coordinatorStatus shows the cluster's one Raft group. Only this node's log positions are known.
func coordinatorStatus(c *call) error {
	c.banner("Status of stream coordinator ...")
	var cluster object
	if err := c.get("/api/cluster", &cluster); err != nil {
		return err
	}
	r := rows{columns: []string{
		"Node Name", "Raft State", "Membership", "Last Log Index", "Last Written", "Last Applied", "Commit Index", "Snapshot Index", "Term", "Machine Version",
	}}
	nodes, _ := cluster["nodes"].([]any)
	for _, one := range nodes {
		n, _ := one.(map[string]any)
		state, membership := "follower", "voter"
		if n["running"] != true {
			state = "noproc"
		} else if n["leader"] == true || cluster["clustered"] != true {
			state = "leader"
		}
		if n["voter"] != true && cluster["clustered"] == true {
			membership = "non_voter"
		}
		row := append([]any{n["name"], state, membership}, make([]any, len(r.columns)-3)...)
		if n["self"] == true {
			copy(row[3:], []any{cluster["last_index"], cluster["last_index"], cluster["applied_index"], cluster["committed_index"], cluster["snapshot_index"], cluster["term"], 0})
		}
		r.list = append(r.list, row)
	}
	return c.printAs("pretty_table", r)
}
