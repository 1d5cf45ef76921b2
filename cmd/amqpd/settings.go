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
	"amqpd/store"
)

// config is one node's settings, read and checked. The settings table fills
// every field; nothing else writes them.
type config struct {
	dataDir       string         // directory of all that the node keeps
	nodeName      string         // name@host
	definitions   string         // path of a definitions file or of a folder of them, or a URL; "" none
	skipUnchanged bool           // import them only when they have changed
	lenient       bool           // leave out of them what cannot be
	first         broker.Default // what a first start makes
	sync          store.SyncMode // when a confirm may leave
	segmentSize   uint32         // bytes of a file of the log

	amqpListen       []string // host:port each, empty off
	amqpsListen      []string // host:port each, empty off
	httpListen       []string // host:port each, empty off
	httpTLS          bool     // httpListen speaks TLS
	httpPrefix       string   // "" or as /broker
	httpsListen      []string // host:port each, empty off
	metricsListen    []string // host:port each, empty off
	metricsTLSListen []string // host:port each, empty off
	proxyProtocol    bool     // AMQP connections begin with a PROXY header

	management, prometheus bool   // their listeners are open
	pluginsFile            string // path of RabbitMQ's enabled_plugins, which need not exist; "" none is read

	metricsPath      string // as /metrics
	metricsPerObject bool   // metricsPath has a line for each queue
	metricsLogin     bool   // the metrics need a password

	tls, webTLS, metricsTLS, definitionsTLS tlsSettings
	tlsVerifyPeer                           bool // AMQP clients must show a certificate that tls.ca signed
	crlCheck                                crlCheck
	crl                                     []string // files and folders with revocation lists
	definitionsVerify                       bool     // the certificate of the server with the definitions is checked

	permission       auth.Permission // of the default user
	passwordLength   uint16          // characters, at least
	passwordPattern  *policy.Pattern // nil: any password
	restrictions     mgmt.Restrictions
	caps             broker.Caps
	vhostLimits      []broker.VhostLimits
	queueTypes       []string // that can be declared
	defaultQueueType string   // "" classic
	targetSize       uint16   // members that the startup probe waits for

	mechanisms []string // that AMQP clients may log in with

	certificateName auth.CertificateName // which name in a client's certificate logs in
	cluster         clusterSettings

	memoryLimit   memoryLimit // resident memory above which publishers are blocked
	diskFreeLimit uint64      // free bytes below which publishers are blocked, 0 never

	channelMax       uint16        // highest channel number offered
	frameMax         uint32        // bytes of a whole frame offered
	heartbeat        uint16        // seconds suggested
	maxMessageSize   uint32        // bytes of a body
	handshakeTimeout time.Duration // from accept to connection.open
	consumerTimeout  time.Duration // an unacknowledged delivery may take, 0 for ever
	loopbackUsers    []string      // users who may only connect from this machine

	passwordHashing string // algorithm for new passwords

	logLevel    slog.Level
	logFormat   string // "text" or "json"
	logFile     string // path, "" stderr
	auditLog    string // path, "" with the other lines
	pprofListen string // host:port, "" off

	texts   map[string]string // by key, as they were written
	sources map[string]string // by key, where the text stands
	idle    []idleKey         // what RabbitMQ's configuration has without effect here
	// again reads flags, environment and settings file once more; nil in tests.
	again func() (*config, error)
}

// change says from when on a setting is in force that changes while the node runs.
type change string

// From when on a changed value is in force.
const (
	atStart     change = "at the next start"
	atOnce      change = "at once"
	connections change = "for new connections"
	channels    change = "for new channels"
	onSIGHUP    change = "after SIGHUP" // and not over HTTP
)

