package rabbitmq

import (
	"slices"
	"strings"
)

// Why a key has no meaning here.
const (
	otherProtocol = "amqpd speaks AMQP 0-9-1 alone"
	ownLogins     = "users log in with what amqpd keeps of them: passwords, or a certificate's name"
	erlang        = "this is about Erlang, which amqpd does not need"
	ownBalance    = "amqpd balances this itself"
	ownCluster    = "the nodes of a cluster find each other by cluster-join, and a majority of them goes on"
	ownDisk       = "amqpd stores messages in another way; see segment-size"
	byPolicy      = "a policy sets it, with the key queue-master-locator"
	byDefinitions = "put it into the definitions, or set it over the management API"
	oneLog        = "there is one log, with log-level, log-format and log-file; logrotate may move it"
	ownTLS        = "TLS is 1.2 and 1.3 with Go's choice of ciphers"
	imageTLS      = "TLS is set by listeners.ssl and ssl_options in rabbitmq.conf; RabbitMQ's image refuses these variables since 3.9"
	ownSockets    = "sockets have the options that suit a broker"
	ownConsole    = "the management API and its console are always whole"
	clientTLS     = "amqpd connects to no other server"
	noPlugins     = "amqpd has no such plugin"
)

// withoutMeaning are the keys of RabbitMQ 3.x and 4.x that no setting takes, and variables of
// its images. Below a * every key counts as one that RabbitMQ has: plugins have their own.
var withoutMeaning = []struct{ why, keys string }{
	{otherProtocol, "mqtt.* stomp.* web_mqtt.* web_stomp.* stream.* amqp1_0.*"},
	{ownLogins, `auth_backends.$num auth_backends.$num.$what auth_http.* auth_ldap.* auth_oauth2.*
		auth_cache.* oauth2.* credential_validator.* trust_store.* anonymous_login_user anonymous_login_pass`},
	{erlang, `erlang.* hipe_compile background_gc_enabled background_gc_target_interval sysmon_handler.* net_ticktime
		distribution.* delegate_count socket_writer.* default_worker_pool_size kernel.* sasl.* mnesia.* lager.* ssl.* syslog.*
		vm_memory_calculation_strategy distributed_cookie os_mon.* config_entry_decoder.*`},
	{ownBalance, `vm_memory_high_watermark_paging_ratio memory_monitor_interval total_memory_available_override_value
		num_acceptors.$kind collect_statistics collect_statistics_interval lazy_queue_explicit_gc_run_operation_threshold
		credit_flow_default_credit message_store_shutdown_timeout management.db_cache_multiplier raft.adaptive_failure_detector.*`},
	{ownCluster, `cluster_formation.* cluster_partition_handling.* cluster_keepalive_interval
		mnesia_table_loading_retry_limit mnesia_table_loading_retry_timeout mnesia_table_loading_timeout
		mirroring_sync_batch_size mirroring_sync_max_throughput metadata_store.*`},
	{byPolicy, "queue_master_locator queue_leader_locator"},
	{ownDisk, `queue_index_embed_msgs_below queue_index_max_journal_entries msg_store_file_size_limit
		msg_store_credit_disc_bound raft.* quorum_queue.* classic_queue.* stream_queue.*`},
	{byDefinitions, `default_permissions default_permissions.$what default_users.* default_policies.* default_limits.* default_queue_type
		runtime_parameters.* vhost_max connection_max max_connections ranch_connection_max channel_max_per_node consumer_max_per_channel
		session_max_per_connection link_max_per_session cluster_queue_limit cluster_exchange_limit max_queues node_tags.* cluster_tags.*`},
	{oneLog, "log.* management.http_log_dir http_dispatch.*"},
	{imageTLS, `RABBITMQ_SSL_CACERTFILE RABBITMQ_SSL_CERTFILE RABBITMQ_SSL_KEYFILE RABBITMQ_SSL_VERIFY RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT
		RABBITMQ_MANAGEMENT_SSL_CACERTFILE RABBITMQ_MANAGEMENT_SSL_CERTFILE RABBITMQ_MANAGEMENT_SSL_KEYFILE
		RABBITMQ_MANAGEMENT_SSL_VERIFY RABBITMQ_MANAGEMENT_SSL_FAIL_IF_NO_PEER_CERT`},
	{ownCluster, "RABBITMQ_CLUSTER_NODE_NAME"},
	{ownTLS, "ssl_options ssl_options.* ssl_allow_poodle_attack ssl_handshake_timeout management.ssl.* management.listener.ssl_opts management.listener.ssl_opts.*"},
	{ownSockets, "tcp_listen_options tcp_listen_options.* proxy_protocol initial_frame_max reverse_dns_lookups"},
	{ownConsole, "management.* management_agent.* prometheus.*"},
	{clientTLS, "amqp_client.* aws.* definitions.*"},
	{noPlugins, `event_exchange.* federation.* shovel.* channel_interceptor.* message_interceptors.* incoming_message_interceptors.*
		rabbitmq_federation.* rabbitmq_shovel.* rabbitmq_tracing.* rabbitmq_sharding.* rabbitmq_delayed_message_exchange.*`},
	{"amqpd says what it is", "product.name product.version motd_file"},
	{"amqpd has no such feature to permit or stop", "deprecated_features.* feature_flags.* vhost_restart_strategy licensing.*"},
}

