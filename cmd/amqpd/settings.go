package main

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/broker"
	"amqpd/broker/auth"
	"amqpd/mgmt"
	"amqpd/policy"
	"amqpd/rabbitmq"
	"amqpd/shovel"
	"amqpd/store"
)

// config holds one node's parsed settings. Only the settings table writes its fields.
type config struct {
	dataDir       string         // the directory for all of the node's data
	nodeName      string         // name@host
	definitions   string         // a definitions file, a directory of them, a URL, or ""
	skipUnchanged bool           // import them only when they have changed
	lenient       bool           // skip unsupported definitions
	first         broker.Default // what the first start creates
	sync          store.SyncMode // when a confirm may be sent
	segmentSize   uint32         // bytes per file of the message store

	amqpListen       []string // host:port list; empty means off
	amqpsListen      []string // host:port list; empty means off
	httpListen       []string // host:port list; empty means off
	httpTLS          bool     // httpListen speaks TLS
	httpPrefix       string   // "" or a path such as /broker
	httpsListen      []string // host:port list; empty means off
	metricsListen    []string // host:port list; empty means off
	metricsTLSListen []string // host:port list; empty means off
	proxyProtocol    bool     // AMQP and stream connections begin with a PROXY header
	stream           streamSettings
	stomp            stompSettings
	mqtt             mqttSettings
	shovels          shovel.Options
	anonymous        credentials // of STOMP and MQTT clients that name no user

	management, prometheus bool   // whether their listeners are open
	pluginsFile            string // RabbitMQ's enabled_plugins, which need not exist; "" if none is read

	metricsPath      string // such as /metrics
	metricsPerObject bool   // metricsPath has a series per queue
	metricsLogin     bool   // the metrics need a password

	tls, webTLS, metricsTLS, definitionsTLS tlsSettings
	tlsVerifyPeer                           bool // AMQP clients need a certificate signed by tls.ca
	definitionsVerify                       bool // verify the certificate of the definitions server

	permission       auth.Permission // of the default user
	passwordLength   uint16          // minimum length in characters
	passwordPattern  *policy.Pattern // nil allows any password
	restrictions     mgmt.Restrictions
	caps             broker.Caps
	parameterLimits  map[string]int // by component
	vhostLimits      []broker.VhostLimits
	vhostUsers       []broker.VhostUser
	vhostPolicies    []broker.VhostPolicy
	queueTypes       []string // the types that may be declared
	defaultQueueType string   // "" means classic
	generation       int      // the major version of RabbitMQ whose defaults apply
	targetSize       uint16   // members that the startup probe waits for

	interceptors     broker.Interceptors
	events           eventSettings
	relaxedRedeclare bool // a quorum queue may be declared again as a classic queue
	localRandom      bool // x-local-random exchanges may be declared

	clusterTags, nodeTags map[string]string // nil if not set

	backends   backendSettings
	mechanisms []string // SASL mechanisms offered to AMQP clients

	certificateName auth.CertificateName // which name in a client certificate is the user
	cluster         clusterSettings

	memoryLimit   memoryLimit // resident memory above which publishers are blocked
	memoryTotal   uint64      // replaces the detected size of the memory; 0 does not
	diskFreeLimit uint64      // free bytes below which publishers are blocked; 0 disables

	channelMax       uint16        // highest channel number offered
	frameMax         uint32        // maximum frame size offered, in bytes
	heartbeat        uint16        // suggested interval, in seconds
	maxMessageSize   uint32        // maximum body size, in bytes
	retainedMaxBytes uint64        // per virtual host; 0 disables
	handshakeTimeout time.Duration // from accept to connection.open
	consumerTimeout  time.Duration // limit for acknowledging a delivery; 0 disables
	loopbackUsers    []string      // users who may only connect from this machine

	passwordHashing string // algorithm for new passwords

	logLevel    slog.Level
	logFormat   string // "text" or "json"
	logFile     string // path; "" means stderr
	auditLog    string // path; "" means the main log
	pprofListen string // host:port; "" means off
	usualListen string // see Input.Listen

	texts   map[string]string // the unparsed values, by key
	sources map[string]string // where each value came from, by key
	setHere map[string]bool   // keys that a flag, an AMQPD_ variable or the settings file sets
	unused  []unusedKey       // keys of RabbitMQ's configuration that have no effect
	// again rereads flags, environment and settings file. It is nil in tests.
	again func() (*config, error)
}

