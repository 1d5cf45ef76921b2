package membership

import (
	"fmt"
	"strings"
	"testing"

	"amqpd/test/internal/must"
)

// A command run on one node can act on queues and connections of another node.
func TestCommands_ReachTheWholeCluster(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 2)
	first, second := c.Nodes[0], c.Nodes[1]
	first.Ask("PUT", "/api/queues/%2F/there", `{"durable":true}`)
	publish(t, first, "there", "a")
	run := func(arguments ...string) (string, int) {
		return amqpd.Run(t, append([]string{"ctl", "--data-dir", second.Data()}, arguments...)...)
	}
	if out, code := run("-q", "list_queues", "--local", "name"); code != 0 || strings.Contains(out, "there") {
		t.Errorf("the node's own queues: %d, %s", code, out)
	}
	for _, step := range []struct {
		line, want string
		code       int
	}{
		{"-q close_all_connections --global bye", "Closed 0 connections", 0},
		{"-q -n amqpd@n1 close_all_connections --global bye", "Closed 1 connections", 0},
		{"-q list_queues name pid", "there\t<amqpd@n1.1.", 0},
		{"-q list_queues --online name", "there", 0},
		{"purge_queue there", "Purging queue 'there'", 0},
		{"-q list_queues name messages", "there\t0", 0},
		{"delete_queue there", "successfully deleted", 0},
		{"-q list_queues name", "", 0},
		{"reset", "requires the 'rabbit' app to be stopped", 64},
		{"stop_app", "Stopping rabbit application", 0},
		{"start_app", "Starting node", 0},
		{"await_startup", "", 0},
	} {
		// These commands use statistics that other nodes report periodically, so retry them.
		list := strings.Contains(step.line, "list_queues") || strings.Contains(step.line, "close_all")
		must.Await(t, func() (bool, any) {
			out, code := run(strings.Fields(step.line)...)
			if code == step.code && strings.Contains(out, step.want) {
				return true, nil
			}
			missing := fmt.Sprintf("%s: %d, %s", step.line, code, out)
			if !list {
				t.Fatal(missing)
			}
			return false, missing
		})
	}
}

// Replica and maintenance commands work from any node.
func TestCommands_ReplicasAndMaintenance(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 2)
	first, second := c.Nodes[0], c.Nodes[1]
	first.Ask("PUT", "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	publish(t, first, "q", "a")
	for _, step := range []struct {
		line, want string
		code       int
	}{
		{"rabbitmq-queues grow amqpd@n2 all", "Growing all quorum queues on amqpd@n2", 0}, // the replica may already exist
		{"rabbitmq-queues -q quorum_status q --formatter json", `{"Node Name":"amqpd@n2"`, 0},
		{"rabbitmq-queues -q shrink amqpd@n2", "/\tq\t1\tok", 0},
		{"rabbitmq-queues -q shrink amqpd@n1", "/\tq\t1\terror: the last node cannot be removed", 0},
		{"rabbitmq-queues -q delete_member q amqpd@n1", "last_node", 69},
		{"rabbitmq-queues -q peek q 1 --formatter json", `"payload (max 64 bytes)":"a"`, 0},
		{"rabbitmq-diagnostics -n amqpd@n1 check_if_node_is_quorum_critical", "queue 'q' in vhost '/' would lose quorum if node amqpd@n1 is stopped", 69},
		{"rabbitmq-diagnostics check_if_node_is_quorum_critical", "Node amqpd@n2 reported no quorum queues with minimum quorum", 0},
		{"rabbitmq-upgrade -n amqpd@n1 await_online_quorum_plus_one --timeout 1", "timed out", 75},
		{"rabbitmq-upgrade await_online_quorum_plus_one", "", 0},
		{"rabbitmq-queues -q add_member q amqpd@n2", "", 0},
		{"rabbitmq-queues -q rebalance all --formatter csv", `"amqpd@n2","`, 0},
		{"rabbitmq-upgrade -n amqpd@n1 drain", "amqpd@n1 into maintenance mode", 0},
		{"rabbitmqctl -q cluster_status", "Node: amqpd@n1, status: marked for maintenance", 0},
		{"rabbitmq-upgrade -n amqpd@n1 revive", "", 0},
		{"rabbitmqctl -q cluster_status", "Node: amqpd@n1, status: not under maintenance", 0},
		{"rabbitmq-upgrade post_upgrade", "Rebalancing", 0},
		{"rabbitmqctl -n amqpd@n1 set_disk_free_limit 51MB", "Setting disk free limit on amqpd@n1 to 51MB", 0},
		{"rabbitmqctl -n amqpd@n1 environment", `{disk_free_limit,"51MB"}`, 0},
		{"rabbitmqctl environment", `{disk_free_limit,"50MB"}`, 0},
		{"rabbitmq-diagnostics -n amqpd@n1 check_protocol_listener clustering", "is running on node amqpd@n1", 0},
		{"rabbitmq-diagnostics -n amqpd@n1 check_port_connectivity", "Successfully connected", 0},
		{"rabbitmqctl cluster_status --formatter json", `"name":"quorum_queue","provided_by":"rabbit"`, 0},
	} {
		tool, arguments, _ := strings.Cut(step.line, " ")
		if out, code := amqpd.Run(t, append([]string{tool, "--data-dir", second.Data()}, strings.Fields(arguments)...)...); code != step.code || !strings.Contains(out, step.want) {
			t.Errorf("%s: %d, %s", step.line, code, out)
		}
	}
}

// The checks of RabbitMQ 4 fail for a cluster that lacks a node, and name what is wrong.
func TestCommands_ChecksOfADegradedCluster(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 3, "--cluster-target-size", "4")
	a, b := c.Nodes[0], c.Nodes[2]
	b.Ask("PUT", "/api/queues/%2F/alone", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-quorum-initial-group-size":1}}`)
	publish(t, a, "alone", "1")
	publish(t, b, "alone", "2")
	check := func(s step) {
		t.Helper()
		must.Await(t, func() (bool, any) {
			if out, code := amqpd.Run(t, append([]string{"ctl", "--data-dir", a.Data()}, strings.Fields(s.line)...)...); code != s.code || !strings.Contains(out, s.want) {
				return false, fmt.Sprintf("%s: %d, %s", s.line, code, out)
			}
			return true, nil
		})
	}
	check(step{"message_size_stats --formatter table", "below 100B\t2\t100.00", 0})
	check(step{"has_reached_target_cluster_size", "has 3 of 4 members", 69})
	b.Stop()
	check(step{"check_for_quorum_queues_without_an_elected_leader ^al", "queue 'alone' in vhost '/'", 69})
	check(step{"check_for_quorum_queues_without_an_elected_leader other", "", 0})
	check(step{"check_for_quorum_queues_without_an_elected_leader -p none .", "does not exist", 65})
}
