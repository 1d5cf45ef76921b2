package ctl

// absent lists the commands of RabbitMQ's tools, including those of later releases, that do not apply
// to amqpd, each with the reason.
var absent = map[string]string{
	"autocomplete": "shell completion is not supported",
	"certificates": "the settings tls-cert and tls-ca name the files", "cipher_suites": "Go chooses them",
	"command_line_arguments": "rabbitmqctl environment lists every setting",
	"consume_event_stream":   "use GET /api/events of the management API",
	"decode":                 noSecrets, "encode": noSecrets, "decrypt_conf_value": noSecrets, "encrypt_conf_value": noSecrets,
	"disable_auth_attempt_source_tracking": "the audit log records each failed login and its source",
	"enable_auth_attempt_source_tracking":  "the audit log records each failed login and its source",
	"discover_peers":                       "rabbitmqctl cluster_status lists the known nodes",
	"erlang_cookie_hash":                   noErlang, "erlang_cookie_sources": noErlang, "eval_file": noErlang, "exec": noErlang, "hipe_compile": noErlang,
	"maybe_stuck": noErlang, "observer": noErlang, "remote_shell": noErlang, "runtime_thread_stats": noErlang, "schema_info": noErlang,
	"list_ciphers":                    noSecrets,
	"list_hashes":                     noSecrets,
	"list_network_interfaces":         "rabbitmq-diagnostics listeners shows where the node listens",
	"list_stream_connections":         noStreams,
	"list_stream_consumers":           noStreams,
	"list_stream_publishers":          noStreams,
	"list_stream_tracking":            noStreams,
	"list_streams":                    noStreams,
	"stream_status":                   noStreams,
	"log_tail":                        "the log is on standard error, or in the file that the setting log-file names",
	"log_tail_stream":                 "the log is on standard error, or in the file that the setting log-file names",
	"os_env":                          "rabbitmqctl environment lists every setting",
	"rename_cluster_node":             "a node can be renamed at any start: its data directory identifies it",
	"resolver_info":                   "names are resolved by the system's resolver",
	"resolve_hostname":                "names are resolved by the system's resolver",
	"resume_listeners":                "stop_app and start_app close and open the listeners",
	"suspend_listeners":               "stop_app and start_app close and open the listeners",
	"tls_versions":                    "TLS 1.2 and 1.3 are supported",
	"update_cluster_nodes":            "a node discovers the other members automatically",
	"directories":                     "plugins are built in and have no files",
	"list_node_auth_attempt_stats":    "GET /api/auth/attempts/{node} of the management API counts logins",
	"reset_node_auth_attempt_metrics": "DELETE /api/auth/attempts/{node} of the management API resets the login counts",
}

// Reasons shared by several commands.
const (
	noErlang  = "amqpd runs no Erlang"
	noSecrets = "settings are not encrypted: keep a secret in a file that a setting names, or in the environment"
	noStreams = "amqpd has no streams"
)