// asHere are values that say what amqpd does anyhow.
var asHere = []struct{ pattern, values string }{
	{"auth_backends.$num", "internal rabbit_auth_backend_internal"},
	{"cluster_formation.peer_discovery_backend", "classic_config dns k8s classic config kubernetes rabbit_peer_discovery_classic_config rabbit_peer_discovery_dns rabbit_peer_discovery_k8s"},
	{"ssl_options.versions.$version", "tlsv1.2 tlsv1.3"},
	{"management.ssl.versions.$version", "tlsv1.2 tlsv1.3"},
	{"management.rates_mode", "basic detailed"},
	{"collect_statistics_interval", "5000"},
	{"hipe_compile", "false"},
	{"proxy_protocol", "false"},
	{"tcp_listen_options.nodelay", "true"},
}

// notHere are values of keys that a setting takes otherwise.
var notHere = []struct{ key, value, why string }{
	{"cluster_partition_handling", "pause_if_all_down", "amqpd pauses no node for a list of others; pause_minority pauses those that do not reach a majority"},
	{"auth_mechanisms.$name", "RABBIT-CR-DEMO", "amqpd has PLAIN, AMQPLAIN and EXTERNAL"},
	{"auth_mechanisms.$name", "ANONYMOUS", "amqpd has PLAIN, AMQPLAIN and EXTERNAL"},
}

// NotHere tells whether a setting takes an entry's key and not its value, and why.
func (e Entry) NotHere() (why string, is bool) {
	for _, n := range notHere {
		if Match(n.key, e.Key) && strings.HasPrefix(e.Value, n.value) { // in Erlang's terms more follows
			return n.why, true
		}
	}
	return "", false
}

// AsHere tells whether an entry changes nothing, because it is so here in any case.
func (e Entry) AsHere() bool {
	for _, a := range asHere {
		if Match(a.pattern, e.Key) && slices.Contains(strings.Fields(a.values), e.Value) {
			return true
		}
	}
	return false
}

// Known tells whether RabbitMQ has a key, and why no setting of amqpd takes it.
func Known(key string) (why string, known bool) {
	for _, group := range withoutMeaning {
		for pattern := range strings.FieldsSeq(group.keys) {
			if Match(pattern, key) {
				return group.why, true
			}
		}
	}
	return "", false
}

// Keys lists what Known knows, as patterns.
func Keys() []string {
	var keys []string
	for _, group := range withoutMeaning {
		keys = append(keys, strings.Fields(group.keys)...)
	}
	return keys
}