// change says when a setting that is changed at runtime takes effect.
type change string

// When a changed value takes effect. The management API returns these texts.
const (
	atStart     change = "at the next start"
	immediately change = "at once"
	connections change = "for new connections"
	channels    change = "for new channels"
	onSIGHUP    change = "after SIGHUP" // cannot be set over HTTP
)

// setting is one row of the table. Its flag is --key and its environment
// variable AMQPD_KEY with - as _.
type setting struct {
	key  string
	kind string // the value's syntax, as named in help and docs
	def  string // the default, as a user would write it
	unit string // the unit of a bare number; "" if the syntax includes it
	doc  string // one or two sentences, without a final full stop
	// changes says when a change at runtime takes effect.
	changes change
	secret  bool // the value is never shown
	// censor, if set, returns the part of a secret value that may be shown.
	censor func(text string) string
	// rabbit lists the RabbitMQ keys that supply the value.
	rabbit rabbitKeys
	// set parses, validates and stores text. Its error completes a sentence that starts with the
	// source and the quoted text: "is not ...".
	set func(c *config, text string) error
}

// settings lists every setting, in the order of the docs. Flags, environment variables, file keys,
// --help and docs/configuration.md are derived from it. A new setting needs a row here, a field in
// config and the code that uses it.
var settings = slices.Concat(listenRows, streamRows, stompRows, mqttRows, tlsRows, loginRows, backendRows, anonymousRows, definitionsTLS.rows(), firstStartRows, accessRows, vhostRows, clientRows, eventRows, retainedRows, shovelRows, nodeRows, tagRows)

