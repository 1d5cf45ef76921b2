package ctl

import "strings"

// tools is a set of the tools that offer a command.
type tools uint8

const (
	control      tools = 1 << iota // rabbitmqctl
	diagnostics                    // rabbitmq-diagnostics
	pluginsTool                    // rabbitmq-plugins
	queues                         // rabbitmq-queues
	streams                        // rabbitmq-streams
	upgrade                        // rabbitmq-upgrade
	both         = control | diagnostics
	all          = both | pluginsTool | queues | streams | upgrade
	streamPlugin = both | streams // the tools to which RabbitMQ's stream plugin adds its commands
)

// state is the state that a command requires of the node.
type state uint8

const (
	running state = iota // the broker is running
	stopped              // the process is running but the broker is not
	either               // the process is running
	noNode               // no node is needed
)

// command is one row of the command table.
type command struct {
	in               tools
	use              string // name, flags and arguments, as RabbitMQ writes them
	more             string // flags that the usage of RabbitMQ 3.10 omits; only the help shows them
	minArgs, maxArgs int    // number of arguments; a negative maxArgs means any number
	run              func(*call) error
	unreached        func(*call, error) error // replaces run if the node is down or in the wrong state; nil fails
	doc              string
	details          string   // shown after doc in the command's own help
	lists            *listing // the help names its columns
	needs            state
	timed            bool              // the usage mentions --timeout, although all commands accept it
	letters          map[string]string // short forms of flags that the usage does not show
}

// name returns the command's name.
func (m *command) name() string {
	name, _, _ := strings.Cut(m.use, " ")
	return name
}

// anyNumber is the maxArgs of a command that takes any number of arguments.
const anyNumber = -1

