package ctl

import "strings"

// tools are the names that have a command.
type tools uint8

const (
	control     tools = 1 << iota // rabbitmqctl
	diagnostics                   // rabbitmq-diagnostics
	plugins                       // rabbitmq-plugins
	queues                        // rabbitmq-queues
	upgrade                       // rabbitmq-upgrade
	amqpd                         // amqpd itself
	both        = control | diagnostics
	all         = both | plugins | queues | upgrade
)

// state is what a command needs of the node.
type state uint8

const (
	running state = iota // the broker runs
	stopped              // the process runs, the broker does not
	either               // the process runs
	nowhere              // no node at all
)

// command is one row of the table.
type command struct {
	in          tools
	use         string // name, flags and arguments, as RabbitMQ writes them
	least, most int    // arguments; most below 0: any number
	run         func(*call) error
	doc         string
	needs       state
	timed       bool              // its usage tells of --timeout, which all take
	letters     map[string]string // of flags that the usage has no letter for
}

// name is the command's.
func (m *command) name() string {
	name, _, _ := strings.Cut(m.use, " ")
	return name
}

// anyNumber is the most of a command that takes any number of arguments.
const anyNumber = -1

// groups are the commands, as the help shows them.
var groups = []struct {
	title    string
	commands []command
}{
	{"Users", []command{
		{in: control, use: "add_user <username> <password>", least: 1, most: 2, run: addUser, doc: "Make a user, who has no permissions yet; the password comes from standard input where it is left out"},
		{in: control, use: "authenticate_user <username> <password>", least: 1, most: 2, run: authenticateUser, doc: "Tell whether a user has that password"},
		{in: control, use: "change_password <username> <password>", least: 1, most: 2, run: changePassword, doc: "Give a user another password"},
		{in: control, use: "clear_password <username>", least: 1, most: 1, run: clearPassword, doc: "Let a user log in with no password any more, but with a certificate"},
		{in: control, use: "clear_user_limits <username> <limit_type> | all", least: 2, most: 2, run: clearUserLimits, doc: "Clear a limit of a user, or all of them"},
		{in: control, use: "delete_user <username>", least: 1, most: 1, run: deleteUser, doc: "Delete a user"},
		{in: control, use: "hash_password <cleartext_password>", least: 0, most: 1, run: hashPassword, doc: "Hash a password for the password_hash of definitions", needs: nowhere},
		{in: both, use: "list_user_limits [--user <username>] [--global]", least: 0, most: 0, run: listUserLimits, doc: "The limits of a user, or of all"},
		{in: both, use: "list_users [--no-table-headers]", timed: true, least: 0, most: 0, run: listUsers, doc: "All users with their tags"},
		{in: control, use: "set_user_limits <username> <definition>", least: 2, most: 2, run: setUserLimits, doc: `Limit what a user may open: {"max-connections":5,"max-channels":10}`},
		{in: control, use: "set_user_tags <username> <tag> [...]", least: 1, most: anyNumber, run: setUserTags, doc: "Give a user these tags and no others"},
	}},
	{"Permissions", []command{
		{in: control, use: "clear_permissions [--vhost <vhost>] <username>", least: 1, most: 1, run: clearPermissions, doc: "Keep a user out of a virtual host"},
		{in: control, use: "clear_topic_permissions [--vhost <vhost>] <username> [<exchange>]", least: 1, most: 2, run: clearTopicPermissions, doc: "Clear topic permissions of a user in a virtual host"},
		{in: both, use: "list_permissions [--vhost <vhost>] [--no-table-headers]", timed: true, least: 0, most: 0, run: listPermissions, doc: "Who may do what in a virtual host"},
		{in: both, use: "list_topic_permissions [--vhost <vhost>] [--no-table-headers]", timed: true, least: 0, most: 0, run: listTopicPermissions, doc: "The topic permissions in a virtual host"},
		{in: both, use: "list_user_permissions [--no-table-headers] <username>", timed: true, least: 1, most: 1, run: listUserPermissions, doc: "What a user may do, by virtual host"},
		{in: both, use: "list_user_topic_permissions [--no-table-headers] <username>", timed: true, least: 1, most: 1, run: listUserTopicPermissions, doc: "The topic permissions of a user"},
		{in: control, use: "set_permissions [--vhost <vhost>] <username> <conf> <write> <read>", least: 4, most: 4, run: setPermissions, doc: "Let a user configure, write to and read from what matches three regular expressions"},
		{in: control, use: "set_topic_permissions [--vhost <vhost>] <username> <exchange> <write> <read>", least: 4, most: 4, run: setTopicPermissions, doc: "Narrow the routing keys that a user may write and read with"},
	}},
	{"Virtual hosts", []command{
		{in: control, use: `add_vhost <vhost> [--description <description> --tags "<tag1>,<tag2>,<...>" --default-queue-type <quorum|classic|stream>]`, least: 1, most: 1, run: addVhost, doc: "Make a virtual host", letters: map[string]string{"description": "d"}},
		{in: control, use: "clear_vhost_limits [--vhost <vhost>]", least: 0, most: 0, run: clearVhostLimits, doc: "Clear the limits of a virtual host"},
		{in: control, use: "delete_vhost <vhost>", least: 1, most: 1, run: deleteVhost, doc: "Delete a virtual host with everything in it"},
		{in: both, use: "list_vhost_limits [--vhost <vhost>] [--global] [--no-table-headers]", least: 0, most: 0, run: listVhostLimits, doc: "The limits of a virtual host, or of all"},
		{in: both, use: "list_vhosts [--no-table-headers] [<column> ...]", timed: true, least: 0, most: anyNumber, run: listVhosts, doc: "All virtual hosts"},
		{in: control, use: "restart_vhost [--vhost <vhost>]", timed: true, least: 0, most: 0, run: restartVhost, doc: "Has nothing to do: a virtual host does not fail by itself"},
		{in: control, use: "set_vhost_limits [--vhost <vhost>] <definition>", least: 1, most: 1, run: setVhostLimits, doc: `Limit a virtual host: {"max-connections":100,"max-queues":50}`},
		{in: control, use: "set_vhost_tags <vhost> <tag> [...]", least: 1, most: anyNumber, run: setVhostTags, doc: "Give a virtual host these tags and no others"},
		{in: control, use: "trace_off [--vhost <vhost>]", least: 0, most: 0, run: traceOff, doc: "End the copies that trace_on began"},
		{in: control, use: "trace_on [--vhost <vhost>]", least: 0, most: 0, run: traceOn, doc: "Send copies of all messages of a virtual host to amq.rabbitmq.trace"},
	}},
	{"Policies and parameters", []command{
		{in: control, use: "clear_global_parameter <name>", least: 1, most: 1, run: clearGlobalParameter, doc: "Clear a parameter of the whole cluster"},
		{in: control, use: "clear_operator_policy [--vhost <vhost>] <name>", least: 1, most: 1, run: clearOperatorPolicy, doc: "Delete an operator policy"},
		{in: control, use: "clear_parameter [--vhost <vhost>] <component_name> <name>", least: 2, most: 2, run: clearParameter, doc: "Clear a runtime parameter"},
		{in: control, use: "clear_policy [--vhost <vhost>] <name>", least: 1, most: 1, run: clearPolicy, doc: "Delete a policy"},
		{in: both, use: "list_global_parameters [--no-table-headers]", timed: true, least: 0, most: 0, run: listGlobalParameters, doc: "The parameters of the whole cluster"},
		{in: both, use: "list_operator_policies [--vhost <vhost>] [--no-table-headers]", timed: true, least: 0, most: 0, run: listOperatorPolicies, doc: "The operator policies of a virtual host"},
		{in: both, use: "list_parameters [--vhost <vhost>] [--no-table-headers]", timed: true, least: 0, most: 0, run: listParameters, doc: "The runtime parameters of a virtual host"},
		{in: both, use: "list_policies [--vhost <vhost>] [--no-table-headers]", timed: true, least: 0, most: 0, run: listPolicies, doc: "The policies of a virtual host"},
		{in: control, use: "set_global_parameter <name> <value>", least: 2, most: 2, run: setGlobalParameter, doc: "Set a parameter of the whole cluster; its value is JSON"},
		{in: control, use: "set_operator_policy [--vhost <vhost>] [--priority <priority>] [--apply-to <apply-to>] <name> <pattern> <definition>", least: 3, most: 3, run: setOperatorPolicy, doc: "Make a policy that limits what users' policies can do"},
		{in: control, use: "set_parameter [--vhost <vhost>] <component_name> <name> <value>", least: 3, most: 3, run: setParameter, doc: "Set a runtime parameter; its value is JSON"},
		{in: control, use: "set_policy [--vhost <vhost>] [--priority <priority>] [--apply-to <apply-to>] <name> <pattern> <definition>", least: 3, most: 3, run: setPolicy, doc: "Give arguments to all queues and exchanges that match a regular expression"},
	}},
	{"What there is", []command{
		{in: both, use: "list_bindings [--vhost <vhost>] [--no-table-headers] [<column> ...]", timed: true, least: 0, most: anyNumber, run: listBindings, doc: "The bindings of a virtual host"},
		{in: both, use: "list_channels [--no-table-headers] [<column> ...]", least: 0, most: anyNumber, run: listChannels, doc: "Open channels"},
		{in: both, use: "list_connections [--no-table-headers] [<column> ...]", timed: true, least: 0, most: anyNumber, run: listConnections, doc: "Open connections"},
		{in: both, use: "list_consumers [--vhost <vhost>] [--no-table-headers] [<column> ...]", timed: true, least: 0, most: anyNumber, run: listConsumers, doc: "The consumers of a virtual host"},
		{in: both, use: "list_exchanges [--vhost <vhost>] [--no-table-headers] [<column> ...]", timed: true, least: 0, most: anyNumber, run: listExchanges, doc: "The exchanges of a virtual host"},
		{in: both, use: "list_queues [--vhost <vhost>] [--online] [--offline] [--local] [--no-table-headers] [<column>, ...]", timed: true, least: 0, most: anyNumber, run: listQueues, doc: "The queues of a virtual host"},
		{in: both, use: "list_unresponsive_queues [--local] [--queue-timeout <milliseconds>] [<column> ...] [--no-table-headers]", timed: true, least: 0, most: anyNumber, run: listUnresponsiveQueues, doc: "Queues that do not answer: there are none"},
	}},
	{"Queues and connections", []command{
		{in: control, use: "cancel_sync_queue [--vhost <vhost>] <queue>", least: 1, most: 1, run: cancelSyncQueue, doc: "Stop synchronising the copies of a queue"},
		{in: control, use: "close_all_connections [--vhost <vhost> --limit <limit>] [-n <node> --global] [--per-connection-delay <delay>] <explanation>", least: 1, most: 1, run: closeAllConnections, doc: "Close the connections of a virtual host, or all"},
		{in: control, use: "close_all_user_connections <username> <explanation>", least: 2, most: 2, run: closeAllUserConnections, doc: "Close the connections of a user"},
		{in: control, use: "close_connection <connection pid> <explanation>", least: 2, most: 2, run: closeConnection, doc: "Close a connection, by its pid of list_connections"},
		{in: control, use: "delete_queue <queue_name> [--if-empty|-e] [--if-unused|-u]", timed: true, least: 1, most: 1, run: deleteQueue, doc: "Delete a queue with its messages"},
		{in: control, use: "purge_queue <queue>", timed: true, least: 1, most: 1, run: purgeQueue, doc: "Drop the messages that wait in a queue"},
		{in: control, use: "sync_queue [--vhost <vhost>] <queue>", least: 1, most: 1, run: syncQueue, doc: "Synchronise the copies of a queue"},
	}},
	{"Copies of queues", []command{
		{in: queues, use: "add_member [--vhost <vhost>] <queue> <node>", timed: true, least: 2, most: 2, run: addMember, doc: "Put a copy of a quorum queue on a node"},
		{in: queues, use: "delete_member [--vhost <vhost>] <queue> <node>", least: 2, most: 2, run: deleteMember, doc: "Take the copy of a quorum queue from a node"},
		{in: queues, use: "grow <node> <all | even> [--vhost-pattern <pattern>] [--queue-pattern <pattern>] [--errors-only]", least: 2, most: 2, run: grow, doc: "Put copies of all quorum queues on a node, or of those with an even number of copies"},
		{in: queues, use: "peek [--vhost <vhost>] <queue> <position>", timed: true, least: 2, most: 2, run: peek, doc: "Look at a message that waits in a queue, the first being 1"},
		{in: queues, use: "quorum_status [--vhost <vhost>] <queue>", least: 1, most: 1, run: quorumStatus, doc: "The copies of a quorum queue, and which one leads"},
		{in: queues, use: "rebalance < all | classic | quorum > [--vhost-pattern <pattern>] [--queue-pattern <pattern>]", least: 1, most: 1, run: rebalance, doc: "Spread copies and leads of all queues over the nodes, whatever type is named; it goes on in the background"},
		{in: queues, use: "reclaim_quorum_memory [--vhost <vhost>] <quorum queue>", least: 1, most: 1, run: reclaimMemory, doc: "Has nothing to do: memory is given back by itself"},
		{in: queues, use: "shrink <node> [--errors-only]", least: 1, most: 1, run: shrink, doc: "Take the copies of all quorum queues from a node"},
	}},
	{"Before and after an upgrade", []command{
		{in: upgrade, use: "await_online_quorum_plus_one", least: 0, most: 0, run: awaitQuorum, doc: "Wait until no quorum queue needs this node"},
		{in: upgrade, use: "await_online_synchronized_mirror", least: 0, most: 0, run: awaitMirrors, doc: "Wait until no mirrored queue has its only copy in sync on this node"},
		{in: upgrade, use: "drain", least: 0, most: 0, run: drain, doc: "Have other nodes lead the queues of this one, before it is stopped"},
		{in: upgrade, use: "post_upgrade", least: 0, most: 0, run: postUpgrade, doc: "Spread the queues over the nodes again"},
		{in: upgrade, use: "revive", least: 0, most: 0, run: revive, doc: "Take drain back"},
	}},
	{"Definitions", []command{
		{in: control, use: `export_definitions <file_path | "-"> [--format <json | erlang>]`, timed: true, least: 1, most: 1, run: exportDefinitions, doc: "Write everything that is defined to a file, or to standard output for -"},
		{in: control, use: `import_definitions <file_path | "-"> [--format <json | erlang>] [--skip-if-unchanged]`, timed: true, least: 0, most: 1, run: importDefinitions, doc: "Add what a definitions file says; without a file or with - from standard input"},
	}},
	{"The node", []command{
		{in: control, use: "await_startup", least: 0, most: 0, run: awaitStartup, doc: "Wait until the node serves clients", needs: nowhere},
		{in: control, use: "force_boot", least: 0, most: 0, run: forceBoot, doc: "Have the next start of a stopped node go on without the others of its cluster, which are lost", needs: nowhere},
		{in: control, use: "force_reset", least: 0, most: 0, run: forceReset, doc: "The same as reset, without asking the other nodes", needs: stopped},
		{in: both, use: "ping", timed: true, least: 0, most: 0, run: ping, doc: "Tell whether the node's process answers", needs: either},
		{in: control, use: "reset", least: 0, most: 0, run: reset, doc: "Have the node leave its cluster, and delete all that it has, messages included; stop_app first", needs: stopped},
		{in: control, use: "shutdown [--wait]", timed: true, least: 0, most: 0, run: shutdown, doc: "Stop the node's process and wait until it has ended", needs: either},
		{in: control, use: "start_app", least: 0, most: 0, run: startApp, doc: "Start the broker after stop_app", needs: either},
		{in: both, use: "status [--unit <unit>]", timed: true, least: 0, most: 0, run: status, doc: "Versions, memory, disk, alarms, totals and listeners of the node"},
		{in: control, use: "stop [--idempotent] [<pidfile>]", least: 0, most: 1, run: stop, doc: "Stop the node's process", needs: either},
		{in: control, use: "stop_app", least: 0, most: 0, run: stopApp, doc: "Stop the broker; its process goes on", needs: either},
		{in: both, use: "wait [<pidfile>] [--pid|-P <pid>]", timed: true, least: 0, most: 1, run: waitForNode, doc: "Wait until the process of a pid file has become a node that serves clients", needs: nowhere},
		{in: both, use: "report", least: 0, most: 0, run: report, doc: "All that the status, cluster_status, environment and list commands tell, for a colleague elsewhere"},
		{in: both, use: "environment", least: 0, most: 0, run: environment, doc: "All settings of the node", needs: either},
		{in: control, use: "rotate_logs", least: 0, most: 0, run: rotateLogs, doc: "Has nothing to do: SIGHUP opens log files again"},
		{in: control, use: "force_gc", timed: true, least: 0, most: 0, run: forceGC, doc: "Has nothing to do: memory is given back by itself"},
		{in: control, use: "set_disk_free_limit <disk_limit> | mem_relative <fraction>", least: 1, most: 2, run: setDiskFreeLimit, doc: "Change the setting disk-free-limit until the next start"},
		{in: control, use: "set_log_level <log_level>", least: 1, most: 1, run: setLogLevel, doc: "Change the setting log-level until the next start"},
		{in: control, use: "set_vm_memory_high_watermark <fraction> | absolute <value>", least: 1, most: 2, run: setMemoryLimit, doc: "Change the setting memory-limit until the next start"},
		{in: both, use: "list_feature_flags [<column> ...]", timed: true, least: 0, most: anyNumber, run: listFeatureFlags, doc: "The feature flags of RabbitMQ, which are all on"},
		{in: control, use: "enable_feature_flag <all | feature_flag>", least: 1, most: 1, run: enableFeatureFlag, doc: "Has nothing to do: all feature flags are on"},
		{in: control, use: "eval <expression>", least: 0, most: 1, run: eval, doc: "Knows a few expressions that scripts ask for, such as node().", needs: either},
	}},
	{"The cluster", []command{
		{in: control, use: "await_online_nodes <count>", timed: true, least: 1, most: 1, run: awaitOnlineNodes, doc: "Wait until so many nodes are in the cluster and run"},
		{in: control, use: "change_cluster_node_type <disc | ram>", least: 1, most: 1, run: changeNodeType, doc: "Has nothing to do: every node keeps its data on disk", needs: stopped},
		{in: both, use: "cluster_status", timed: true, least: 0, most: 0, run: clusterStatus, doc: "The nodes of the cluster, their versions, alarms and listeners"},
		{in: control, use: "forget_cluster_node [--offline] <existing_cluster_member_node>", least: 1, most: 1, run: forgetNode, doc: "Remove a node that will not come back from the cluster"},
		{in: control, use: "join_cluster [--disc|--ram] <existing_cluster_member>", least: 1, most: 1, run: joinCluster, doc: "Reset the node and have it join the cluster of another one, after stop_app", needs: stopped},
		{in: control, use: "set_cluster_name <name>", least: 1, most: 1, run: setClusterName, doc: "Give the cluster another name"},
	}},
	{"Health", []command{
		{in: diagnostics, use: "alarms", timed: true, least: 0, most: 0, run: alarms, doc: "The alarms that are on"},
		{in: diagnostics, use: "check_alarms", timed: true, least: 0, most: 0, run: checkAlarms, doc: "Fails while an alarm is on in the cluster"},
		{in: diagnostics, use: "check_certificate_expiration [--within <period>] [--unit <unit>]", least: 0, most: 0, run: checkCertificates, doc: "Fails when a certificate expires within that time"},
		{in: diagnostics | queues, use: "check_if_node_is_mirror_sync_critical", timed: true, least: 0, most: 0, run: checkMirrors, doc: "Fails when a queue's only copy in sync is on this node"},
		{in: diagnostics | queues, use: "check_if_node_is_quorum_critical", timed: true, least: 0, most: 0, run: checkQuorum, doc: "Fails when a quorum queue needs this node"},
		{in: diagnostics, use: "check_local_alarms", timed: true, least: 0, most: 0, run: checkLocalAlarms, doc: "Fails while an alarm is on on the node"},
		{in: diagnostics, use: "check_port_connectivity", timed: true, least: 0, most: 0, run: checkPorts, doc: "Connects to every port that the node listens on"},
		{in: diagnostics, use: "check_port_listener <port>", timed: true, least: 1, most: 1, run: checkPort, doc: "Fails when the node does not listen on a port"},
		{in: diagnostics, use: "check_protocol_listener <protocol>", timed: true, least: 1, most: 1, run: checkProtocol, doc: "Fails when the node does not listen for a protocol"},
		{in: diagnostics, use: "check_running", timed: true, least: 0, most: 0, run: checkRunning, doc: "Fails when the broker does not run", needs: either},
		{in: diagnostics, use: "check_virtual_hosts", timed: true, least: 0, most: 0, run: checkVhosts, doc: "Fails when a virtual host is down"},
		{in: diagnostics, use: "is_booting", timed: true, least: 0, most: 0, run: isBooting, doc: "Whether the node is starting", needs: either},
		{in: diagnostics, use: "is_running", timed: true, least: 0, most: 0, run: isRunning, doc: "Whether the broker runs", needs: either},
		{in: diagnostics, use: "listeners", timed: true, least: 0, most: 0, run: listeners, doc: "Where the node listens"},
		{in: diagnostics, use: "log_location [--all|-a]", timed: true, least: 0, most: 0, run: logLocation, doc: "Where the node's log lines go", needs: either},
		{in: diagnostics, use: "memory_breakdown [--unit <unit>]", timed: true, least: 0, most: 0, run: memoryBreakdown, doc: "Where the node's memory is"},
		{in: both, use: "node_health_check", timed: true, least: 0, most: 0, run: nodeHealthCheck, doc: "Fails while an alarm is on on the node"},
		{in: diagnostics, use: "server_version", timed: true, least: 0, most: 0, run: serverVersion, doc: "The RabbitMQ release that the node stands for", needs: either},
		{in: diagnostics, use: "erlang_version", timed: true, least: 0, most: 0, run: erlangVersion, doc: "The Erlang release that the node stands for", needs: either},
	}},
	{"Plugins", []command{
		{in: plugins, use: "disable <plugin1> [ <plugin2>] | --all [--offline] [--online]", least: 0, most: anyNumber, run: disablePlugins, doc: "Takes plugins off the list; rabbitmq_management and rabbitmq_prometheus close their ports", needs: nowhere},
		{in: plugins, use: "enable <plugin1> [ <plugin2>] | --all [--offline] [--online]", least: 0, most: anyNumber, run: enablePlugins, doc: "Puts plugins on the list; rabbitmq_management and rabbitmq_prometheus open their ports", needs: nowhere},
		{in: plugins, use: "is_enabled <plugin1> [ <plugin2>] [--offline] [--online]", least: 1, most: anyNumber, run: isEnabled, doc: "Fails when a plugin is not built in, or is off", needs: nowhere},
		{in: plugins, use: "list [pattern] [--verbose] [--minimal] [--enabled] [--implicitly-enabled]", least: 0, most: 1, run: listPlugins, doc: "The plugins of RabbitMQ that are built in", needs: nowhere, letters: map[string]string{"verbose": "v", "minimal": "m", "enabled": "E", "implicitly-enabled": "e"}},
		{in: plugins, use: "set <plugin1> [ <plugin2>] [--offline] [--online]", least: 0, most: anyNumber, run: setPlugins, doc: "Replaces the list", needs: nowhere},
	}},
	{"Moving over", []command{
		{in: amqpd, use: "migrate --from <amqp url> --from-http <http url> [--dry-run] [--ignore-delivery-limit]", least: 0, most: 0, run: migrateNode, doc: "Take over the definitions and then the messages of a RabbitMQ node; where it was stopped it goes on"},
	}},
	{"Help", []command{
		{in: all, use: "help (<command> | [--list-commands])", least: 0, most: 1, doc: "What a command does, or all of them", needs: nowhere},
		{in: all, use: "version", least: 0, most: 0, run: version, doc: "The RabbitMQ release that these commands are like", needs: nowhere},
	}},
}