// listenRows configure the node's identity and listeners.
var listenRows = []setting{
	{
		key: "data-dir", kind: "path", def: "./amqpd-data",
		changes: atStart,
		doc:     "directory for all of the node's data; created if missing; only one node may use it at a time",
		rabbit:  rabbitKeys{keys: "RABBITMQ_MNESIA_DIR RABBITMQ_MNESIA_BASE", text: each(ownSubdir)},
		set:     into(func(c *config) *string { return &c.dataDir }, nonEmpty),
	},
	{
		key: "node-name", kind: "name", def: "amqpd@<hostname>",
		changes: atStart,
		doc:     "the node's name; <hostname> is replaced by the machine's host name",
		rabbit:  rabbitKeys{keys: "nodename", text: each(fullName)},
		set:     into(func(c *config) *string { return &c.nodeName }, nodeName),
	},
	{
		key: "rabbitmq-generation", kind: "3|4", def: "3",
		changes: atStart,
		doc:     "the RabbitMQ whose defaults apply and whose version is announced: 3 for 3.13.7, 4 for 4.2.5; set the same on all nodes of a cluster",
		set:     into(func(c *config) *int { return &c.generation }, oneOf([]choice[int]{means("3", 3), means("4", 4)})),
	},
	{
		key: "amqp-listen", kind: "addresses", def: ":5672",
		changes: atStart,
		doc:     "comma-separated host:port list for AMQP clients; empty disables it, port 0 picks a free port",
		rabbit:  rabbitKeys{keys: "listeners.tcp listeners.tcp.$name", text: listeners},
		set:     into(func(c *config) *[]string { return &c.amqpListen }, addresses),
	},
	{
		key: "amqps-listen", kind: "addresses",
		changes: atStart,
		doc:     "host:port list for AMQP clients with TLS, usually :5671; needs tls-cert and tls-key; empty disables it",
		rabbit:  rabbitKeys{keys: "listeners.ssl listeners.ssl.$name", text: listeners},
		set:     into(func(c *config) *[]string { return &c.amqpsListen }, addresses),
	},
	{
		key: "proxy-protocol", kind: "switch", def: "false",
		changes: atStart,
		doc:     "require a PROXY header, version 1 or 2, on each AMQP and stream connection and use its client address; let only the load balancer reach the port",
		rabbit:  rabbitKeys{keys: "proxy_protocol"},
		set:     into(func(c *config) *bool { return &c.proxyProtocol }, yesOrNo),
	},
	{
		key: "management", kind: "switch", def: "true",
		changes: immediately,
		doc:     "open http-listen and https-listen; off if RabbitMQ's plugin list omits rabbitmq_management, unless a flag or AMQPD_ variable sets the address",
		rabbit:  byPlugin("rabbitmq_management"),
		set:     into(func(c *config) *bool { return &c.management }, yesOrNo),
	},
	{
		key: "http-listen", kind: "addresses", def: ":15672",
		changes: atStart,
		doc:     "comma-separated host:port list for the management API and the console; empty disables it",
		rabbit:  rabbitKeys{keys: webKeys, text: web(false)},
		set:     into(func(c *config) *[]string { return &c.httpListen }, addresses),
	},
	{
		key: "https-listen", kind: "addresses",
		changes: atStart,
		doc:     "host:port list for the management API and the console with TLS, usually :15671; needs tls-cert and tls-key, or http-tls-cert and http-tls-key; empty disables it",
		rabbit:  rabbitKeys{keys: webKeys, text: web(true)},
		set:     into(func(c *config) *[]string { return &c.httpsListen }, addresses),
	},
	{
		key: "http-tls", kind: "switch", def: "false",
		changes: atStart,
		doc:     "serve http-listen with TLS; needs a certificate, like https-listen",
		set:     into(func(c *config) *bool { return &c.httpTLS }, yesOrNo),
	},
	{
		key: "http-prefix", kind: "path",
		changes: atStart,
		doc:     "additional path prefix for the management API and the console, such as /broker, for a reverse proxy that does not strip it",
		rabbit:  rabbitKeys{keys: "management.path_prefix"},
		set:     into(func(c *config) *string { return &c.httpPrefix }, pathPrefix),
	},
	{
		key: "prometheus", kind: "switch", def: "true",
		changes: immediately,
		doc:     "open metrics-listen and metrics-tls-listen; off if RabbitMQ's plugin list omits rabbitmq_prometheus, unless a flag or AMQPD_ variable sets the address",
		rabbit:  byPlugin("rabbitmq_prometheus"),
		set:     into(func(c *config) *bool { return &c.prometheus }, yesOrNo),
	},
	{
		key: "metrics-listen", kind: "addresses", def: ":15692",
		changes: atStart,
		doc:     "comma-separated host:port list for Prometheus metrics; without metrics-login, let only your monitoring reach it; empty disables it",
		rabbit:  rabbitKeys{keys: "prometheus.tcp.listener prometheus.tcp prometheus.tcp.port prometheus.tcp.ip", text: webAddress("15692")},
		set:     into(func(c *config) *[]string { return &c.metricsListen }, addresses),
	},
	{
		key: "metrics-tls-listen", kind: "addresses",
		changes: atStart,
		doc:     "host:port list for Prometheus metrics with TLS, usually :15691; needs metrics-tls-cert or tls-cert; empty disables it",
		rabbit:  rabbitKeys{keys: "prometheus.ssl prometheus.ssl.port prometheus.ssl.ip prometheus.ssl.certfile", text: webAddress("15691")},
		set:     into(func(c *config) *[]string { return &c.metricsTLSListen }, addresses),
	},
	{
		key: "metrics-path", kind: "path", def: "/metrics",
		changes: atStart,
		doc:     "URL path of the metrics",
		rabbit:  rabbitKeys{keys: "prometheus.path"},
		set:     into(func(c *config) *string { return &c.metricsPath }, pathPrefix),
	},
	switchRow("metrics-per-object", "prometheus.return_per_object_metrics", func(c *config) *bool { return &c.metricsPerObject },
		"make /metrics report each queue, connection and channel instead of their sums, like /metrics/per-object"),
}