// setting is one row of the table. Its flag is --key and its environment
// variable AMQPD_KEY with - as _.
type setting struct {
	key  string
	kind string // the form of a value as help and docs name it
	def  string // the default, in the form a user would write
	unit string // what a bare number counts, "" where the form says it
	doc  string // one or two sentences, no full stop at the end
	// changes says what a change waits for while the node runs.
	changes change
	secret  bool // nobody is shown the value
	// rabbit are the keys of RabbitMQ that the setting takes its value from.
	rabbit rabbitKeys
	// set parses and checks text and stores it. Its error is the end of a
	// sentence that starts with the source and the quoted text: "is not ...".
	set func(c *config, text string) error
}

// settings is every setting there is, in the order of help and docs. Flags,
// environment, file keys, --help and docs/configuration.md follow from it; a
// new setting is a row here, a field in config and the code that acts on it.
var settings = slices.Concat(listenRows, tlsRows, loginRows, definitionsTLS.rows(), firstStartRows, accessRows, nodeRows)

// listenRows say where the node is and where it listens.
var listenRows = []setting{
	{
		key: "data-dir", kind: "path", def: "./amqpd-data",
		changes: atStart,
		doc:     "directory for all data of the node; made if missing, used by one node at a time",
		rabbit:  rabbitKeys{keys: "RABBITMQ_MNESIA_DIR RABBITMQ_MNESIA_BASE", text: each(below)},
		set:     into(func(c *config) *string { return &c.dataDir }, nonEmpty),
	},
	{
		key: "node-name", kind: "name", def: "amqpd@<hostname>",
		changes: atStart,
		doc:     "the node's name, <hostname> standing for this machine's",
		rabbit:  rabbitKeys{keys: "nodename", text: each(fullName)},
		set:     into(func(c *config) *string { return &c.nodeName }, nodeName),
	},
	{
		key: "amqp-listen", kind: "addresses", def: ":5672",
		changes: atStart,
		doc:     "where AMQP clients connect, host:port separated by commas; empty is off, port 0 takes a free one",
		rabbit:  rabbitKeys{keys: "listeners.tcp listeners.tcp.$name", text: listeners},
		set:     into(func(c *config) *[]string { return &c.amqpListen }, addresses),
	},
	{
		key: "amqps-listen", kind: "addresses",
		changes: atStart,
		doc:     "where AMQP clients connect with TLS, usually :5671; needs tls-cert and tls-key; empty is off",
		rabbit:  rabbitKeys{keys: "listeners.ssl listeners.ssl.$name", text: listeners},
		set:     into(func(c *config) *[]string { return &c.amqpsListen }, addresses),
	},
	{
		key: "proxy-protocol", kind: "switch", def: "false",
		changes: atStart,
		doc:     "each AMQP connection has to begin with a PROXY header, version 1 or 2, whose client address then counts; let only the load balancer reach the port",
		rabbit:  rabbitKeys{keys: "proxy_protocol"},
		set:     into(func(c *config) *bool { return &c.proxyProtocol }, yesOrNo),
	},
	{
		key: "management", kind: "switch", def: "true",
		changes: atOnce,
		doc:     "open http-listen and https-listen; off if RabbitMQ's list of plugins leaves out rabbitmq_management, unless a flag or AMQPD_ variable names the address",
		rabbit:  byPlugin("rabbitmq_management"),
		set:     into(func(c *config) *bool { return &c.management }, yesOrNo),
	},
	{
		key: "http-listen", kind: "addresses", def: ":15672",
		changes: atStart,
		doc:     "where the management API and the console are served, host:port separated by commas; empty is off",
		rabbit:  rabbitKeys{keys: webKeys, text: web(false)},
		set:     into(func(c *config) *[]string { return &c.httpListen }, addresses),
	},
	{
		key: "https-listen", kind: "addresses",
		changes: atStart,
		doc:     "where the management API and the console are served with TLS, usually :15671; needs tls-cert and tls-key, or http-tls-cert and http-tls-key; empty is off",
		rabbit:  rabbitKeys{keys: webKeys, text: web(true)},
		set:     into(func(c *config) *[]string { return &c.httpsListen }, addresses),
	},
	{
		key: "http-tls", kind: "switch", def: "false",
		changes: atStart,
		doc:     "serve http-listen with TLS; needs a certificate as https-listen does",
		set:     into(func(c *config) *bool { return &c.httpTLS }, yesOrNo),
	},
	{
		key: "http-prefix", kind: "path",
		changes: atStart,
		doc:     "additional path of the management API and the console, such as /broker, for a proxy that does not remove it",
		rabbit:  rabbitKeys{keys: "management.path_prefix"},
		set:     into(func(c *config) *string { return &c.httpPrefix }, pathPrefix),
	},
	{
		key: "prometheus", kind: "switch", def: "true",
		changes: atOnce,
		doc:     "open metrics-listen and metrics-tls-listen; off if RabbitMQ's list of plugins leaves out rabbitmq_prometheus, unless a flag or AMQPD_ variable names the address",
		rabbit:  byPlugin("rabbitmq_prometheus"),
		set:     into(func(c *config) *bool { return &c.prometheus }, yesOrNo),
	},
	{
		key: "metrics-listen", kind: "addresses", def: ":15692",
		changes: atStart,
		doc:     "where Prometheus scrapes /metrics, host:port separated by commas; without metrics-login let only the monitoring reach it; empty is off",
		rabbit:  rabbitKeys{keys: "prometheus.tcp.listener prometheus.tcp prometheus.tcp.port prometheus.tcp.ip", text: webAddress("15692")},
		set:     into(func(c *config) *[]string { return &c.metricsListen }, addresses),
	},
	{
		key: "metrics-tls-listen", kind: "addresses",
		changes: atStart,
		doc:     "the same with TLS, usually :15691; needs metrics-tls-cert or tls-cert; empty is off",
		rabbit:  rabbitKeys{keys: "prometheus.ssl prometheus.ssl.port prometheus.ssl.ip prometheus.ssl.certfile", text: webAddress("15691")},
		set:     into(func(c *config) *[]string { return &c.metricsTLSListen }, addresses),
	},
	{
		key: "metrics-path", kind: "path", def: "/metrics",
		changes: atStart,
		doc:     "the path of the metrics",
		rabbit:  rabbitKeys{keys: "prometheus.path"},
		set:     into(func(c *config) *string { return &c.metricsPath }, pathPrefix),
	},
	switchRow("metrics-per-object", "prometheus.return_per_object_metrics", func(c *config) *bool { return &c.metricsPerObject },
		"/metrics has a line for each queue, connection and channel in the place of their sums, as /metrics/per-object has"),
}

