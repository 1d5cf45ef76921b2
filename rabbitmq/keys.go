package rabbitmq

import (
	"slices"
	"strings"
)

// keyRule says what happens to keys that no setting of amqpd takes.
type keyRule struct {
	refused bool   // the key restricts access, so a node that ignored it would let more people in
	why     string // for the log, or for the error that stops the start
	keys    string // patterns as Match takes them
}

// Whether the keys of a rule stop the start.
const noEffect, refused = false, true

// Reasons that several rules have.
const (
	ownLogins  = "amqpd logs in only the users that it keeps itself, by password or certificate"
	ownCluster = "the nodes of a cluster find each other by cluster-join, and a majority of them goes on"
)

// keyRules classifies the keys of RabbitMQ 3.x and 4.x that no setting takes. The first rule
// that matches counts. In the groups that decide who gets in, the harmless keys are listed and
// all others are refused, so that a key which nobody has looked at cannot open a node.
var keyRules = []keyRule{
	{noEffect, "amqpd speaks AMQP 0-9-1 alone", `mqtt.* stomp.* web_mqtt.* web_stomp.* stream.* amqp1_0.*
		session_max_per_connection link_max_per_session`},

	{noEffect, ownLogins, `auth_backends.* http_dispatch.auth_backends.* auth_http.* auth_ldap.* auth_oauth2.* auth_cache.* oauth2.*
		anonymous_login_user anonymous_login_pass`},
	{refused, "amqpd has no list of trusted certificates; put the authorities that may sign them into ssl_options.cacertfile",
		"trust_store.* " + PluginKey + "rabbitmq_trust_store"},
	{refused, "amqpd can check the length of a password or match it against a pattern, and nothing else", "credential_validator.*"},
	{refused, "write it in rabbitmq.conf, as default_limits.vhosts.NAME.pattern, max_connections and max_queues", "default_limits.*"},

	{noEffect, "Go's TLS has no such option, and does not need it", tlsKeys(`dh dhfile honor_cipher_order honor_ecc_order
		client_renegotiation secure_renegotiate reuse_session reuse_sessions psk_identity log_level log_alert bypass_pem_cache
		hibernate_after handshake_timeout session_tickets middlebox_comp_mode`) + ` ssl_options ssl_allow_poodle_attack ssl_handshake_timeout
		management.listener.ssl_opts definitions.tls.fail_if_no_peer_cert definitions.tls.customize_hostname_check.*
		ssl_options.crl_sources.$index.timeout`},
	{noEffect, "the HTTP servers have timeouts and limits of their own", below("management.ssl prometheus.ssl",
		"backlog compress idle_timeout inactivity_timeout request_timeout shutdown_timeout max_keepalive cowboy_opts.*")},
	{refused, "amqpd reads certificates and keys from PEM files: use certfile, keyfile and cacertfile", tlsKeys("cert key key.* cacerts cacerts.*")},
	{refused, "amqpd cannot enforce this TLS option", tlsKeys("*")},

	{noEffect, "nodes speak TLS 1.3 with each other, and know each other by ID and not by host name",
		below("ssl_dist.$side", "versions ciphers eccs dhfile server_name_indication customize_hostname_check")},

	{refused, "put the address into listeners.tcp and listeners.ssl", below("tcp_listen_options", "ip ifaddr bind_to_device netns")},
	{noEffect, "sockets have the options that suit a broker", "tcp_listen_options tcp_listen_options.* initial_frame_max reverse_dns_lookups"},

	{noEffect, "this is about Erlang, which amqpd does not need", `erlang.* hipe_compile background_gc_enabled background_gc_target_interval
		sysmon_handler.* net_ticktime distribution.* delegate_count socket_writer.* default_worker_pool_size kernel.* sasl.* mnesia.* lager.*
		ssl.* syslog.* vm_memory_calculation_strategy distributed_cookie os_mon.* config_entry_decoder.* credentials_obfuscation.*`},
	{noEffect, "amqpd balances this itself", `vm_memory_high_watermark_paging_ratio memory_monitor_interval total_memory_available_override_value
		num_acceptors.$kind collect_statistics collect_statistics_interval lazy_queue_explicit_gc_run_operation_threshold
		credit_flow_default_credit message_store_shutdown_timeout management.db_cache_multiplier raft.adaptive_failure_detector.*`},
	{noEffect, ownCluster, `cluster_formation.* cluster_partition_handling.* cluster_keepalive_interval
		mnesia_table_loading_retry_limit mnesia_table_loading_retry_timeout mnesia_table_loading_timeout
		mirroring_sync_batch_size mirroring_sync_max_throughput metadata_store.* prevent_startup_if_node_was_reset RABBITMQ_CLUSTER_NODE_NAME`},
	{noEffect, "a policy sets it, with the key queue-master-locator", "queue_master_locator queue_leader_locator"},
	{noEffect, "amqpd stores messages in another way; see segment-size", `queue_index_embed_msgs_below queue_index_max_journal_entries
		msg_store_file_size_limit msg_store_credit_disc_bound raft.* quorum_queue.* classic_queue.* stream_queue.*`},
	{noEffect, "put it into the definitions, or set it over the management API", `default_users.* default_policies.*
		runtime_parameters.* node_tags.* cluster_tags.*`},
	{noEffect, "there is one log, with log-level, log-format and log-file; logrotate may move it", "log.* management.http_log_dir http_dispatch.*"},
	{noEffect, "the management API, the console and the metrics have no such option", "management.* management_agent.* prometheus.*"},
	{noEffect, "amqpd connects to no other broker or cloud service", "amqp_client.* aws.*"},
	{noEffect, "definitions are compared by SHA-256", "definitions.hashing.algorithm"},
	{refused, "amqpd imports definitions from local files and over HTTPS", "definitions.*"},
	{noEffect, "amqpd has no such plugin", `event_exchange.* federation.* shovel.* tracing.* channel_interceptor.* message_interceptors.*
		incoming_message_interceptors.* rabbitmq_federation.* rabbitmq_shovel.* rabbitmq_tracing.* rabbitmq_sharding.*
		rabbitmq_delayed_message_exchange.*`},
	{noEffect, "amqpd says what it is", "product.name product.version motd_file"},
	{noEffect, "amqpd has no such feature to permit or stop", `deprecated_features.* feature_flags.* vhost_restart_strategy licensing.*
		queue_types.stream.enabled exchange_types.local_random.enabled`},
}