// loginRows configure how clients log in, and where users and other definitions come from.
var loginRows = []setting{
	{
		key: "auth-mechanisms", kind: "list", def: strings.Join(auth.MechanismNames(true), ","),
		changes: connections,
		doc:     "comma-separated SASL mechanisms for AMQP and stream clients; EXTERNAL alone requires certificates for AMQP, while the management API still takes passwords",
		rabbit:  rabbitKeys{keys: mechanismKeys, text: mechanismsOf},
		set:     into(func(c *config) *[]string { return &c.mechanisms }, mechanisms),
	},
	{
		key: "ssl-cert-login-from", kind: strings.Join(auth.CertificateNames, "|"), def: auth.CertificateNames[0],
		changes: connections,
		doc:     "which name in a client certificate is the user name for EXTERNAL; RabbitMQ's default is distinguished_name",
		rabbit:  rabbitKeys{keys: "ssl_cert_login_from"},
		set:     into(func(c *config) *string { return &c.certificateName.From }, oneOf(words(auth.CertificateNames))),
	},
	{
		key: "ssl-cert-login-san-type", kind: strings.Join(auth.SANTypes, "|"), def: "dns",
		changes: connections,
		doc:     "type of subject alternative name that ssl-cert-login-from uses",
		rabbit:  rabbitKeys{keys: "ssl_cert_login_san_type"},
		set:     into(func(c *config) *string { return &c.certificateName.SANType }, oneOf(words(auth.SANTypes))),
	},
	{
		key: "ssl-cert-login-san-index", kind: "number", def: "0",
		changes: connections,
		doc:     "index of the subject alternative name among those of that type, from 0",
		rabbit:  rabbitKeys{keys: "ssl_cert_login_san_index"},
		set:     into(func(c *config) *uint16 { return &c.certificateName.SANIndex }, number[uint16](0, 65535)),
	},
	{
		key: "definitions", kind: "path",
		changes: atStart,
		doc:     "RabbitMQ definitions (JSON with vhosts, users, queues, policies and so on) to load at each start: a file, a directory of files, or an https:// URL",
		rabbit:  rabbitKeys{keys: definitionsKeys, text: definitionsOf},
		set:     into(func(c *config) *string { return &c.definitions }, definitionsSource),
	},
	switchRow("definitions-skip-unchanged", "definitions.skip_if_unchanged", func(c *config) *bool { return &c.skipUnchanged },
		"import the definitions only when their content has changed, so that a restart does not restore deleted users or old passwords"),
	{
		key: "definitions-lenient", kind: "switch", def: "false",
		changes: immediately,
		doc:     "skip and log definitions that amqpd does not support instead of rejecting the whole file",
		set:     into(func(c *config) *bool { return &c.lenient }, yesOrNo),
	},
	{
		key: "definitions-tls-verify", kind: "switch", def: "true",
		changes: atStart,
		doc:     "verify the certificate of the definitions server; without this, anyone who can intercept the request controls the users",
		rabbit:  rabbitKeys{keys: "definitions.tls.verify", text: each(func(text string) string { return strconv.FormatBool(text != "verify_none") })},
		set:     into(func(c *config) *bool { return &c.definitionsVerify }, yesOrNo),
	},
}