// loginRows say how clients log in, and where users and other definitions come from.
var loginRows = []setting{
	{
		key: "auth-mechanisms", kind: "list", def: strings.Join(auth.MechanismNames(true), ","),
		changes: connections,
		doc:     "the SASL mechanisms that AMQP clients may log in with, separated by commas; EXTERNAL alone lets nobody in with a password, but to the management API",
		rabbit:  rabbitKeys{keys: mechanismKeys, text: mechanismsOf},
		set:     into(func(c *config) *[]string { return &c.mechanisms }, mechanisms),
	},
	{
		key: "ssl-cert-login-from", kind: strings.Join(auth.CertificateNames, "|"), def: auth.CertificateNames[0],
		changes: connections,
		doc:     "the name in a client's certificate that logs in with EXTERNAL; RabbitMQ's default is distinguished_name",
		rabbit:  rabbitKeys{keys: "ssl_cert_login_from"},
		set:     into(func(c *config) *string { return &c.certificateName.From }, oneOf(words(auth.CertificateNames))),
	},
	{
		key: "ssl-cert-login-san-type", kind: strings.Join(auth.SANTypes, "|"), def: "dns",
		changes: connections,
		doc:     "the type of alternative name that ssl-cert-login-from uses",
		rabbit:  rabbitKeys{keys: "ssl_cert_login_san_type"},
		set:     into(func(c *config) *string { return &c.certificateName.SANType }, oneOf(words(auth.SANTypes))),
	},
	{
		key: "ssl-cert-login-san-index", kind: "number", def: "0",
		changes: connections,
		doc:     "which alternative name of that type, the first being 0",
		rabbit:  rabbitKeys{keys: "ssl_cert_login_san_index"},
		set:     into(func(c *config) *uint16 { return &c.certificateName.SANIndex }, number[uint16](0, 65535)),
	},
	{
		key: "definitions", kind: "path",
		changes: atStart,
		doc:     "file of RabbitMQ definitions (JSON: vhosts, users, queues, policies and so on) loaded at each start, or a folder of them, or an https:// URL",
		rabbit:  rabbitKeys{keys: definitionsKeys, text: definitionsOf},
		set:     into(func(c *config) *string { return &c.definitions }, definitionsSource),
	},
	switchRow("definitions-skip-unchanged", "definitions.skip_if_unchanged", func(c *config) *bool { return &c.skipUnchanged },
		"import the definitions only when their content has changed, so that a restart brings back no deleted user or old password"),
	{
		key: "definitions-lenient", kind: "switch", def: "false",
		changes: atOnce,
		doc:     "leave out definitions that amqpd cannot keep, such as streams, and log them; otherwise one of them refuses the whole file",
		set:     into(func(c *config) *bool { return &c.lenient }, yesOrNo),
	},
	{
		key: "definitions-tls-verify", kind: "switch", def: "true",
		changes: atStart,
		doc:     "check the certificate of the server with the definitions; without that, whoever can intercept the request chooses the users",
		rabbit:  rabbitKeys{keys: "definitions.tls.verify", text: each(func(text string) string { return strconv.FormatBool(text != "verify_none") })},
		set:     into(func(c *config) *bool { return &c.definitionsVerify }, yesOrNo),
	},
}