// groups lists all commands, grouped as in the help.
var groups = []struct {
	title    string
	commands []command
}{
	{"Users", []command{
		{in: control, use: "add_user <username> <password>", more: "[--pre-hashed-password]", minArgs: 1, maxArgs: 2, run: addUser, doc: "Create a user without permissions; reads the password from standard input if it is omitted"},
		{in: control, use: "authenticate_user <username> <password>", minArgs: 1, maxArgs: 2, run: authenticateUser, doc: "Check a user's password"},
		{in: control, use: "change_password <username> <password>", minArgs: 1, maxArgs: 2, run: changePassword, doc: "Change a user's password"},
		{in: control, use: "clear_auth_backend_cache", minArgs: 0, maxArgs: 0, run: clearLoginCache, doc: "Drop the cached answers of login backends on all nodes"},
		{in: control, use: "clear_password <username>", minArgs: 1, maxArgs: 1, run: clearPassword, doc: "Remove a user's password; certificate logins still work"},
		{in: control, use: "clear_user_limits <username> <limit_type> | all", minArgs: 2, maxArgs: 2, run: clearUserLimits, doc: "Clear one or all limits of a user"},
		{in: control, use: "delete_user <username>", minArgs: 1, maxArgs: 1, run: deleteUser, doc: "Delete a user"},
		{in: control, use: "hash_password <cleartext_password>", minArgs: 0, maxArgs: 1, run: hashPassword, doc: "Hash a password for the password_hash of definitions", needs: noNode},
		{in: both, use: "list_user_limits [--user <username>] [--global]", minArgs: 0, maxArgs: 0, run: listUserLimits, doc: "List the limits of one user or all"},
		{in: both, use: "list_users [--no-table-headers]", timed: true, minArgs: 0, maxArgs: 0, run: listUsers, doc: "List users and their tags"},
		{in: control, use: "set_user_limits <username> <definition>", minArgs: 2, maxArgs: 2, run: setUserLimits, doc: `Set a user's limits: {"max-connections":5,"max-channels":10}, also max-publish-rate`},
		{in: control, use: "set_user_tags <username> <tag> [...]", minArgs: 1, maxArgs: anyNumber, run: setUserTags, doc: "Replace a user's tags: management (the console and --url), policymaker, monitoring or administrator"},
	}},
	{"Permissions", []command{
		{in: control, use: "clear_permissions [--vhost <vhost>] <username>", minArgs: 1, maxArgs: 1, run: clearPermissions, doc: "Revoke a user's access to a virtual host"},
		{in: control, use: "clear_topic_permissions [--vhost <vhost>] <username> [<exchange>]", minArgs: 1, maxArgs: 2, run: clearTopicPermissions, doc: "Clear a user's topic permissions in a virtual host"},
		{in: both, use: "list_permissions [--vhost <vhost>] [--no-table-headers]", timed: true, minArgs: 0, maxArgs: 0, run: listPermissions, doc: "List the permissions in a virtual host"},
		{in: both, use: "list_topic_permissions [--vhost <vhost>] [--no-table-headers]", timed: true, minArgs: 0, maxArgs: 0, run: listTopicPermissions, doc: "List the topic permissions in a virtual host"},
		{in: both, use: "list_user_permissions [--no-table-headers] <username>", timed: true, minArgs: 1, maxArgs: 1, run: listUserPermissions, doc: "List a user's permissions, by virtual host"},
		{in: both, use: "list_user_topic_permissions [--no-table-headers] <username>", timed: true, minArgs: 1, maxArgs: 1, run: listUserTopicPermissions, doc: "List a user's topic permissions"},
		{in: control, use: "set_permissions [--vhost <vhost>] <username> <conf> <write> <read>", minArgs: 4, maxArgs: 4, run: setPermissions, doc: "Set a user's configure, write and read permissions, as regular expressions"},
		{in: control, use: "set_permissions_globally <username> <conf> <write> <read>", minArgs: 4, maxArgs: 4, run: setPermissionsGlobally, doc: "Set a user's permissions in every virtual host that exists"},
		{in: control, use: "set_topic_permissions [--vhost <vhost>] <username> <exchange> <write> <read>", minArgs: 4, maxArgs: 4, run: setTopicPermissions, doc: "Restrict the routing keys that a user may publish and bind with"},
	}},
	{"Virtual hosts", []command{
		{in: control, use: `add_vhost <vhost> [--description <description> --tags "<tag1>,<tag2>,<...>" --default-queue-type <quorum|classic|stream>]`, minArgs: 1, maxArgs: 1, run: addVhost, doc: "Create a virtual host", letters: map[string]string{"description": "d"}},
		{in: control, use: "clear_vhost_limits [--vhost <vhost>]", minArgs: 0, maxArgs: 0, run: clearVhostLimits, doc: "Clear the limits of a virtual host"},
		{in: control, use: "delete_vhost <vhost>", minArgs: 1, maxArgs: 1, run: deleteVhost, doc: "Delete a virtual host with everything in it"},
		{in: control, use: "disable_vhost_deletion_protection <vhost>", minArgs: 1, maxArgs: 1, run: unprotectVhost, doc: "Allow a virtual host to be deleted again"},
		{in: control, use: "enable_vhost_deletion_protection <vhost>", minArgs: 1, maxArgs: 1, run: protectVhost, doc: "Protect a virtual host from deletion"},
		{in: both, use: "list_vhost_limits [--vhost <vhost>] [--global] [--no-table-headers]", minArgs: 0, maxArgs: 0, run: listVhostLimits, doc: "List the limits of one virtual host or all"},
		{in: both, use: "list_vhosts [--no-table-headers] [<column> ...]", timed: true, minArgs: 0, maxArgs: anyNumber, run: listVhosts, lists: &vhostList, doc: "List virtual hosts"},
		{in: control, use: "restart_vhost [--vhost <vhost>]", timed: true, minArgs: 0, maxArgs: 0, run: restartVhost, doc: "Does nothing: virtual hosts do not fail on their own"},
		{in: control, use: "set_vhost_limits [--vhost <vhost>] <definition>", minArgs: 1, maxArgs: 1, run: setVhostLimits, doc: `Set a virtual host's limits: {"max-connections":100,"max-queues":50}, also max-stored-bytes and max-publish-rate`},
		{in: control, use: "set_vhost_tags <vhost> <tag> [...]", minArgs: 1, maxArgs: anyNumber, run: setVhostTags, doc: "Replace a virtual host's tags"},
		{in: control, use: "trace_off [--vhost <vhost>]", minArgs: 0, maxArgs: 0, run: traceOff, doc: "Stop message tracing"},
		{in: control, use: "trace_on [--vhost <vhost>]", minArgs: 0, maxArgs: 0, run: traceOn, doc: "Send copies of all messages of a virtual host to amq.rabbitmq.trace"},
		{in: control, use: `update_vhost_metadata <vhost> [--description <description>] [--tags "<tag1>,<tag2>,<...>"] [--default-queue-type <quorum|classic|stream>] [--protected-from-deletion <true|false>]`, minArgs: 1, maxArgs: 1, run: updateVhost, doc: "Change the given properties of a virtual host, and keep the others", letters: map[string]string{"description": "d"}},
	}},
	{"Policies and parameters", []command{
		{in: control, use: "clear_global_parameter <name>", minArgs: 1, maxArgs: 1, run: clearGlobalParameter, doc: "Clear a global parameter"},
		{in: control, use: "clear_operator_policy [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, run: clearOperatorPolicy, doc: "Delete an operator policy"},
		{in: control, use: "clear_parameter [--vhost <vhost>] <component_name> <name>", minArgs: 2, maxArgs: 2, run: clearParameter, doc: "Clear a runtime parameter"},
		{in: control, use: "clear_policy [--vhost <vhost>] <name>", minArgs: 1, maxArgs: 1, run: clearPolicy, doc: "Delete a policy"},
		{in: both, use: "list_global_parameters [--no-table-headers]", timed: true, minArgs: 0, maxArgs: 0, run: listGlobalParameters, doc: "List global parameters"},
		{in: both, use: "list_operator_policies [--vhost <vhost>] [--no-table-headers]", timed: true, minArgs: 0, maxArgs: 0, run: listOperatorPolicies, doc: "List the operator policies of a virtual host"},
		{in: both, use: "list_parameters [--vhost <vhost>] [--no-table-headers]", timed: true, minArgs: 0, maxArgs: 0, run: listParameters, doc: "List the runtime parameters of a virtual host"},
		{in: both, use: "list_policies [--vhost <vhost>] [--no-table-headers]", timed: true, minArgs: 0, maxArgs: 0, run: listPolicies, doc: "List the policies of a virtual host"},
		{in: diagnostics, use: "list_policies_that_match [--vhost <vhost>] [--object-type <queue|exchange>] <name>", minArgs: 1, maxArgs: 1, run: listMatchingPolicies, doc: "List the policies that could apply to a queue or exchange; the first one does"},
		{in: control, use: "set_global_parameter <name> <value>", minArgs: 2, maxArgs: 2, run: setGlobalParameter, doc: "Set a global parameter to a JSON value"},
		{in: control, use: "set_operator_policy [--vhost <vhost>] [--priority <priority>] [--apply-to <apply-to>] <name> <pattern> <definition>", minArgs: 3, maxArgs: 3, run: setOperatorPolicy, doc: "Set an operator policy, which caps what users' policies and arguments can set"},
		{in: control, use: "set_parameter [--vhost <vhost>] <component_name> <name> <value>", minArgs: 3, maxArgs: 3, run: setParameter, doc: "Set a runtime parameter to a JSON value"},
		{in: control, use: "set_policy [--vhost <vhost>] [--priority <priority>] [--apply-to <apply-to>] <name> <pattern> <definition>", minArgs: 3, maxArgs: 3, run: setPolicy, doc: "Set a policy for the queues and exchanges that match a regular expression"},
	}},
	{"Lists", []command{
		{in: both, use: "list_bindings [--vhost <vhost>] [--no-table-headers] [<column> ...]", timed: true, minArgs: 0, maxArgs: anyNumber, run: listBindings, lists: &bindingList, doc: "List the bindings of a virtual host"},
		{in: both, use: "list_channels [--no-table-headers] [<column> ...]", minArgs: 0, maxArgs: anyNumber, run: listChannels, lists: &channelList, doc: "List open channels"},
		{in: both, use: "list_connections [--no-table-headers] [<column> ...]", timed: true, minArgs: 0, maxArgs: anyNumber, run: listConnections, lists: &connectionList, doc: "List open connections"},
		{in: both, use: "list_consumers [--vhost <vhost>] [--no-table-headers] [<column> ...]", timed: true, minArgs: 0, maxArgs: anyNumber, run: listConsumers, lists: &consumerList, doc: "List the consumers of a virtual host"},
		{in: both, use: "list_disk_use [--no-table-headers] [queues | vhosts | nodes]", timed: true, minArgs: 0, maxArgs: 1, run: listDiskUse, doc: "List what stores the most, in all virtual hosts"},
		{in: both, use: "list_exchanges [--vhost <vhost>] [--no-table-headers] [<column> ...]", timed: true, minArgs: 0, maxArgs: anyNumber, run: listExchanges, lists: &exchangeList, doc: "List the exchanges of a virtual host"},
		{in: both, use: "list_queues [--vhost <vhost>] [--online] [--offline] [--local] [--no-table-headers] [<column>, ...]", timed: true, minArgs: 0, maxArgs: anyNumber, run: listQueues, lists: &queueList, doc: "List the queues of a virtual host"},
		{in: both, use: "list_unresponsive_queues [--local] [--queue-timeout <milliseconds>] [<column> ...] [--no-table-headers]", more: "[--vhost <vhost>]", timed: true, minArgs: 0, maxArgs: anyNumber, run: listUnresponsiveQueues, lists: &queueList, doc: "List unresponsive queues; always empty"},
	}},
	{"Queues and connections", []command{
		{in: control, use: "cancel_sync_queue [--vhost <vhost>] <queue>", minArgs: 1, maxArgs: 1, run: cancelSyncQueue, doc: "Stop synchronising a queue's replicas"},
		{in: control, use: "close_all_connections [--vhost <vhost> --limit <limit>] [-n <node> --global] [--per-connection-delay <delay>] <explanation>", minArgs: 1, maxArgs: 1, run: closeAllConnections, doc: "Close the connections of a virtual host, or all"},
		{in: control, use: "close_all_user_connections <username> <explanation>", minArgs: 2, maxArgs: 2, run: closeAllUserConnections, doc: "Close the connections of a user"},
		{in: control, use: "close_connection <connection pid> <explanation>", minArgs: 2, maxArgs: 2, run: closeConnection, doc: "Close a connection, by its pid from list_connections"},
		{in: control, use: "delete_queue <queue_name> [--if-empty|-e] [--if-unused|-u]", more: "[--vhost <vhost>]", timed: true, minArgs: 1, maxArgs: 1, run: deleteQueue, doc: "Delete a queue with its messages"},
		{in: control, use: "purge_queue <queue>", more: "[--vhost <vhost>]", timed: true, minArgs: 1, maxArgs: 1, run: purgeQueue, doc: "Delete a queue's ready messages"},
		{in: control, use: "pause_queue [--vhost <vhost>] <queue>", minArgs: 1, maxArgs: 1, run: pauseQueue("Pausing", "pause"), doc: "Stop a queue's deliveries; publishing goes on"},
		{in: control, use: "resume_queue [--vhost <vhost>] <queue>", minArgs: 1, maxArgs: 1, run: pauseQueue("Resuming", "resume"), doc: "Resume a paused queue"},
		{in: control, use: "list_messages [--vhost <vhost>] <queue> [--state <state>] [--limit <limit>] [--message-id <id>]", minArgs: 1, maxArgs: 1, run: listMessages, doc: "List a queue's first 100 messages with their positions; the state is ready, unacknowledged, delayed or prepared"},
		{in: control, use: "delete_messages [--vhost <vhost>] <queue> <position> [<position> ...]", minArgs: 2, maxArgs: anyNumber, run: actOnMessages("Deleting", "delete", "message, or one that a consumer holds"), doc: "Delete messages, by their positions from list_messages"},
		{in: control, use: "commit_messages [--vhost <vhost>] <queue> <position> [<position> ...]", minArgs: 2, maxArgs: anyNumber, run: actOnMessages("Committing", "commit", "undecided message"), doc: "Commit prepared messages"},
		{in: control, use: "rollback_messages [--vhost <vhost>] <queue> <position> [<position> ...]", minArgs: 2, maxArgs: anyNumber, run: actOnMessages("Rolling back", "rollback", "undecided message"), doc: "Roll back prepared messages"},
		{in: control, use: "deliver_messages [--vhost <vhost>] <queue> <position> [<position> ...]", minArgs: 2, maxArgs: anyNumber, run: actOnMessages("Ending the delay of", "deliver", "delayed message"), doc: "Make delayed messages due now"},
		{in: control, use: "force_lead [--vhost <vhost>] <queue> [<node>]", timed: true, minArgs: 1, maxArgs: 2, run: forceLead, details: forceLeadDetails, doc: "Compare the replicas of a queue that is down; with a node, force-promote its replica"},
		{in: control, use: "sync_queue [--vhost <vhost>] <queue>", minArgs: 1, maxArgs: 1, run: syncQueue, doc: "Synchronise a queue's replicas"},
	}},
	{"Replicas", []command{
		{in: queues, use: "add_member [--vhost <vhost>] <queue> <node>", more: "[--membership <promotable|voter>]", timed: true, minArgs: 2, maxArgs: 2, run: addMember, doc: "Add a replica of a quorum queue on a node"},
		{in: queues, use: "delete_member [--vhost <vhost>] <queue> <node>", minArgs: 2, maxArgs: 2, run: deleteMember, doc: "Remove the replica of a quorum queue from a node"},
		{in: queues | streams, use: "transfer_leadership [--vhost <vhost>] <queue> <node>", timed: true, minArgs: 2, maxArgs: 2, run: transferLeadership, doc: "Make the replica on a node the leader of a queue or stream"},
		{in: queues, use: "grow_to_count <count> [<all | even>] [--vhost-pattern <pattern>] [--queue-pattern <pattern>] [--errors-only]", minArgs: 1, maxArgs: 2, run: growToCount, doc: "Add replicas on running nodes until each quorum queue has that many"},
		{in: queues | streams, use: "grow <node> <all | even> [--vhost-pattern <pattern>] [--queue-pattern <pattern>] [--errors-only]", more: "[--membership <promotable|voter>]", minArgs: 2, maxArgs: 2, run: grow, doc: "Add replicas on a node for all quorum queues, or for those with an even number of replicas; in rabbitmq-streams, for streams"},
		{in: queues, use: "peek [--vhost <vhost>] <queue> <position>", timed: true, minArgs: 2, maxArgs: 2, run: peek, doc: "Show the Nth ready message of a queue. Unlike the positions of list_messages, this number counts from the head"},
		{in: diagnostics | queues, use: "quorum_status [--vhost <vhost>] <queue>", minArgs: 1, maxArgs: 1, run: quorumStatus, doc: "Show a quorum queue's replicas and its leader"},
		{in: queues, use: "rebalance < all | classic | quorum | stream > [--vhost-pattern <pattern>] [--queue-pattern <pattern>]", minArgs: 1, maxArgs: 1, run: rebalance, doc: "Spread the replicas and leaders of the matching queues over the nodes in the background"},
		{in: diagnostics | queues, use: "reclaim_quorum_memory [--vhost <vhost>] <quorum queue>", minArgs: 1, maxArgs: 1, run: reclaimMemory, doc: "Does nothing: memory is freed automatically"},
		{in: queues | streams, use: "shrink <node> [--errors-only]", minArgs: 1, maxArgs: 1, run: shrink, doc: "Remove all quorum queue replicas from a node; in rabbitmq-streams, those of streams"},
	}},
	{"Upgrades", []command{
		{in: upgrade, use: "await_online_quorum_plus_one", minArgs: 0, maxArgs: 0, run: awaitQuorum, doc: "Wait until every quorum queue keeps its majority without this node"},
		{in: upgrade, use: "await_online_synchronized_mirror", minArgs: 0, maxArgs: 0, run: awaitMirrors, doc: "Wait until no mirrored queue has its only in-sync replica on this node"},
		{in: upgrade, use: "drain [--move-queues]", minArgs: 0, maxArgs: 0, run: drain, doc: "Move queue leaders to other nodes before stopping this one, and list the queues that will be down; --move-queues also moves the queues without replicas"},
		{in: control | upgrade, use: "finalize_upgrade", minArgs: 0, maxArgs: 0, run: finalizeUpgrade, doc: "End the hold of hold-upgrade on all nodes: turn the new protections on, and give up the way back"},
		{in: upgrade, use: "post_upgrade", minArgs: 0, maxArgs: 0, run: postUpgrade, doc: "Rebalance the queues over the nodes"},
		{in: upgrade, use: "revive", minArgs: 0, maxArgs: 0, run: revive, doc: "Undo drain"},
	}},
	{"Definitions", []command{
		{in: control, use: `export_definitions <file_path | "-"> [--format <json | erlang>]`, more: "[--vhost <vhost>]", timed: true, minArgs: 1, maxArgs: 1, run: exportDefinitions, doc: "Export all definitions, or those of one virtual host, to a file, or to standard output for -"},
		{in: control, use: `import_definitions <file_path | "-"> [--format <json | erlang>] [--skip-if-unchanged]`, more: "[--vhost <vhost>] [--dry-run]", timed: true, minArgs: 0, maxArgs: 1, run: importDefinitions, doc: "Import a definitions file, or standard input for - or no file, and warn of what that costs; --vhost limits the import to one virtual host"},
	}},
	{"Node", []command{
		{in: control, use: "await_startup", minArgs: 0, maxArgs: 0, run: awaitStartup, doc: "Wait until the node serves clients", needs: noNode},
		{in: control, use: "force_boot", minArgs: 0, maxArgs: 0, run: forceBoot, doc: "Let a stopped node start without the other members, which are permanently lost", needs: noNode},
		{in: control, use: "force_reset", minArgs: 0, maxArgs: 0, run: forceReset, doc: "Like reset, but without contacting the other nodes", needs: stopped},
		{in: both, use: "ping", timed: true, minArgs: 0, maxArgs: 0, run: ping, doc: "Check that the node's process responds", needs: either},
		{in: control, use: "reset", minArgs: 0, maxArgs: 0, run: reset, doc: "Leave the cluster and delete all data, including messages; run stop_app first", needs: stopped},
		{in: control, use: "shutdown [--wait]", more: "[--no-wait]", timed: true, minArgs: 0, maxArgs: 0, run: shutdown, doc: "Stop the node's process and wait until it has exited", needs: either},
		{in: control, use: "start_app", minArgs: 0, maxArgs: 0, run: startApp, doc: "Start the broker after stop_app", needs: either},
		{in: both, use: "status [--unit <unit>]", timed: true, minArgs: 0, maxArgs: 0, run: status, doc: "Show the node's versions, memory, disk, alarms, totals and listeners"},
		{in: control, use: "stop [--idempotent] [<pidfile>]", minArgs: 0, maxArgs: 1, run: stop, unreached: stopUnreached, doc: "Stop the node's process", needs: either},
		{in: control, use: "stop_app", minArgs: 0, maxArgs: 0, run: stopApp, doc: "Stop the broker but keep its process running", needs: either},
		{in: both, use: "wait [<pidfile>] [--pid|-P <pid>]", timed: true, minArgs: 0, maxArgs: 1, run: waitForNode, doc: "Wait until the process in a PID file is a node that serves clients", needs: noNode},
		{in: both, use: "report", minArgs: 0, maxArgs: 0, run: report, doc: "Print the output of status, cluster_status, environment and the list commands, for troubleshooting"},
		{in: both, use: "environment", minArgs: 0, maxArgs: 0, run: environment, doc: "List the node's settings", needs: either},
		{in: control, use: "rotate_logs", minArgs: 0, maxArgs: 0, run: rotateLogs, doc: "Not supported: send SIGHUP to reopen the log files"},
		{in: control, use: "force_gc", timed: true, minArgs: 0, maxArgs: 0, run: forceGC, doc: "Does nothing: memory is freed automatically"},
		{in: control, use: "set_disk_free_limit <disk_limit> | mem_relative <fraction>", minArgs: 1, maxArgs: 2, run: setDiskFreeLimit, doc: "Change the setting disk-free-limit until the next start"},
		{in: control, use: "set_log_level <log_level>", minArgs: 1, maxArgs: 1, run: setLogLevel, doc: "Change the setting log-level until the next start"},
		{in: control, use: "set_vm_memory_high_watermark <fraction> | absolute <value>", minArgs: 1, maxArgs: 2, run: setMemoryLimit, doc: "Change the setting memory-limit until the next start"},
		{in: both, use: "list_feature_flags [<column> ...]", timed: true, minArgs: 0, maxArgs: anyNumber, run: listFeatureFlags, lists: &featureFlags, doc: "List RabbitMQ's feature flags, which are all enabled"},
		{in: both, use: "list_deprecated_features [--used] [<column> ...]", minArgs: 0, maxArgs: anyNumber, run: listDeprecatedFeatures, lists: &deprecatedFeatures, doc: "List the deprecated features of RabbitMQ that amqpd lacks"},
		{in: control, use: "enable_feature_flag <all | feature_flag>", minArgs: 1, maxArgs: 1, run: enableFeatureFlag, doc: "Does nothing: all feature flags are enabled"},
		{in: control, use: "eval <expression>", minArgs: 0, maxArgs: 1, run: eval, doc: "Evaluate one of the few expressions that scripts commonly use, such as node()", needs: either},
	}},
	{"Cluster", []command{
		{in: control, use: "await_online_nodes <count>", timed: true, minArgs: 1, maxArgs: 1, run: awaitOnlineNodes, doc: "Wait until the given number of nodes are running in the cluster"},
		{in: control, use: "change_cluster_node_type <disc | ram>", minArgs: 1, maxArgs: 1, run: changeNodeType, doc: "Does nothing: every node keeps its data on disk", needs: stopped},
		{in: both, use: "cluster_status", timed: true, minArgs: 0, maxArgs: 0, run: clusterStatus, doc: "Show the cluster's nodes, versions, alarms and listeners"},
		{in: control, use: "forget_cluster_node [--offline] <existing_cluster_member_node>", minArgs: 1, maxArgs: 1, run: forgetNode, unreached: forgetUnreached, doc: "Remove a node that will not come back from the cluster"},
		{in: both | upgrade, use: "has_reached_target_cluster_size", timed: true, minArgs: 0, maxArgs: 0, run: checkTargetSize, doc: "Fail until the cluster has cluster-target-size members"},
		{in: control, use: "join_cluster [--disc|--ram] <existing_cluster_member>", minArgs: 1, maxArgs: 1, run: joinCluster, doc: "Reset the node and join another node's cluster; run stop_app first", needs: stopped},
		{in: control, use: "set_cluster_name <name>", minArgs: 1, maxArgs: 1, run: setClusterName, doc: "Rename the cluster"},
	}},
	{"Health", []command{
		{in: both, use: "health [--vhost <vhost>]", timed: true, minArgs: 0, maxArgs: 0, run: showHealth, doc: "List what is wrong; exit with 1 for a warning and 2 for a critical finding"},
		{in: control, use: "mute_finding <id> <duration> [--reason <text>]", minArgs: 2, maxArgs: 2, run: muteFinding, doc: "Mute a finding of health for a time, such as 2h or 7d"},
		{in: control, use: "unmute_finding <id>", minArgs: 1, maxArgs: 1, run: unmuteFinding, doc: "End the muting of a finding"},
		{in: diagnostics, use: "alarms", timed: true, minArgs: 0, maxArgs: 0, run: alarms, doc: "List active alarms"},
		{in: diagnostics, use: "check_alarms", timed: true, minArgs: 0, maxArgs: 0, run: checkAlarms, doc: "Fail if any node has an alarm"},
		{in: diagnostics, use: "check_certificate_expiration [--within <period>] [--unit <unit>]", minArgs: 0, maxArgs: 0, run: checkCertificates, doc: "Fail if a certificate expires within the given time"},
		{in: diagnostics, use: "check_for_quorum_queues_without_an_elected_leader [--vhost <vhost>] [--across-all-vhosts] <pattern>", minArgs: 1, maxArgs: 1, run: checkLeaders, doc: "Fail if a matching quorum queue has no leader that can confirm messages"},
		{in: both, use: "check_if_any_deprecated_features_are_used", timed: true, minArgs: 0, maxArgs: 0, run: checkDeprecatedFeatures, doc: "Always passes: no feature that amqpd has is deprecated"},
		{in: diagnostics, use: "check_if_metadata_store_is_initialized", timed: true, minArgs: 0, maxArgs: 0, run: checkStore, doc: "Fail until the node has loaded the definitions"},
		{in: diagnostics, use: "check_if_metadata_store_is_initialized_with_data", timed: true, minArgs: 0, maxArgs: 0, run: checkStoreData, doc: "Also fail if there is no virtual host"},
		{in: diagnostics | queues, use: "check_if_new_quorum_queue_replicas_have_finished_initial_sync", timed: true, minArgs: 0, maxArgs: 0, run: checkReplicasSynced, doc: "Fail if a quorum queue's replica on this node is not in sync"},
		{in: diagnostics | queues, use: "check_if_node_is_mirror_sync_critical", timed: true, minArgs: 0, maxArgs: 0, run: checkMirrors, doc: "Fail if this node has a queue's only in-sync replica"},
		{in: diagnostics | queues, use: "check_if_node_is_quorum_critical", timed: true, minArgs: 0, maxArgs: 0, run: checkQuorum, doc: "Fail if a quorum queue would lose its majority without this node"},
		{in: diagnostics | queues | streams, use: "check_replica_contents [--vhost <vhost>] [--across-all-vhosts] [<queue>]", timed: true, minArgs: 0, maxArgs: 1, run: checkReplicaContents, doc: "Fail if a replica's messages differ from its leader's, or cannot be compared"},
		{in: diagnostics | queues, use: "check_zone_loss", timed: true, minArgs: 0, maxArgs: 0, run: checkZones, doc: "Fail if the loss of one zone would stop the cluster or a replicated queue"},
		{in: diagnostics, use: "check_local_alarms", timed: true, minArgs: 0, maxArgs: 0, run: checkLocalAlarms, doc: "Fail if the node has an alarm"},
		{in: diagnostics, use: "check_port_connectivity", more: "[--address|-a <address>]", timed: true, minArgs: 0, maxArgs: 0, run: checkPorts, doc: "Connect to every port that the node listens on"},
		{in: diagnostics, use: "check_port_listener <port>", timed: true, minArgs: 1, maxArgs: 1, run: checkPort, doc: "Fail if the node does not listen on a port"},
		{in: diagnostics, use: "check_protocol_listener <protocol>", timed: true, minArgs: 1, maxArgs: 1, run: checkProtocol, doc: "Fail if the node has no listener for a protocol"},
		{in: diagnostics, use: "check_running", timed: true, minArgs: 0, maxArgs: 0, run: checkRunning, doc: "Fail if the broker is not running", needs: either},
		{in: diagnostics, use: "check_virtual_hosts", timed: true, minArgs: 0, maxArgs: 0, run: checkVhosts, doc: "Fail if a virtual host is down"},
		{in: diagnostics, use: "is_booting", timed: true, minArgs: 0, maxArgs: 0, run: isBooting, doc: "Report whether the node is starting", needs: either},
		{in: diagnostics, use: "is_running", timed: true, minArgs: 0, maxArgs: 0, run: isRunning, doc: "Report whether the broker is running", needs: either},
		{in: diagnostics, use: "listeners", timed: true, minArgs: 0, maxArgs: 0, run: listeners, doc: "List the node's listeners"},
		{in: diagnostics, use: "log_location [--all|-a]", timed: true, minArgs: 0, maxArgs: 0, run: logLocation, doc: "Show where the node logs to", needs: either},
		{in: diagnostics, use: "memory_breakdown [--unit <unit>]", timed: true, minArgs: 0, maxArgs: 0, run: memoryBreakdown, doc: "Show the node's memory use by category"},
		{in: diagnostics, use: "message_size_stats", timed: true, minArgs: 0, maxArgs: 0, run: messageSizeStats, doc: "Show the sizes of the messages published to the running nodes since they started"},
		{in: both, use: "node_health_check", timed: true, minArgs: 0, maxArgs: 0, run: nodeHealthCheck, doc: "Fail if the node has an alarm"},
		{in: diagnostics, use: "server_version", timed: true, minArgs: 0, maxArgs: 0, run: serverVersion, doc: "Show the RabbitMQ version that the node reports", needs: either},
		{in: diagnostics, use: "erlang_version", more: "[--details] [--offline]", timed: true, minArgs: 0, maxArgs: 0, run: erlangVersion, unreached: erlangVersionUnreached, doc: "Show the Erlang version that the node reports", needs: either},
	}},
	{"Streams", streamCommands},
	{"AMQP 1.0, MQTT and STOMP", pluginCommands},
	{"Retained messages", retainedCommands},
	{"Shovels", shovelCommands},
	{"Federation", federationCommands},
	{"Plugins", []command{
		{in: pluginsTool, use: "disable <plugin1> [ <plugin2>] | --all [--offline] [--online]", minArgs: 0, maxArgs: anyNumber, run: disablePlugins, doc: "Disable plugins; rabbitmq_management, rabbitmq_prometheus and those of protocols close their ports", needs: noNode},
		{in: pluginsTool, use: "enable <plugin1> [ <plugin2>] | --all [--offline] [--online]", minArgs: 0, maxArgs: anyNumber, run: enablePlugins, doc: "Enable plugins; rabbitmq_management, rabbitmq_prometheus and those of protocols open their ports", needs: noNode},
		{in: pluginsTool, use: "is_enabled <plugin1> [ <plugin2>] [--offline] [--online]", minArgs: 1, maxArgs: anyNumber, run: isEnabled, doc: "Fail if a plugin is not built in or is disabled", needs: noNode},
		{in: pluginsTool, use: "list [pattern] [--verbose] [--minimal] [--enabled] [--implicitly-enabled]", minArgs: 0, maxArgs: 1, run: listPlugins, doc: "List RabbitMQ's plugins, and which are built in", needs: noNode, letters: map[string]string{"verbose": "v", "minimal": "m", "enabled": "E", "implicitly-enabled": "e"}},
		{in: pluginsTool, use: "set <plugin1> [ <plugin2>] [--offline] [--online]", minArgs: 0, maxArgs: anyNumber, run: setPlugins, doc: "Replace the list of enabled plugins", needs: noNode},
	}},
	{"After a restore", []command{
		{in: control, use: "resume_links", run: resumeLinks, doc: "Start the shovels and federation links that a restore has paused"},
	}},
	{"Help", []command{
		{in: all, use: "help (<command> | [--list-commands])", minArgs: 0, maxArgs: 1, doc: "Show help for one command, or list all", needs: noNode},
		{in: all, use: "version", minArgs: 0, maxArgs: 0, run: version, doc: "Show the RabbitMQ version that these commands emulate", needs: noNode},
	}},
}