// firstStartRows configure what a new node creates at its first start.
var firstStartRows = []setting{
	{
		key: "default-user", kind: "name", def: "guest",
		changes: atStart,
		doc:     "user created at the first start, unless the definitions create users",
		rabbit:  rabbitKeys{keys: "default_user"},
		set:     into(func(c *config) *string { return &c.first.User }, nonEmpty),
	},
	{
		key: "default-pass", kind: "text", def: "guest", secret: true,
		changes: atStart,
		doc:     "password of default-user",
		rabbit:  rabbitKeys{keys: "default_pass"},
		set:     into(func(c *config) *string { return &c.first.Password }, password),
	},
	{
		key: "default-user-tags", kind: "list", def: "administrator",
		changes: atStart,
		doc:     "comma-separated tags of default-user; none means no tags",
		rabbit:  rabbitKeys{keys: "default_user_tags default_user_tags.$tag", text: chosen},
		set:     into(func(c *config) *[]string { return &c.first.Tags }, users),
	},
	{
		key: "default-vhost", kind: "name", def: "/",
		changes: atStart,
		doc:     "virtual host created at the first start for default-user",
		rabbit:  rabbitKeys{keys: "default_vhost"},
		set:     into(func(c *config) *string { return &c.first.Vhost }, nonEmpty),
	},
}