// firstStartRows say what a new node begins with.
var firstStartRows = []setting{
	{
		key: "default-user", kind: "name", def: "guest",
		changes: atStart,
		doc:     "the user that a first start makes, unless the definitions make users",
		rabbit:  rabbitKeys{keys: "default_user"},
		set:     into(func(c *config) *string { return &c.first.User }, nonEmpty),
	},
	{
		key: "default-pass", kind: "text", def: "guest", secret: true,
		changes: atStart,
		doc:     "the password of default-user",
		rabbit:  rabbitKeys{keys: "default_pass"},
		set:     into(func(c *config) *string { return &c.first.Password }, password),
	},
	{
		key: "default-user-tags", kind: "list", def: "administrator",
		changes: atStart,
		doc:     "the tags of default-user, separated by commas; none is no tag",
		rabbit:  rabbitKeys{keys: "default_user_tags default_user_tags.$tag", text: chosen},
		set:     into(func(c *config) *[]string { return &c.first.Tags }, users),
	},
	{
		key: "default-vhost", kind: "name", def: "/",
		changes: atStart,
		doc:     "the virtual host that a first start makes for default-user",
		rabbit:  rabbitKeys{keys: "default_vhost"},
		set:     into(func(c *config) *string { return &c.first.Vhost }, nonEmpty),
	},
}

