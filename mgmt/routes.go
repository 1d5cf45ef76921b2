package mgmt

import (
	"amqpd/internal/broker"
)

// route is one method of one path.
type route struct {
	method string
	path   string // "{name}" is a variable; access checks look at "{vhost}"
	access access
	media  media
	handle func(*call) error // responds, or returns an error for writeError
	doc    string            // one line for the reference, without a full stop
}

// routes lists every method of every path. Access checks, the Allow header, 405 responses, the
// reference page and the OpenAPI document are derived from it. GET implies HEAD, and every path
// supports OPTIONS.
var routes = []route{
	// Logins and sessions (auth.go, http_session.go).
	{"GET", "/api/whoami", anyLogin, 0, whoami, "The name and tags of the current user"},
	{"GET", "/api/auth", open, 0, authSettings, "Login options of the console"},
	{"GET", "/api/login/oauth", open, 0, beginSignOn, "Send a browser to the identity provider, and back to the URL in the parameter console"},
	{"POST", "/api/login", open, formIn, postLogin, "Start a browser session from the form fields username and password; sets a cookie"},
	{"DELETE", "/api/login", open, 0, deleteLogin, "End the session"},
	{"GET", "/api/auth/hash_password/{password}", administrator, 0, getPasswordHash, "Hash a password for the password_hash of a user"},
	{"POST", "/api/auth/hash_password", administrator, 0, postPasswordHash, "Hash a password without putting it into the URL: {\"password\":\"secret\"}"},
	{"DELETE", "/api/auth/cache/{node}", administrator, 0, onNode(clearLoginCache), "Drop the cached answers of login backends"},
	{"GET", "/api/auth/attempts/{node}", monitor, live | listOut, onNode(loginAttempts), "Successful and failed logins, by protocol"},
	{"DELETE", "/api/auth/attempts/{node}", monitor, 0, onNode(resetLoginAttempts), "Reset the login counts"},
	{"GET", "/api/auth/attempts/{node}/source", monitor, listOut, onNode(attemptSources), "Logins by address and user; not counted, so always empty"},
	{"DELETE", "/api/auth/attempts/{node}/source", monitor, 0, onNode(attemptSources), "Accepted, but has no effect"},

	// Documentation and tools (reference.go).
	{"GET", "/api/index.html", open, anyOut, referencePage, "This page"},
	{"GET", "/api/openapi.json", open, 0, openAPI, "This page as an OpenAPI document"},
	{"GET", "/cli/index.html", open, anyOut, toolPage, "Where to get the command line tool"},
	{"GET", "/cli/rabbitmqadmin", open, anyOut, tool, "The command line tool, a Python program"},

	// The cluster (cluster.go, features.go).
	{"GET", "/api/extensions", anyLogin, 0, extensions, "Console extensions provided by plugins"},
	{"GET", "/api/feature-flags", administrator, live | listOut, listFeatureFlags, "RabbitMQ's feature flags; all are enabled"},
	{"PUT", "/api/feature-flags/{name}/enable", administrator, jsonIn | anyOut, enableFeatureFlag, "Enable a feature flag; all are already enabled"},
	{"GET", "/api/deprecated-features", monitor, listOut, listDeprecatedFeatures, "The deprecated features of RabbitMQ that amqpd lacks"},
	{"GET", "/api/deprecated-features/used", monitor, listOut, listUsedDeprecatedFeatures, "Deprecated features in use; always empty"},
	{"POST", "/api/rebalance/queues", administrator, anyOut, rebalance, "Rebalance queues across the nodes"},
	{"GET", "/api/rebalance/queues/preview", monitor, live, getRebalancePreview, "What a rebalance of all queues would move; not in RabbitMQ"},
	{"GET", "/api/cluster", monitor, live, getCluster, "Each node's role and state, and the queues that depend on it; not in RabbitMQ"},
	{"GET", "/api/cluster/timeline", monitor, 0, onQueriedNode(getFailovers), "The latest failovers, as this node or node=NAME saw them; not in RabbitMQ"},
	{"GET", "/api/upgrade", monitor, 0, getUpgrade, "Whether the upgrade is held, and the protections that wait; not in RabbitMQ"},
	{"POST", "/api/upgrade/finalize", administrator, anyOut, finalizeUpgrade, "End the hold of an upgrade, after which no node can go back; not in RabbitMQ"},
	{"GET", "/api/closed", anyLogin, live, getClosed, "Whether the cluster is closed to clients, by whom and why; not in RabbitMQ"},
	{"PUT", "/api/closed", administrator, 0, putClosed, "End and refuse all clients, and pause links: {\"reason\":\"...\"}; not in RabbitMQ"},
	{"DELETE", "/api/closed", administrator, 0, deleteClosed, "Reopen a closed cluster; not in RabbitMQ"},
	{"GET", "/api/cluster-name", anyLogin, live, clusterName, "The cluster's name"},
	{"PUT", "/api/cluster-name", administrator, 0, putClusterName, "Rename the cluster: {\"name\":\"...\"}"},

	// The node's settings (settings.go).
	{"GET", "/api/settings", monitor, listOut, onQueriedNode(listSettings), "The settings of this node, or of node=NAME, and which can change at runtime"},
	{"GET", "/api/settings/{name}", monitor, 0, onQueriedNode(setting), "One setting"},
	{"PUT", "/api/settings/{name}", administrator, 0, onQueriedNode(putSetting), "Change a setting until the next start: {\"value\":\"2GiB\"}"},

	// Muted findings (findings_mute.go).
	{"PUT", "/api/health/mutes/{id}", policies, 0, putMute, "Mute a finding for a time: {\"seconds\":3600,\"reason\":\"...\"}; not in RabbitMQ"},
	{"DELETE", "/api/health/mutes/{id}", policies, 0, deleteMute, "End the muting of a finding; not in RabbitMQ"},

	// The timeline and the audit trail (timeline.go, audit.go).
	{"GET", "/api/timeline", anyLogin, 0, getTimeline, "What has happened on all nodes, as far as you may see it; paged, newest first; not in RabbitMQ"},
	{"GET", "/api/audit", administrator, 0, onQueriedNode(getAudit), "Search the audit trail of this node, or of node=NAME; paged, newest first; not in RabbitMQ"},

	// Virtual hosts (vhosts.go).
	{"GET", "/api/vhosts", anyLogin, live | pagedOut, vhosts, "All virtual hosts that you may see; paged"},
	{"GET", "/api/vhosts/{vhost}", administrator, live, vhost, "One virtual host"},
	{"PUT", "/api/vhosts/{vhost}", administrator, 0, putVhost, "Create or update a virtual host: description, tags, tracing, default_queue_type"},
	{"DELETE", "/api/vhosts/{vhost}", administrator, 0, deleteVhost, "Delete a virtual host with everything in it; 412 if it is protected"},
	{"POST", "/api/vhosts/{vhost}/deletion/protection", administrator, anyOut, protectVhost, "Protect a virtual host from deletion"},
	{"DELETE", "/api/vhosts/{vhost}/deletion/protection", administrator, anyOut, protectVhost, "Lift the protection from deletion"},
	{"POST", "/api/vhosts/{vhost}/start/{node}", administrator, anyOut, startVhost, "Start a virtual host on a node"},
	{"GET", "/api/vhosts/{vhost}/permissions", administrator, live | listOut, vhostPermissions, "All permissions in a virtual host"},
	{"GET", "/api/vhosts/{vhost}/topic-permissions", administrator, live | listOut, vhostTopicPermissions, "All topic permissions in a virtual host"},
	{"GET", "/api/disk-use", vhostOrMonitor, 0, getDiskUse, "Stored bytes and quotas by virtual host, the 100 largest queues, and each node's files; not in RabbitMQ"},
	{"GET", "/api/disk-use/{vhost}", vhostOrMonitor, 0, getDiskUse, "Disk use of one virtual host; not in RabbitMQ"},
	{"GET", "/api/limit-use", anyLogin, live | listOut, getLimitUse, "The use of every limit that you may see, and when certificates expire; not in RabbitMQ"},
	{"GET", "/api/vhost-limits", vhostOrMonitor, live | listOut, vhostLimits, "The limits of all virtual hosts"},
	{"GET", "/api/vhost-limits/{vhost}", vhostOrMonitor, live | listOut, vhostLimits, "The limits of one virtual host"},
	{"PUT", "/api/vhost-limits/{vhost}/{name}", administrator, jsonIn | anyOut, putVhostLimit, "Set max-connections, max-queues, max-stored-bytes or max-publish-rate: {\"value\":100}"},
	{"DELETE", "/api/vhost-limits/{vhost}/{name}", administrator, anyOut, deleteVhostLimit, "Clear a limit of a virtual host"},

	// Shovels and other links (links.go, federation.go).
	{"GET", "/api/links", monitor, listOut, listLinks, "Shovels and federation links, with state, counters and last error; not in RabbitMQ"},
	{"GET", "/api/links/{vhost}", monitor, listOut, listLinks, "The same in one virtual host"},
	{"GET", "/api/shovels", monitor, listOut, listShovels, "The status of all shovels"},
	{"GET", "/api/shovels/{vhost}", monitor, listOut, listShovels, "The same in one virtual host"},
	{"GET", "/api/shovels/vhost/{vhost}/{name}", monitor, listOut, getShovel, "The status of one shovel, as a list; from generation 4 on its parameter, without logins"},
	{"DELETE", "/api/shovels/vhost/{vhost}/{name}", policies, 0, deleteShovel, "Delete a dynamic shovel"},
	{"DELETE", "/api/shovels/vhost/{vhost}/{name}/restart", policies, 0, restartShovel, "Restart a dynamic shovel"},
	{"PUT", "/api/shovels/vhost/{vhost}/{name}/pause", policies, 0, pauseShovel(true), "Stop a dynamic shovel until it is resumed; not in RabbitMQ"},
	{"PUT", "/api/shovels/vhost/{vhost}/{name}/resume", policies, 0, pauseShovel(false), "Start a paused shovel; not in RabbitMQ"},
	{"GET", "/api/federation-links", monitor, listOut, listFederationLinks, "The status of all federation links"},
	{"GET", "/api/federation-links/{vhost}", monitor, listOut, listFederationLinks, "The same in one virtual host"},
	{"GET", "/api/federation-links/state/down", monitor, listOut, listDownFederationLinks, "The federation links that are not running"},
	{"GET", "/api/federation-links/{vhost}/state/down", monitor, listOut, listDownFederationLinks, "The same in one virtual host"},
	{"DELETE", "/api/federation-links/vhost/{vhost}/{id}/{node}/restart", policies, 0, restartFederationLink, "Restart a federation link"},

	// Users and permissions (users.go, permissions.go).
	{"GET", "/api/users", administrator, live | pagedOut, users, "All users; paged"},
	{"GET", "/api/users/without-permissions", administrator, live | listOut, usersWithoutPermissions, "Users without access to any virtual host"},
	{"POST", "/api/users/bulk-delete", administrator, 0, bulkDeleteUsers, "Delete several users: {\"users\":[\"a\",\"b\"]}"},
	{"GET", "/api/users/{user}", administrator, live, user, "One user"},
	{"PUT", "/api/users/{user}", administrator, 0, putUser, "Create or update a user: tags, and password or password_hash"},
	{"DELETE", "/api/users/{user}", administrator, 0, deleteUser, "Delete a user"},
	{"GET", "/api/users/{user}/permissions", administrator, live | listOut, userPermissions, "All permissions of a user"},
	{"GET", "/api/users/{user}/topic-permissions", administrator, live | listOut, userTopicPermissions, "All topic permissions of a user"},
	{"GET", "/api/users/{user}/queues", administrator, pagedOut, getUserQueues, "The exclusive queues of a user's connections"},
	{"GET", "/api/user-limits", anyLogin, live | listOut, userLimits, "The limits of all users"},
	{"GET", "/api/user-limits/{user}", anyLogin, live | listOut, userLimits, "The limits of one user"},
	{"PUT", "/api/user-limits/{user}/{name}", administrator, jsonIn | anyOut, putUserLimit, "Set max-connections, max-channels or max-publish-rate: {\"value\":100}"},
	{"DELETE", "/api/user-limits/{user}/{name}", administrator, anyOut, deleteUserLimit, "Clear a limit of a user; the name all clears every one"},
	{"GET", "/api/permissions", administrator, live | listOut, permissions, "All permissions"},
	{"GET", "/api/permissions/{vhost}/{user}", administrator, live, permission, "A user's permissions in a virtual host"},
	{"PUT", "/api/permissions/{vhost}/{user}", administrator, 0, putPermission, "Grant: {\"configure\":\".*\",\"write\":\".*\",\"read\":\".*\"}"},
	{"DELETE", "/api/permissions/{vhost}/{user}", administrator, 0, deletePermission, "Revoke"},
	{"GET", "/api/topic-permissions", administrator, live | listOut, topicPermissions, "All topic permissions"},
	{"GET", "/api/topic-permissions/{vhost}/{user}", administrator, live | listOut, topicPermission, "The topic permissions of a user in a virtual host"},
	{"PUT", "/api/topic-permissions/{vhost}/{user}", administrator, 0, putTopicPermission, "Narrow: {\"exchange\":\"amq.topic\",\"write\":\"^a\",\"read\":\".*\"}"},
	{"DELETE", "/api/topic-permissions/{vhost}/{user}", administrator, 0, deleteTopicPermissions, "Clear all topic permissions of a user in a virtual host"},
	{"GET", "/api/topic-permissions/{vhost}/{user}/{exchange}", administrator, live | listOut, topicPermission, "The topic permissions of a user in a virtual host; the exchange is ignored"},
	{"DELETE", "/api/topic-permissions/{vhost}/{user}/{exchange}", administrator, 0, deleteTopicPermission, "Clear the topic permission for one exchange"},

	// Policies and parameters (policies.go, parameters.go).
	{"GET", "/api/policies", vhostLogin, live | listOut, userPolicies.list, "All policies"},
	{"GET", "/api/policies/{vhost}", vhostLogin, live | listOut, userPolicies.list, "The policies of a virtual host"},
	{"GET", "/api/policies/{vhost}/{name}", policies, live, userPolicies.get, "One policy"},
	{"PUT", "/api/policies/{vhost}/{name}", policies, 0, userPolicies.put, "Create or update a policy: pattern, definition, priority, apply-to"},
	{"DELETE", "/api/policies/{vhost}/{name}", policies, 0, userPolicies.delete, "Delete a policy"},
	{"GET", "/api/operator-policies", vhostLogin, live | listOut, operatorPolicies.list, "All operator policies"},
	{"GET", "/api/operator-policies/{vhost}", vhostLogin, live | listOut, operatorPolicies.list, "The operator policies of a virtual host"},
	{"GET", "/api/operator-policies/{vhost}/{name}", administrator, live, operatorPolicies.get, "One operator policy"},
	{"PUT", "/api/operator-policies/{vhost}/{name}", administrator, jsonIn, operatorPolicies.put, "Create or update an operator policy: pattern, definition, priority, apply-to"},
	{"DELETE", "/api/operator-policies/{vhost}/{name}", administrator, 0, operatorPolicies.delete, "Delete an operator policy"},
	{"GET", "/api/policy-keys", anyLogin, listOut, getPolicyKeys, "The supported policy keys and queue and exchange arguments, with their types; not in RabbitMQ"},
	{"GET", "/api/parameters", policies, live | listOut, parameters, "All runtime parameters"},
	{"GET", "/api/parameters/{component}", policies, live | listOut, parameters, "The runtime parameters of a component"},
	{"GET", "/api/parameters/{component}/{vhost}", policies, live | listOut, parameters, "The same in one virtual host"},
	{"GET", "/api/parameters/{component}/{vhost}/{name}", policies, live, parameter, "One runtime parameter"},
	{"PUT", "/api/parameters/{component}/{vhost}/{name}", policies, 0, putParameter, "Set a runtime parameter: {\"value\":...}"},
	{"DELETE", "/api/parameters/{component}/{vhost}/{name}", policies, 0, deleteParameter, "Clear a runtime parameter"},
	{"GET", "/api/global-parameters", policies, live | listOut, globalParameters, "All global parameters"},
	{"GET", "/api/global-parameters/{name}", policies, live, globalParameter, "One global parameter"},
	{"PUT", "/api/global-parameters/{name}", policies, 0, putGlobalParameter, "Set a global parameter: {\"value\":...}"},
	{"DELETE", "/api/global-parameters/{name}", policies, 0, deleteGlobalParameter, "Clear a global parameter"},

	// Bindings (bindings.go).
	{"GET", "/api/bindings", vhostLogin, live | listOut, bindings, "All bindings"},
	{"GET", "/api/bindings/{vhost}", vhostLogin, live | listOut, bindings, "The bindings of a virtual host"},
	{"GET", "/api/bindings/{vhost}/e/{source}/{type}/{destination}", vhostLogin, live | listOut, bindingsBetween, "The bindings between an exchange and a queue (type q) or exchange (type e)"},
	{"POST", "/api/bindings/{vhost}/e/{source}/{type}/{destination}", vhostLogin, 0, postBinding, "Bind: {\"routing_key\":\"\",\"arguments\":{}}"},
	{"GET", "/api/bindings/{vhost}/e/{source}/{type}/{destination}/{properties}", vhostLogin, live, binding, "One binding, by its properties_key"},
	{"DELETE", "/api/bindings/{vhost}/e/{source}/{type}/{destination}/{properties}", vhostLogin, 0, deleteBinding, "Unbind"},
	{"GET", "/api/queues/{vhost}/{name}/bindings", vhostLogin, live | listOut, queueBindings, "The bindings to a queue"},
	{"GET", "/api/exchanges/{vhost}/{name}/bindings/source", vhostLogin, live | listOut, exchangeIsSource, "The bindings from an exchange"},
	{"GET", "/api/exchanges/{vhost}/{name}/bindings/destination", vhostLogin, live | listOut, exchangeIsDestination, "The bindings to an exchange"},

	// Definitions (definitions.go).
	{"GET", "/api/definitions", administrator, queryLogin, exportDefinitions, "Export all definitions; ?download=NAME saves them as a file"},
	{"POST", "/api/definitions", administrator, uploadIn | largeIn | queryLogin, importDefinitions, "Import a definitions file; nothing is removed"},
	{"GET", "/api/definitions/{vhost}", administrator, queryLogin, exportDefinitions, "Export the definitions of a virtual host"},
	{"POST", "/api/definitions/{vhost}", administrator, uploadIn | largeIn | queryLogin, importDefinitions, "Import a definitions file into a virtual host"},
	{"POST", "/api/import-plan", administrator, uploadIn | largeIn, planImport, "What an import of a definitions file would do; not in RabbitMQ"},
	{"POST", "/api/import-plan/{vhost}", administrator, uploadIn | largeIn, planImport, "What an import into a virtual host would do; not in RabbitMQ"},
	{"GET", "/api/all-configuration", administrator, queryLogin, exportDefinitions, "The old name of /api/definitions"},
	{"POST", "/api/all-configuration", administrator, uploadIn | largeIn | queryLogin, importDefinitions, "The old name of /api/definitions"},

	// Previews of changes (preview_changes.go).
	{"POST", "/api/preview/policies/{vhost}/{name}", policies, 0, userPolicies.previewPut, "What setting this policy would do to each queue; not in RabbitMQ"},
	{"POST", "/api/preview/policies/{vhost}/{name}/deletion", policies, 0, userPolicies.previewDelete, "What deleting the policy would do; not in RabbitMQ"},
	{"POST", "/api/preview/operator-policies/{vhost}/{name}", administrator, jsonIn, operatorPolicies.previewPut, "What setting this operator policy would do; not in RabbitMQ"},
	{"POST", "/api/preview/operator-policies/{vhost}/{name}/deletion", administrator, 0, operatorPolicies.previewDelete, "What deleting the operator policy would do; not in RabbitMQ"},
	{"POST", "/api/preview/queues/{vhost}/{queue}/arguments", vhostLogin, 0, previewArguments, "What changing the queue's arguments would do; not in RabbitMQ"},
	{"POST", "/api/preview/queues/{vhost}/{queue}/transfers", vhostLogin, jsonIn, onQueueNode(previewTransfer), "How many messages a transfer would take, where they would go and what could drop them there; not in RabbitMQ"},
	{"POST", "/api/preview/shovels/{vhost}/{name}", policies, 0, previewShovel, "What setting this shovel would start and discard; not in RabbitMQ"},
	{"POST", "/api/preview/shovels/{vhost}/{name}/deletion", policies, 0, previewShovelDeletion, "The messages that deleting the shovel would discard; not in RabbitMQ"},
	{"POST", "/api/preview/shovels/{vhost}/{name}/pause", policies, 0, previewShovelPause, "Whether pausing the shovel would discard messages; not in RabbitMQ"},
	{"POST", "/api/preview/queues/{vhost}/{queue}/deletion", vhostLogin, 0, previewQueueDeletion, "Which queues would lose their dead-letter route without this queue; not in RabbitMQ"},
	{"POST", "/api/preview/exchanges/{vhost}/{exchange}/deletion", vhostLogin, 0, previewExchangeDeletion, "The same for an exchange; not in RabbitMQ"},
	{"POST", "/api/preview/bindings/{vhost}/e/{source}/{type}/{destination}/{properties}/deletion", vhostLogin, 0, previewUnbinding, "The same for a binding; not in RabbitMQ"},
	{"POST", "/api/preview/vhosts/{vhost}/deletion", administrator, 0, previewVhostDeletion, "Which shovels and federation upstreams depend on the virtual host; not in RabbitMQ"},
	{"POST", "/api/preview/definitions", administrator, uploadIn | largeIn, previewImport, "What an import of a definitions file would do to each queue; not in RabbitMQ"},
	{"POST", "/api/preview/definitions/{vhost}", administrator, uploadIn | largeIn, previewImport, "The same for an import into a virtual host; not in RabbitMQ"},
	{"GET", "/api/preview/pattern/{vhost}", policies, 0, getPatternMatches, "How many queues and exchanges a policy's pattern would match; not in RabbitMQ"},
	{"GET", "/api/preview/exchanges/{vhost}/{exchange}/routing", vhostLogin, 0, getRouting, "Where a message would go, and why; not in RabbitMQ"},
	{"GET", "/api/preview/queues/{vhost}/{queue}/mirroring", policies, 0, getMirroringProposal, "A policy that would give one queue three replicas and keep its other settings; not in RabbitMQ"},

	// Topology as code (topology.go, topology_plan.go, topology_batch.go).
	{"GET", "/api/topology/export/{vhost}", policies, 0, exportTopology, "A virtual host's objects without defaults and passwords; used by amqpd export; not in RabbitMQ"},
	{"POST", "/api/topology/plan", anyLogin, jsonIn | largeIn, planTopology, "The changes that make the broker match a file, and their losses; for a policymaker, or with check for monitoring; used by amqpd apply; not in RabbitMQ"},
	{"PUT", "/api/topology/ownership", policies, jsonIn | largeIn, putOwnership, "Record that a name owns the objects of a file; used by amqpd apply; not in RabbitMQ"},
	{"POST", "/api/topology/batch", policies, jsonIn | largeIn, onQueriedNode(postBatch), "Make many requests to one route with one commit, on this node or on node=NAME; used by amqpd apply; not in RabbitMQ"},

	// Standbys (standbys.go).
	{"GET", "/api/standbys", monitor, 0, getStandbys, "The last report of each standby, with its state; not in RabbitMQ"},
	{"PUT", "/api/standbys/{id}", administrator, jsonIn, putStandby, "Store a standby's report; used by amqpd standby; not in RabbitMQ"},

	// The bin (bin.go).
	{"GET", "/api/bin", anyLogin, 0, getBin, "The removals that can be undone, newest first; the header Amqpd-Missing-Nodes names nodes that did not answer; not in RabbitMQ"},
	{"POST", "/api/bin/{id}/undo", anyLogin, 0, undoRemoval, "Undo a removal; 409, with the same counts, unless all is back; not in RabbitMQ"},
	{"POST", "/api/bin/{id}/preview", anyLogin, 0, previewUndo, "What the undo of a removal would do to the definitions, and what that would cost; not in RabbitMQ"},
	{"POST", "/api/bin/forget/{vhost}", anyLogin, 0, forgetMatches, "Erase the messages that match from the bins of all nodes, and count those that remain elsewhere; not in RabbitMQ"},
	{"GET", "/api/find/{vhost}", anyLogin, 0, getFind, "Search the queues, delayed exchanges, streams and bins for messages, for about a second; not in RabbitMQ"},
	{"DELETE", "/api/bin/{id}", anyLogin, 0, forgetRemoval, "Erase a removal, or with conditions the messages in it that match; not in RabbitMQ"},

	// Backups (backup.go).
	{"GET", "/api/backup", administrator, anyOut, getBackup, "A tar file with all definitions and messages; ?partial=true leaves out nodes that are down, and ?vhost=NAME all other virtual hosts; not in RabbitMQ"},
	{"POST", "/api/backup/increment", administrator, largeIn | anyOut, offWitness(postIncrement), "An archive with what a standby lacks, compressed with zstd; used by amqpd standby; not in RabbitMQ"},
	{"POST", "/api/restore/queues/{vhost}/{queue}", administrator, blockIn | anyOut, onQueueLeader(restoreMessages), "Add a block of a backup to a queue; used by amqpd restore; not in RabbitMQ"},
	{"POST", "/api/restore/exchanges/{vhost}/{exchange}", administrator, blockIn | anyOut, onFirstNode(restoreMessages), "Add a block of a backup to a delayed exchange; used by amqpd restore; not in RabbitMQ"},
	{"POST", "/api/restore/retained/{vhost}", administrator, blockIn | anyOut, onFirstNode(restoreRetained), "Retain the messages in a block of a backup; used by amqpd restore; not in RabbitMQ"},
	{"POST", "/api/restore/wills/{vhost}", administrator, blockIn | anyOut, onFirstNode(restoreWills), "The same for delayed wills"},
	{"POST", "/api/restore/sessions/{vhost}", administrator, blockIn | anyOut, onFirstNode(restoreSessions), "The same for session states; used by amqpd migrate"},
	{"GET", "/api/backup/state", administrator, anyOut, offWitness(getState), "A tar file with remembered keys, retained messages, wills and session states; used by amqpd migrate; not in RabbitMQ"},
	{"GET", "/api/restore", administrator, 0, getRestore, "What restores hold and have loaded; not in RabbitMQ"},
	{"POST", "/api/restore/begin", administrator, 0, beginRestore, "Pause all links, and keep clients out of what is restored; used by amqpd restore; not in RabbitMQ"},
	{"POST", "/api/restore/positions", administrator, 0, restorePositions, "Set the positions of shovels in the streams of other brokers; used by amqpd restore; not in RabbitMQ"},
	{"POST", "/api/restore/records", administrator, 0, restoreRecords, "Add an archive's records of ownership and consumers; used by amqpd restore; not in RabbitMQ"},
	{"POST", "/api/restore/end", administrator, 0, endRestore, "Undo begin, except for the listed links; used by amqpd restore; not in RabbitMQ"},
	{"POST", "/api/restore/resume-links", administrator, 0, resumeLinks, "Start all links that a restore has paused; not in RabbitMQ"},

	// Nodes and their statistics (overview.go, nodes.go, nodes_memory.go).
	{"GET", "/api/overview", anyLogin, live, getOverview, "Totals, rates, listeners and versions"},
	{"GET", "/api/version", open, 0, getVersion, "The RabbitMQ version that the node announces"},
	{"GET", "/api/message-sizes", monitor, 0, getMessageSizes, "A histogram of the bodies published to the running nodes since they started; not in RabbitMQ"},
	{"GET", "/api/nodes", monitor, live | listOut, getNodes, "The nodes of the cluster"},
	{"GET", "/api/nodes/{node}", monitor, live, getNode, "One node; memory=true and binary=true add memory breakdowns"},
	{"DELETE", "/api/nodes/{node}", administrator, anyOut, deleteNode, "Permanently remove a node that is down; queues=true deletes the queues that only it has"},
	{"POST", "/api/nodes/{node}/actions", administrator, jsonIn, postNodeAction, "Prepare a node for shutdown: {\"action\":\"drain\"}; \"move_queues\":true also moves its queues without replicas; revive undoes a drain; leave also moves all its replicas away; depart then stops and removes it; not in RabbitMQ"},
	{"GET", "/api/nodes/{node}/preview", monitor, live, getNodePreview, "What action=drain, revive, leave or remove would do to each queue; not in RabbitMQ"},
	{"GET", "/api/nodes/{node}/memory", monitor, live, getMemory, "A node's memory breakdown, in bytes"},
	{"GET", "/api/nodes/{node}/memory/relative", monitor, live, getMemoryShares, "A node's memory breakdown, in percent"},
	{"GET", "/api/nodes/{node}/memory/ets", monitor, 0, getTables, "Memory of Erlang's tables: none"},
	{"GET", "/api/nodes/{node}/memory/ets/relative", monitor, 0, getTables, "Memory of Erlang's tables: none"},
	{"GET", "/api/nodes/{node}/memory/ets/{filter}", monitor, 0, getTables, "Memory of Erlang's tables: none"},
	{"GET", "/api/nodes/{node}/memory/ets/{filter}/relative", monitor, 0, getTables, "Memory of Erlang's tables: none"},
	{"DELETE", "/api/reset", administrator, 0, onEachNode(deleteStatistics), "Discard the history of all statistics"},
	{"DELETE", "/api/reset/{node}", administrator, 0, onNode(deleteStatistics), "Discard the history of one node's statistics"},

	// Where messages go (trace.go, fate.go).
	{"GET", "/api/trace/{vhost}", vhostLogin, anyOut, getTrace, "Server-sent events: each step of the messages that match a filter, on all nodes; not in RabbitMQ"},
	{"GET", "/api/refusals", ownOrMonitor, 0, getRefusals, "The errors that clients have got recently; not in RabbitMQ"},
	{"GET", "/api/unroutable", anyLogin, 0, getUnroutable, "The latest unroutable keys, with their exchanges and senders; not in RabbitMQ"},
	{"GET", "/api/unroutable/{vhost}", vhostLogin, 0, getUnroutable, "The same in one virtual host; not in RabbitMQ"},

	// Live updates (live_events.go).
	{"GET", "/api/events", anyLogin, anyOut, getEvents, "Server-sent events: changes to the responses of topic=PATH (repeatable), and creation and deletion of objects=KINDS"},

	// Clients (connections.go, channels.go, consumers.go).
	{"GET", "/api/connections", ownOrMonitor, live | pagedOut, getConnections, "Open connections"},
	{"GET", "/api/connections/{connection}", ownOrMonitor, live, getConnection, "One connection"},
	{"DELETE", "/api/connections/{connection}", ownOrMonitor, 0, deleteConnection, "Close a connection; header X-Reason tells the client why"},
	{"GET", "/api/connections/{connection}/channels", ownOrMonitor, live | listOut, getConnectionChannels, "The channels of a connection"},
	{"GET", "/api/connections/{connection}/sessions", ownOrMonitor, live | listOut, getConnectionSessions, "The sessions and links of an AMQP 1.0 connection"},
	{"GET", "/api/connections/username/{user}", ownOrMonitor, live | pagedOut, getUserConnections, "The connections of a user"},
	{"DELETE", "/api/connections/username/{user}", ownOrMonitor, 0, onEachNode(deleteUserConnections), "Close all connections of a user"},
	{"GET", "/api/vhosts/{vhost}/connections", vhostLogin, live | pagedOut, getConnections, "The connections of a virtual host"},
	{"GET", "/api/vhosts/{vhost}/channels", vhostLogin, live | pagedOut, getChannels, "The channels of a virtual host"},
	{"GET", "/api/channels", ownOrMonitor, live | pagedOut, getChannels, "Open channels"},
	{"GET", "/api/channels/{channel}", ownOrMonitor, live, getChannel, "One channel, with its consumers"},
	{"GET", "/api/consumers", ownOrMonitor, live | listOut, getConsumers, "Consumers"},
	{"GET", "/api/consumers/{vhost}", ownOrMonitor, live | listOut, getConsumers, "The consumers of a virtual host"},

	// Exchanges and queues (exchanges.go, queues.go, queues_write.go, messages.go).
	{"GET", "/api/exchanges", anyLogin, live | pagedOut, getExchanges, "Exchanges"},
	{"GET", "/api/exchanges/{vhost}", vhostLogin, live | pagedOut, getExchanges, "The exchanges of a virtual host"},
	{"GET", "/api/exchanges/{vhost}/{exchange}", vhostLogin, live, getExchange, "One exchange"},
	{"PUT", "/api/exchanges/{vhost}/{exchange}", vhostLogin, 0, putExchange, "Declare an exchange"},
	{"DELETE", "/api/exchanges/{vhost}/{exchange}", vhostLogin, 0, deleteExchange, "Delete an exchange; if-unused=true only if it is the source of no binding"},
	{"POST", "/api/exchanges/{vhost}/{exchange}/publish", vhostLogin, messageIn, postPublish, "Publish a message"},
	{"POST", "/api/exchanges/{vhost}/{exchange}/messages", vhostLogin, messageIn, postExactMessage, "Publish a message in the exact form of amqpd publish --json; not in RabbitMQ"},
	{"GET", "/api/queues", anyLogin, live | pagedOut, getQueues, "Queues"},
	{"GET", "/api/queues/detailed", anyLogin, live | pagedOut, getDetailedQueues, "The same, as amqpd lists queues with all their fields anyway"},
	{"GET", "/api/queues/{vhost}", vhostLogin, live | pagedOut, getQueues, "The queues of a virtual host"},
	{"GET", "/api/queues/{vhost}/{queue}", vhostLogin, live, getQueue, "One queue, with its consumers"},
	{"PUT", "/api/queues/{vhost}/{queue}", vhostLogin, 0, putQueue, "Declare a queue"},
	{"DELETE", "/api/queues/{vhost}/{queue}", vhostLogin, 0, deleteQueue, "Delete a queue; if-empty=true, if-unused=true, max-messages=N"},
	{"PATCH", "/api/queues/{vhost}/{queue}/arguments", vhostLogin, 0, patchArguments, "Change the arguments of an existing queue; null removes one: {\"arguments\":{\"x-max-length\":100}}; not in RabbitMQ"},
	{"DELETE", "/api/queues/{vhost}/{queue}/contents", vhostLogin, 0, onQueueNode(deleteQueueContents), "Purge a queue's ready messages"},
	{"PUT", "/api/queues/{vhost}/{queue}/pause", vhostLogin, anyOut, pauseQueue(true), "Stop a queue's deliveries; publishing goes on; not in RabbitMQ"},
	{"PUT", "/api/queues/{vhost}/{queue}/resume", vhostLogin, anyOut, pauseQueue(false), "Resume a paused queue; not in RabbitMQ"},
	{"POST", "/api/queues/{vhost}/{queue}/messages", vhostLogin, jsonIn, onQueueNode(postMessageAction), "Delete, commit, roll back or deliver chosen messages: {\"action\":\"delete\",\"positions\":[7]}; not in RabbitMQ"},
	{"POST", "/api/queues/{vhost}/{queue}/get", vhostLogin, 0, onQueueNode(postGet), "Get messages from a queue"},
	{"GET", "/api/queues/{vhost}/{queue}/browse", vhostLogin, 0, onQueueNode(getBrowse), "Browse messages without consuming them: limit, cursor, order, state and filter conditions; not in RabbitMQ"},
	{"GET", "/api/queues/{vhost}/{queue}/counts", vhostLogin, anyOut, onQueueNode(getCounts), "Server-sent events: the matching messages, counted by death, routing key or header; not in RabbitMQ"},
	{"POST", "/api/queues/{vhost}/{queue}/transfers", vhostLogin, jsonIn, onQueueNode(postTransfer), "Move, copy, redrive or delete messages: {\"action\":\"move\",\"destination\":{\"queue\":\"q\"}}; not in RabbitMQ"},
	{"POST", "/api/queues/{vhost}/{queue}/actions", administrator, 0, postQueueAction, "Move a queue's leader: {\"action\":\"lead\",\"node\":\"...\"}; force_lead promotes an unsynced replica and loses the messages it lacks, unless another running replica has more; sync and cancel_sync are as in RabbitMQ"},

	// Replicas of quorum queues (replicas.go).
	{"GET", "/api/queues/quorum/{vhost}/{queue}/status", vhostLogin, listOut, getReplicas, "The replicas of a quorum queue"},
	{"POST", "/api/queues/quorum/{vhost}/{queue}/replicas/add", administrator, anyOut, postReplica, "Add a replica of a quorum queue on a node: {\"node\":\"...\"}"},
	{"DELETE", "/api/queues/quorum/{vhost}/{queue}/replicas/delete", administrator, anyOut, deleteReplica, "Remove the replica of a quorum queue from a node: {\"node\":\"...\"}"},
	{"POST", "/api/queues/quorum/replicas/on/{node}/grow", administrator, anyOut, postGrow, "Add replicas of quorum queues on a node: vhost_pattern, queue_pattern, strategy"},
	{"DELETE", "/api/queues/quorum/replicas/on/{node}/shrink", administrator, anyOut, deleteShrink, "Remove all quorum queue replicas from a node"},

	// Streams (streams.go, streams_names.go, streams_super.go, streams_clients.go).
	{"GET", "/api/stream/{vhost}/{queue}/tracking", vhostLogin, live, onStreamLeader(getTracking), "The sequences of a stream's named producers, its stored offsets, and each group's lag in messages and seconds"},
	{"PUT", "/api/stream/{vhost}/{queue}/offsets/{name}", vhostLogin, 0, putOffset, "Make a group without members continue at an offset or a time: {\"offset\":0}; not in RabbitMQ"},
	{"GET", "/api/stream/{vhost}/{queue}/names", vhostLogin, live | pagedOut, onStreamLeader(getStreamNames), "A stream's stored offsets and named producers, and whether retention has passed them; not in RabbitMQ"},
	{"DELETE", "/api/stream/{vhost}/{queue}/names", vhostLogin, 0, deleteStreamNames, "Delete stored offsets or producers' sequences, except for groups with members; not in RabbitMQ"},
	{"GET", "/api/stream/{vhost}/{queue}/messages", vhostLogin, 0, onStreamLeader(getStreamMessages), "Browse a stream from an offset or a time; not in RabbitMQ"},
	{"GET", "/api/stream/{vhost}/{queue}/status", vhostLogin, listOut, getStreamReplicas, "The replicas of a stream, with their offsets; not in RabbitMQ"},
	{"POST", "/api/stream/{vhost}/{queue}/replicas/add", administrator, anyOut, postReplica, "Add a replica of a stream on a node: {\"node\":\"...\"}; not in RabbitMQ"},
	{"DELETE", "/api/stream/{vhost}/{queue}/replicas/delete", administrator, anyOut, deleteReplica, "Remove the replica of a stream from a node: {\"node\":\"...\"}; not in RabbitMQ"},
	{"GET", "/api/stream/super-streams", anyLogin, live | listOut, getSuperStreams, "Super streams with their partitions; not in RabbitMQ"},
	{"GET", "/api/stream/super-streams/{vhost}", vhostLogin, live | listOut, getSuperStreams, "The super streams of a virtual host; not in RabbitMQ"},
	{"GET", "/api/stream/super-streams/{vhost}/{name}", vhostLogin, live, getSuperStream, "One super stream; not in RabbitMQ"},
	{"PUT", "/api/stream/super-streams/{vhost}/{name}", vhostLogin, 0, putSuperStream, "Create a super stream: {\"partitions\":3} or {\"binding-keys\":\"a,b\"}, and the arguments of its partitions"},
	{"DELETE", "/api/stream/super-streams/{vhost}/{name}", vhostLogin, 0, deleteSuperStream, "Delete a super stream and its partitions; not in RabbitMQ"},
	{"GET", "/api/stream/connections", ownOrMonitor, live | pagedOut, getStreamConnections, "Open connections of the stream protocol"},
	{"GET", "/api/stream/connections/{vhost}", ownOrMonitor, live | pagedOut, getStreamConnections, "The same in one virtual host"},
	{"GET", "/api/stream/connections/{vhost}/{connection}", ownOrMonitor, live, onStreamConnection(getConnection), "One connection of the stream protocol"},
	{"DELETE", "/api/stream/connections/{vhost}/{connection}", ownOrMonitor, 0, onStreamConnection(deleteConnection), "Close a connection of the stream protocol"},
	{"GET", "/api/stream/connections/{vhost}/{connection}/publishers", ownOrMonitor, live | listOut, onStreamConnection(getStreamPublishers), "The publishers of a connection"},
	{"GET", "/api/stream/connections/{vhost}/{connection}/consumers", ownOrMonitor, live | listOut, onStreamConnection(getSubscriptions), "The subscriptions of a connection"},
	{"GET", "/api/stream/publishers", ownOrMonitor, live | listOut, getStreamPublishers, "Publishers of the stream protocol"},
	{"GET", "/api/stream/publishers/{vhost}", ownOrMonitor, live | listOut, getStreamPublishers, "The same in one virtual host"},
	{"GET", "/api/stream/publishers/{vhost}/{queue}", ownOrMonitor, live | listOut, getStreamPublishers, "The publishers of one stream"},
	{"GET", "/api/stream/consumers", ownOrMonitor, live | listOut, getSubscriptions, "Subscriptions of the stream protocol"},
	{"GET", "/api/stream/consumers/{vhost}", ownOrMonitor, live | listOut, getSubscriptions, "The same in one virtual host"},

	// Retained messages of MQTT (retained.go).
	{"GET", "/api/mqtt/retained/{vhost}", vhostLogin, 0, offWitness(listRetained), "The retained messages that you may read, by topic: prefix, limit, cursor; not in RabbitMQ"},
	{"DELETE", "/api/mqtt/retained/{vhost}", vhostLogin, 0, offWitness(purgeRetained), "Delete the retained messages whose topics begin with ?prefix=, and count them; not in RabbitMQ"},
	{"GET", "/api/mqtt/retained/{vhost}/{topic}", vhostLogin, 0, offWitness(getRetained), "The retained message of a topic; not in RabbitMQ"},
	{"DELETE", "/api/mqtt/retained/{vhost}/{topic}", vhostLogin, 0, offWitness(deleteRetained), "Delete the retained message of a topic; not in RabbitMQ"},

	// Transfers of messages between queues (transfers.go).
	{"GET", "/api/transfers", anyLogin, live | listOut, getTransfers, "Transfers in the virtual hosts that you may see; not in RabbitMQ"},
	{"GET", "/api/transfers/{id}", anyLogin, live, getTransfer, "One transfer; not in RabbitMQ"},
	{"DELETE", "/api/transfers/{id}", anyLogin, 0, deleteTransfer, "Stop and delete a transfer; for its owner or an administrator"},
	{"POST", "/api/transfers/{id}/pause", anyLogin, anyOut, transferControl((*broker.Broker).PauseTransfer), "Pause a transfer; for its owner or an administrator"},
	{"POST", "/api/transfers/{id}/resume", anyLogin, anyOut, transferControl((*broker.Broker).ResumeTransfer), "Resume a transfer; for its owner or an administrator"},
	{"POST", "/api/transfers/{id}/stop", anyLogin, anyOut, transferControl((*broker.Broker).StopTransfer), "Stop a transfer; for its owner or an administrator"},

	// Health checks (health.go).
	{"GET", "/api/aliveness-test/{vhost}", vhostLogin, 0, getAliveness, "Declare a queue, publish to it, get the message"},
	{"GET", "/api/healthchecks/node", anyLogin, 0, getNodeHealth, "Fails while the node has an alarm"},
	{"GET", "/api/healthchecks/node/{node}", anyLogin, 0, getNodeHealth, "Fails while the node has an alarm"},
	{"GET", "/api/health/checks/alarms", anyLogin, 0, getAlarms, "Fails while any node has an alarm"},
	{"GET", "/api/health/checks/local-alarms", anyLogin, 0, getLocalAlarms, "Fails while this node has an alarm"},
	{"GET", "/api/health/checks/certificate-expiration/{within}/{unit}", anyLogin, 0, onQueriedNode(getCertificateHealth), "Fails when a certificate expires within that time"},
	{"GET", "/api/health/checks/port-listener/{port}", anyLogin, 0, getPortHealth, "Fails when nothing listens on a port"},
	{"GET", "/api/health/checks/protocol-listener/{protocol}", anyLogin, 0, onQueriedNode(getProtocolHealth), "Fails when nothing listens for a protocol, or for one of a comma-separated list"},
	{"GET", "/api/health/checks/virtual-hosts", anyLogin, 0, getVhostHealth, "Fails when a virtual host is down"},
	{"GET", "/api/health/checks/node-is-mirror-sync-critical", anyLogin, 0, onQueriedNode(getSyncHealth), "Fails when this node has a queue's only in-sync replica"},
	{"GET", "/api/health/checks/node-is-quorum-critical", anyLogin, 0, onQueriedNode(getQuorumHealth), "Fails when a quorum queue would lose its majority without this node"},
	{"GET", "/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts", anyLogin, 0, getLeaderHealth, "Fails when a quorum queue has no leader that can confirm messages"},
	{"GET", "/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/{pattern}", anyLogin, 0, getLeaderHealth, "The same for the queues whose names match a regular expression"},
	{"GET", "/api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}", vhostOrMonitor, 0, getLeaderHealth, "The same in one virtual host"},
	{"GET", "/api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}/pattern/{pattern}", vhostOrMonitor, 0, getLeaderHealth, "The same for the matching queues of one virtual host"},
	{"GET", "/api/health/checks/metadata-store/initialized", anyLogin, 0, getStoreHealth, "Passes once the node has loaded the definitions"},
	{"GET", "/api/health/checks/metadata-store/initialized/with-data", anyLogin, 0, getStoreDataHealth, "Also fails when there is no virtual host"},
	{"GET", "/api/health/checks/rabbitmq-generation", anyLogin, 0, getGenerationHealth, "Fails while the nodes differ in the setting rabbitmq-generation; not in RabbitMQ"},
	{"GET", "/api/health/findings", anyLogin, 0, getFindings, "What is wrong with the cluster, the most urgent first; not in RabbitMQ"},
	{"GET", "/api/health/findings/{vhost}", vhostOrMonitor, 0, getFindings, "The same without other virtual hosts; not in RabbitMQ"},
	{"GET", "/api/health/checks/clock-skew", monitor, 0, getClockHealth, "Fails when a node's clock was set while it ran, or differs from this node's; not in RabbitMQ"},
	{"GET", "/api/health/checks/zone-loss", monitor, 0, getZoneHealth, "Fails when the loss of one zone would stop the cluster or a replicated queue; not in RabbitMQ"},
	{"GET", "/api/health/checks/replica-contents", administrator, 0, getReplicaHealth, "Reads all replicated messages, and fails when a replica differs from its leader or cannot be compared; not in RabbitMQ"},
	{"GET", "/api/health/checks/replica-contents/{vhost}", administrator, 0, getReplicaHealth, "The same in one virtual host; not in RabbitMQ"},
	{"GET", "/api/health/checks/replica-contents/{vhost}/{queue}", administrator, 0, getReplicaHealth, "The same for one queue or stream; not in RabbitMQ"},
	{"GET", "/api/health/checks/is-in-service", open, 0, getInService, "Fails when the node does not serve clients; with closed=ok, a closed cluster passes"},
	{"GET", "/api/health/checks/below-node-connection-limit", open, 0, getBelowConnectionLimit, "Fails when the node's connection limit is reached"},
	{"GET", "/api/health/checks/reached-target-cluster-size", open, 0, getTargetSize, "Fails until the cluster has cluster-target-size members"},
	{"GET", "/api/health/checks/ready-to-serve-clients", open, 0, getInService, "Fails when the node does not serve clients"},
}