// nodeRows configure the cluster, queues, connections and logs.
var nodeRows = []setting{
	{
		key: "cluster-target-size", kind: "number", def: "0", unit: "nodes",
		changes: atStart,
		doc:     "number of cluster members needed for the reached-target-cluster-size health check to pass",
		rabbit:  rabbitKeys{keys: "cluster_formation.target_cluster_size_hint"},
		set:     into(func(c *config) *uint16 { return &c.targetSize }, number[uint16](0, 65535)),
	},
	{
		key: "cluster-name", kind: "name",
		changes: atStart,
		doc:     "the cluster's name, set at each start; empty keeps the current name, which is initially the node's name",
		rabbit:  rabbitKeys{keys: "cluster_name"},
		set:     into(func(c *config) *string { return &c.cluster.name }, anyText),
	},
	{
		key: "cluster-listen", kind: "address",
		changes: atStart,
		doc:     "host:port for other nodes of the cluster, TCP and UDP; the next TCP port is also opened, for nodes of earlier releases; needs cluster-secret; empty runs a standalone node",
		rabbit:  rabbitKeys{keys: peerKeys, text: listenForPeers},
		set:     into(func(c *config) *string { return &c.cluster.listen }, optionalAddress),
	},
	{
		key: "cluster-advertise", kind: "address",
		changes: atStart,
		doc:     "host, host:port or :port at which other nodes reach cluster-listen, if the port is published or forwarded; empty detects it",
		set:     into(func(c *config) *string { return &c.cluster.advertise }, advertised),
	},
	{
		key: "cluster-join", kind: "list",
		changes: atStart,
		doc:     "comma-separated cluster-listen addresses of other nodes, or one DNS name with several addresses; the port defaults to this node's; the node's own address is ignored; needs cluster-listen",
		rabbit:  rabbitKeys{keys: peerKeys, text: join},
		set:     into(func(c *config) *[]string { return &c.cluster.join }, func(text string) ([]string, error) { return list(text), nil }),
	},
	{
		key: "cluster-expect", kind: "number", def: "0", unit: "nodes",
		changes: atStart,
		doc:     "number of nodes, including this one, that must find each other to form a new cluster; never: only join an existing cluster; 0: a majority of cluster-join and this node, at least two, or this node alone if cluster-join names no other",
		rabbit:  rabbitKeys{keys: peerKeys, text: expected},
		set:     into(func(c *config) *int { return &c.cluster.expect }, formingNodes),
	},
	{
		key: "cluster-secret", kind: "text", secret: true,
		changes: onSIGHUP,
		doc:     "secret shared by all nodes of a cluster, or @ followed by the path of a file that contains it",
		rabbit:  rabbitKeys{keys: "distributed_cookie"},
		set:     into(func(c *config) *string { return &c.cluster.secret }, secret),
	},
	{
		key: "cluster-extra-secrets", kind: "list", secret: true,
		changes: onSIGHUP,
		doc:     "additional secrets accepted while cluster-secret is rotated: comma-separated, or @ followed by the path of a file with one per line",
		set:     into(func(c *config) *[]string { return &c.cluster.extraSecrets }, secrets),
	},
	{
		key: "cluster-encrypt", kind: "switch", def: "false",
		changes: atStart,
		doc:     "also encrypt message traffic between nodes, and reject unencrypted connections; definitions and HTTP requests are always encrypted",
		rabbit:  rabbitKeys{keys: distributionKeys, text: encryptsDistribution},
		set:     into(func(c *config) *bool { return &c.cluster.encrypt }, yesOrNo),
	},
	{
		key: "cluster-tls-cert", kind: "path",
		changes: atStart,
		doc:     "PEM file with the certificate that this node presents to other nodes, followed by its chain; implies cluster-encrypt; it is reloaded with its key and the CA when the files change",
		rabbit:  distribution(func(d rabbitmq.DistributionTLS) string { return d.Certificate }),
		set:     into(func(c *config) *string { return &c.cluster.tls.cert }, anyText),
	},
	{
		key: "cluster-tls-key", kind: "path",
		changes: atStart,
		doc:     "PEM file with the private key of cluster-tls-cert",
		rabbit:  distribution(func(d rabbitmq.DistributionTLS) string { return d.Key }),
		set:     into(func(c *config) *string { return &c.cluster.tls.key }, anyText),
	},
	{
		key: "cluster-tls-key-password", kind: "text", secret: true,
		changes: atStart,
		doc:     "password of cluster-tls-key",
		rabbit:  distribution(func(d rabbitmq.DistributionTLS) string { return d.Password }),
		set:     into(func(c *config) *string { return &c.cluster.tls.password }, optionalPassword),
	},
	{
		key: "cluster-tls-ca", kind: "path",
		changes: atStart,
		doc:     "PEM file with CA certificates; other nodes then need a certificate signed by one of them, in addition to the secret; empty requires no certificate",
		rabbit:  distribution(func(d rabbitmq.DistributionTLS) string { return d.Authorities }),
		set:     into(func(c *config) *string { return &c.cluster.tls.ca }, anyText),
	},
	{
		key: "cluster-tls-depth", kind: "number",
		changes: atStart,
		doc:     "maximum number of intermediate certificates between another node's certificate and cluster-tls-ca; empty allows any",
		rabbit:  distribution(func(d rabbitmq.DistributionTLS) string { return d.Depth }),
		set:     into(func(c *config) **int { return &c.cluster.tls.depth }, chainDepth),
	},
	{
		key: "cluster-witness", kind: "switch", def: "false",
		changes: atStart,
		doc:     "vote in the cluster and hold no queues, so that two other nodes survive the loss of one",
		set:     into(func(c *config) *bool { return &c.cluster.witness }, yesOrNo),
	},
	{
		key: "cluster-partition-handling", kind: "ignore|autoheal|pause_minority", def: "ignore",
		changes: atStart,
		doc:     "what the node does after 10 s without a majority of its cluster: ignore continues with the definitions it has, pause_minority serves no clients until the majority is back; autoheal equals ignore, because nodes reconnect automatically",
		rabbit:  rabbitKeys{keys: "cluster_partition_handling", text: partitionHandling},
		set:     into(func(c *config) *bool { return &c.cluster.pauses }, pausesMinority),
	},
	{
		key: "cluster-net-ticktime", kind: "number", def: "60", unit: "seconds",
		changes: atStart,
		doc:     "time a node may be silent before its exclusive and non-durable queues are deleted; the Raft leader's value applies; replicated queues fail over after 3 s regardless",
		rabbit:  rabbitKeys{keys: "net_ticktime erlang.distribution.net_ticktime"},
		set:     into(func(c *config) *uint32 { return &c.cluster.tickTime }, number[uint32](1, 365*24*3600)),
	},
	{
		key: "default-queue-type", kind: "classic|quorum", def: "classic",
		changes: immediately,
		doc:     "type of durable queues that are declared or imported without one, in virtual hosts that have no default of their own",
		rabbit:  rabbitKeys{keys: "default_queue_type", text: each(queueTypeOf)},
		set:     into(func(c *config) *string { return &c.defaultQueueType }, oneOf([]choice[string]{means("classic", ""), means("quorum", "quorum")})),
	},
	{
		key: "sync", kind: "always|interval|os", def: "always",
		changes: atStart,
		doc:     "when a publish is confirmed: always waits for fdatasync; interval confirms after the write and syncs every 10 ms; os confirms after the write and leaves syncing to the system",
		set:     into(func(c *config) *store.SyncMode { return &c.sync }, oneOf(syncModes)),
	},
	{
		key: "segment-size", kind: "size", def: "64MiB", unit: "bytes",
		changes: atStart,
		doc:     "size of the message store's files, reduced if the disk cannot hold sixteen of them",
		set:     into(func(c *config) *uint32 { return &c.segmentSize }, narrow(size(64<<10, 1<<30))),
	},
	{
		key: "memory-limit", kind: "limit", def: "0.6", unit: "bytes above 1",
		changes: immediately,
		doc:     "resident memory above which publishers are blocked: a fraction of the machine's or container's memory, or a size, at the start at least 1MB",
		rabbit:  rabbitKeys{keys: "RABBITMQ_VM_MEMORY_HIGH_WATERMARK vm_memory_high_watermark.relative vm_memory_high_watermark.absolute", text: memoryLimitOf},
		set:     into(func(c *config) *memoryLimit { return &c.memoryLimit }, parseMemoryLimit),
	},
	{
		key: "memory-total", kind: "size", def: "0", unit: "bytes",
		changes: immediately,
		doc:     "the memory that a fractional memory-limit refers to; 0 means that of the machine or container",
		rabbit:  rabbitKeys{keys: totalMemoryKey, text: func(found []rabbitmq.Entry) (string, bool) { return amount(found[0].Value), true }},
		set:     into(func(c *config) *uint64 { return &c.memoryTotal }, size(0, 1<<62)),
	},
	{
		key: "disk-free-limit", kind: "size", def: "50MB", unit: "bytes",
		changes: immediately,
		doc:     "free space on the data directory's disk below which publishers are blocked; 0 disables the alarm",
		rabbit:  rabbitKeys{keys: "disk_free_limit.relative disk_free_limit.absolute " + totalMemoryKey, text: diskSpace},
		set:     into(func(c *config) *uint64 { return &c.diskFreeLimit }, size(0, 1<<62)),
	},
	{
		key: "channel-max", kind: "number", def: "2047", unit: "channels",
		changes: connections,
		doc:     "maximum channels per connection, as offered in connection.tune",
		rabbit:  rabbitKeys{keys: "channel_max max_channels_per_connection", text: each(unlimited("65535"))},
		set:     into(func(c *config) *uint16 { return &c.channelMax }, number[uint16](1, 65535)),
	},
	{
		key: "frame-max", kind: "size", def: "131072", unit: "bytes",
		changes: connections,
		doc:     "maximum frame size, as offered in connection.tune",
		rabbit:  rabbitKeys{keys: "frame_max", text: each(unlimited("134217728"))},
		set:     into(func(c *config) *uint32 { return &c.frameMax }, narrow(size(4096, 1<<27))),
	},
	{
		key: "heartbeat", kind: "number", def: "60", unit: "seconds",
		changes: connections,
		doc:     "heartbeat interval suggested in connection.tune; the client's reply decides; 0 suggests no heartbeats",
		rabbit:  rabbitKeys{keys: "heartbeat"},
		set:     into(func(c *config) *uint16 { return &c.heartbeat }, number[uint16](0, 65535)),
	},
	{
		key: "max-message-size", kind: "size", def: "134217728", unit: "bytes",
		changes: channels,
		doc:     "maximum size of a message body; a larger one closes the channel with 406",
		rabbit:  rabbitKeys{keys: "max_message_size"},
		set:     into(func(c *config) *uint32 { return &c.maxMessageSize }, narrow(size(1, 1<<29))),
	},
	{
		key: "handshake-timeout", kind: "duration", def: "10s",
		changes: connections,
		doc:     "time limit from accepting a socket to connection.open",
		rabbit:  rabbitKeys{keys: "handshake_timeout", text: each(longest)},
		set:     into(func(c *config) *time.Duration { return &c.handshakeTimeout }, duration(time.Millisecond, time.Hour)),
	},
	{
		key: "consumer-timeout", kind: "duration", def: "30m",
		changes: immediately,
		doc:     "time a consumer may leave a delivery unacknowledged before its channel is closed; 0 disables the limit",
		rabbit:  rabbitKeys{keys: "consumer_timeout", text: each(milliseconds)},
		set:     into(func(c *config) *time.Duration { return &c.consumerTimeout }, duration(0, 365*24*time.Hour)),
	},
	{
		key: "loopback-users", kind: "list", def: "guest",
		changes: connections,
		doc:     "comma-separated users who may connect only from localhost; none means no such users",
		rabbit:  rabbitKeys{keys: "loopback_users loopback_users.$user", text: chosen},
		set:     into(func(c *config) *[]string { return &c.loopbackUsers }, users),
	},
	{
		key: "password-hashing", kind: strings.Join(auth.NewHashings(), "|"), def: auth.DefaultHashing,
		changes: immediately,
		doc:     "hash algorithm for new passwords; hashes whose name begins with rabbit_ also work in RabbitMQ after an export",
		rabbit:  rabbitKeys{keys: "password_hashing_module", text: each(hashing)},
		set:     into(func(c *config) *string { return &c.passwordHashing }, oneOf(words(auth.NewHashings()))),
	},
	{
		key: "log-level", kind: "debug|info|warn|error", def: "info",
		changes: immediately,
		doc:     "minimum level of logged lines",
		rabbit:  rabbitKeys{keys: "log.console.level log.file.level log.default.level", text: each(level)},
		set:     into(func(c *config) *slog.Level { return &c.logLevel }, oneOf(logLevels)),
	},
	{
		key: "log-format", kind: "text|json", def: "text",
		changes: atStart,
		doc:     "format of log lines",
		rabbit:  rabbitKeys{keys: "log.console.formatter log.file.formatter", text: logFormatOf},
		set:     into(func(c *config) *string { return &c.logFormat }, oneOf(logFormats)),
	},
	{
		key: "log-file", kind: "path",
		changes: atStart,
		doc:     "file that log lines are appended to, reopened on SIGHUP; empty means standard error",
		rabbit:  rabbitKeys{keys: "log.file log.dir log.console", text: logFile},
		set:     into(func(c *config) *string { return &c.logFile }, anyText),
	},
	{
		key: "audit-log", kind: "path",
		changes: atStart,
		doc:     "file for the audit log of changes and denied requests, reopened on SIGHUP; empty sends its lines to the main log",
		set:     into(func(c *config) *string { return &c.auditLog }, anyText),
	},
	{
		key: "pprof-listen", kind: "address",
		changes: atStart,
		doc:     "host:port for Go's /debug/pprof; it has no password, so keep it on loopback; empty disables it",
		set:     into(func(c *config) *string { return &c.pprofListen }, optionalAddress),
	},
}

// shown returns a value with its secrets hidden, for display.
func (s *setting) shown(text string) string {
	if s.censor != nil && text != "" {
		return s.censor(text)
	}
	if s.secret && text != "" {
		return "********"
	}
	return withoutSecrets(text)
}

// into combines a parser with the field that stores its result.
func into[T any](field func(*config) *T, parser func(string) (T, error)) func(*config, string) error {
	return func(c *config, text string) error {
		v, err := parser(text)
		if err != nil {
			return err
		}
		*field(c) = v
		return nil
	}
}