// tlsKeys gives the keys of TLS options in each group that has them.
func tlsKeys(options string) string {
	return below("ssl_options management.ssl management.listener.ssl_opts prometheus.ssl definitions.tls", options)
}

// below joins each of groups to each of names.
func below(groups, names string) string {
	var keys []string
	for group := range strings.FieldsSeq(groups) {
		for name := range strings.FieldsSeq(names) {
			keys = append(keys, group+"."+name)
		}
	}
	return strings.Join(keys, " ")
}

// ruleOf finds the rule of a key, nil if RabbitMQ has no such key.
func ruleOf(key string) *keyRule {
	for i := range keyRules {
		for pattern := range strings.FieldsSeq(keyRules[i].keys) {
			if Match(pattern, key) {
				return &keyRules[i]
			}
		}
	}
	return nil
}

// asHere are values that say what amqpd does anyhow.
var asHere = []struct{ pattern, values string }{
	{"auth_backends.*", internalBackend},
	{"http_dispatch.auth_backends.*", internalBackend},
	{"anonymous_login_user", "none"},
	{"queue_types.stream.enabled", "false"},
	{"management.listener.ssl_opts.crl_check", "false"},
	{"management.ssl.crl_check", "false"},
	{"definitions.tls.crl_check", "false"},
	{"cluster_formation.peer_discovery_backend", "classic_config dns k8s classic config kubernetes rabbit_peer_discovery_classic_config rabbit_peer_discovery_dns rabbit_peer_discovery_k8s"},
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

// Known tells whether a key is one of RabbitMQ's that no setting of amqpd takes, and why.
func Known(key string) (why string, known bool) {
	if rule := ruleOf(key); rule != nil {
		return rule.why, true
	}
	return "", false
}

// Refuses tells whether a node must not start with an entry of c that no setting takes,
// because the entry restricts access, and why amqpd cannot obey it.
func (c Conf) Refuses(e Entry) (why string, is bool) {
	if c.needsOtherBackend(e) {
		return ownLogins + "; the first backend has to be internal", true
	}
	if rule := ruleOf(e.Key); rule != nil && rule.refused && !e.AsHere() {
		return rule.why, true
	}
	return "", false
}

// Keys lists what Known knows, as patterns.
func Keys() []string {
	var keys []string
	for _, rule := range keyRules {
		keys = append(keys, strings.Fields(rule.keys)...)
	}
	return keys
}