// nodeRows are about the cluster, queues, connections and logs.
var nodeRows = []setting{
	{
		key: "cluster-target-size", kind: "number", def: "0", unit: "nodes",
		changes: atStart,
		doc:     "how many members the cluster must have before the health check reached-target-cluster-size passes",
		rabbit:  rabbitKeys{keys: "cluster_formation.target_cluster_size_hint"},
		set:     into(func(c *config) *uint16 { return &c.targetSize }, number[uint16](0, 65535)),
	},
	{
		key: "cluster-name", kind: "name",
		changes: atStart,
		doc:     "the cluster's name, set at each start; empty keeps the present one, which is at first the node's name",
		rabbit:  rabbitKeys{keys: "cluster_name"},
		set:     into(func(c *config) *string { return &c.cluster.name }, anyText),
	},
	{
		key: "cluster-listen", kind: "address",
		changes: atStart,
		doc:     "host:port where other nodes of a cluster reach this one, TCP and UDP; the next port, TCP, is opened for nodes of earlier releases; needs cluster-secret; empty: the node runs alone",
		rabbit:  rabbitKeys{keys: peerKeys, text: listenForPeers},
		set:     into(func(c *config) *string { return &c.cluster.listen }, optionalAddress),
	},
	{
		key: "cluster-advertise", kind: "address",
		changes: atStart,
		doc:     "host, host:port or :port at which other nodes reach cluster-listen, where a port is published or forwarded; empty: the node finds out",
		set:     into(func(c *config) *string { return &c.cluster.advertise }, advertised),
	},
	{
		key: "cluster-join", kind: "list",
		changes: atStart,
		doc:     "cluster-listen of other nodes, host:port separated by commas, or one DNS name with many addresses; without a port it is this node's; the node's own address is ignored; needs cluster-listen",
		rabbit:  rabbitKeys{keys: peerKeys, text: join},
		set:     into(func(c *config) *[]string { return &c.cluster.join }, func(text string) ([]string, error) { return list(text), nil }),
	},
	{
		key: "cluster-expect", kind: "number", def: "0", unit: "nodes",
		changes: atStart,
		doc:     "how many nodes have to find each other before they form a new cluster, this one included; never: this one waits until it can join a cluster; 0: more than half of cluster-join and this one, two at least, or this one alone if cluster-join names no other",
		rabbit:  rabbitKeys{keys: peerKeys, text: expected},
		set:     into(func(c *config) *int { return &c.cluster.expect }, formingNodes),
	},
	{
		key: "cluster-secret", kind: "text", secret: true,
		changes: onSIGHUP,
		doc:     "the secret that all nodes of a cluster share, or @ and the path of a file with it",
		rabbit:  rabbitKeys{keys: "distributed_cookie"},
		set:     into(func(c *config) *string { return &c.cluster.secret }, secret),
	},
	{
		key: "cluster-extra-secrets", kind: "list", secret: true,
		changes: onSIGHUP,
		doc:     "secrets that are accepted besides cluster-secret while it is rotated: separated by commas, or @ and the path of a file with one on each line",
		set:     into(func(c *config) *[]string { return &c.cluster.extraSecrets }, secrets),
	},
	{
		key: "cluster-encrypt", kind: "switch", def: "false",
		changes: atStart,
		doc:     "also encrypt messages between this node and others, and refuse connections without encryption; definitions and HTTP requests are always encrypted",
		rabbit:  rabbitKeys{keys: distributionKeys, text: encryptsDistribution},
		set:     into(func(c *config) *bool { return &c.cluster.encrypt }, yesOrNo),
	},
	{
		key: "cluster-tls-cert", kind: "path",
		changes: atStart,
		doc:     "PEM file with the certificate that this node shows to other nodes, followed by its chain; turns cluster-encrypt on; SIGHUP reads it again, as it does the key and the authorities",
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
		doc:     "the password of cluster-tls-key",
		rabbit:  distribution(func(d rabbitmq.DistributionTLS) string { return d.Password }),
		set:     into(func(c *config) *string { return &c.cluster.tls.password }, optionalPassword),
	},
	{
		key: "cluster-tls-ca", kind: "path",
		changes: atStart,
		doc:     "PEM file with authorities: other nodes have to show a certificate that one of them signed, besides knowing the secret; empty asks for none",
		rabbit:  distribution(func(d rabbitmq.DistributionTLS) string { return d.Authorities }),
		set:     into(func(c *config) *string { return &c.cluster.tls.ca }, anyText),
	},
	{
		key: "cluster-tls-depth", kind: "number",
		changes: atStart,
		doc:     "how many intermediate certificates may stand between another node's and cluster-tls-ca; empty is any number",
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
		doc:     "what the node does when it has not reached a majority of its cluster for 10 s: ignore goes on with the definitions that it knows, pause_minority serves no clients until it reaches one; autoheal is the same as ignore, because nodes find each other again by themselves",
		rabbit:  rabbitKeys{keys: "cluster_partition_handling", text: partitionHandling},
		set:     into(func(c *config) *bool { return &c.cluster.pauses }, pausesMinority),
	},
	{
		key: "default-queue-type", kind: "classic|quorum", def: "classic",
		changes: atOnce,
		doc:     "the type of durable queues that are declared or imported without one, in virtual hosts without a default of their own",
		rabbit:  rabbitKeys{keys: "default_queue_type", text: each(queueTypeOf)},
		set:     into(func(c *config) *string { return &c.defaultQueueType }, oneOf([]choice[string]{{"classic", ""}, {"quorum", "quorum"}})),
	},
	{
		key: "sync", kind: "always|interval|os", def: "always",
		changes: atStart,
		doc:     "when a publish is confirmed: always after fdatasync, interval after the write and a sync every 10 ms, os after the write",
		set:     into(func(c *config) *store.SyncMode { return &c.sync }, oneOf(syncModes)),
	},
	{
		key: "segment-size", kind: "size", def: "64MiB", unit: "bytes",
		changes: atStart,
		doc:     "size of the log's files; smaller if the disk has no space for eight of them; a file is given back when no message in it is needed",
		set:     into(func(c *config) *uint32 { return &c.segmentSize }, narrow(size(64<<10, 1<<30))),
	},
	{
		key: "memory-limit", kind: "limit", def: "0.6", unit: "bytes above 1",
		changes: atOnce,
		doc:     "resident memory above which publishers are blocked: a fraction of the machine's or container's memory, or a size",
		rabbit:  rabbitKeys{keys: "RABBITMQ_VM_MEMORY_HIGH_WATERMARK vm_memory_high_watermark.relative vm_memory_high_watermark.absolute", text: memoryLimitOf},
		set:     into(func(c *config) *memoryLimit { return &c.memoryLimit }, parseMemoryLimit),
	},
	{
		key: "disk-free-limit", kind: "size", def: "50MB", unit: "bytes",
		changes: atOnce,
		doc:     "free space of the data directory's disk below which publishers are blocked; 0 is never",
		rabbit:  rabbitKeys{keys: "disk_free_limit.relative disk_free_limit.absolute", text: diskSpace},
		set:     into(func(c *config) *uint64 { return &c.diskFreeLimit }, size(0, 1<<62)),
	},
	{
		key: "channel-max", kind: "number", def: "2047", unit: "channels",
		changes: connections,
		doc:     "channels of a connection, as offered in connection.tune",
		rabbit:  rabbitKeys{keys: "channel_max max_channels_per_connection", text: each(unlimited("65535"))},
		set:     into(func(c *config) *uint16 { return &c.channelMax }, number[uint16](1, 65535)),
	},
	{
		key: "frame-max", kind: "size", def: "131072", unit: "bytes",
		changes: connections,
		doc:     "largest frame, as offered in connection.tune",
		rabbit:  rabbitKeys{keys: "frame_max", text: each(unlimited("134217728"))},
		set:     into(func(c *config) *uint32 { return &c.frameMax }, narrow(size(4096, 1<<27))),
	},
	{
		key: "heartbeat", kind: "number", def: "60", unit: "seconds",
		changes: connections,
		doc:     "heartbeat suggested in connection.tune; the client's answer decides, 0 suggests none",
		rabbit:  rabbitKeys{keys: "heartbeat"},
		set:     into(func(c *config) *uint16 { return &c.heartbeat }, number[uint16](0, 65535)),
	},
	{
		key: "max-message-size", kind: "size", def: "134217728", unit: "bytes",
		changes: channels,
		doc:     "largest message body; a larger one closes the channel with 406",
		rabbit:  rabbitKeys{keys: "max_message_size"},
		set:     into(func(c *config) *uint32 { return &c.maxMessageSize }, narrow(size(1, 1<<29))),
	},
	{
		key: "handshake-timeout", kind: "duration", def: "10s",
		changes: connections,
		doc:     "time from the accepted socket to connection.open",
		rabbit:  rabbitKeys{keys: "handshake_timeout", text: each(longest)},
		set:     into(func(c *config) *time.Duration { return &c.handshakeTimeout }, duration(time.Millisecond, time.Hour)),
	},
	{
		key: "consumer-timeout", kind: "duration", def: "30m",
		changes: atOnce,
		doc:     "time a consumer may hold a delivery unacknowledged before its channel is closed; 0 is for ever",
		rabbit:  rabbitKeys{keys: "consumer_timeout", text: each(milliseconds)},
		set:     into(func(c *config) *time.Duration { return &c.consumerTimeout }, duration(0, 365*24*time.Hour)),
	},
	{
		key: "loopback-users", kind: "list", def: "guest",
		changes: connections,
		doc:     "users who may only connect from this machine, separated by commas; none is nobody",
		rabbit:  rabbitKeys{keys: "loopback_users loopback_users.$user", text: chosen},
		set:     into(func(c *config) *[]string { return &c.loopbackUsers }, users),
	},
	{
		key: "password-hashing", kind: strings.Join(auth.NewHashings(), "|"), def: auth.DefaultHashing,
		changes: atOnce,
		doc:     "how new passwords are stored; users with a hash that begins with rabbit_ can also log in at RabbitMQ after an export",
		rabbit:  rabbitKeys{keys: "password_hashing_module", text: each(hashing)},
		set:     into(func(c *config) *string { return &c.passwordHashing }, oneOf(words(auth.NewHashings()))),
	},
	{
		key: "log-level", kind: "debug|info|warn|error", def: "info",
		changes: atOnce,
		doc:     "the least important lines that are logged",
		rabbit:  rabbitKeys{keys: "log.console.level log.file.level log.default.level", text: each(level)},
		set:     into(func(c *config) *slog.Level { return &c.logLevel }, oneOf(logLevels)),
	},
	{
		key: "log-format", kind: "text|json", def: "text",
		changes: atStart,
		doc:     "the form of a log line",
		rabbit:  rabbitKeys{keys: "log.console.formatter log.file.formatter", text: logFormatOf},
		set:     into(func(c *config) *string { return &c.logFormat }, oneOf(logFormats)),
	},
	{
		key: "log-file", kind: "path",
		changes: atStart,
		doc:     "file that log lines are appended to, opened again on SIGHUP; empty is standard error",
		rabbit:  rabbitKeys{keys: "log.file log.dir log.console", text: logFile},
		set:     into(func(c *config) *string { return &c.logFile }, anyText),
	},
	{
		key: "audit-log", kind: "path",
		changes: atStart,
		doc:     "file for the audit log: who changed what, and who was refused; opened again on SIGHUP; empty: its lines go to the other log",
		set:     into(func(c *config) *string { return &c.auditLog }, anyText),
	},
	{
		key: "pprof-listen", kind: "address",
		changes: atStart,
		doc:     "host:port that serves Go's /debug/pprof; it has no password, so keep it on loopback; empty is off",
		set:     into(func(c *config) *string { return &c.pprofListen }, optionalAddress),
	},
}

// shown is a value of the setting as it may be read by others.
func (s *setting) shown(text string) string {
	if s.secret && text != "" {
		return "********"
	}
	return withoutSecrets(text)
}

// into joins a parser to the field that holds its result.
func into[T any](field func(*config) *T, parse func(string) (T, error)) func(*config, string) error {
	return func(c *config, text string) error {
		v, err := parse(text)
		if err != nil {
			return err
		}
		*field(c) = v
		return nil
	}
}
