package config

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/config/rabbitconf"
)

// kubernetes is the configuration that a Helm chart or the operator writes for its pods.
const kubernetes = "distributed_cookie = s\ncluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s\n" +
	"cluster_formation.k8s.host = kubernetes.default\ncluster_formation.k8s.address_type = hostname\n"

// The keys of rabbitmq.conf map to the right settings.
func TestLoadConfig_RabbitMQ(t *testing.T) {
	for _, test := range []struct{ conf, want string }{
		{"listeners.tcp.default = 5673", "amqp-listen=:5673"},
		{"listeners.tcp.1 = 127.0.0.1:5672\nlisteners.tcp.2 = ::1:5673", "amqp-listen=127.0.0.1:5672,[::1]:5673"},
		{"listeners.tcp = none\nlisteners.ssl.default = 5671\nssl_options.certfile = c\nssl_options.keyfile = k", "amqp-listen= amqps-listen=:5671 tls-cert=c tls-key=k"},
		{"ssl_options.cacertfile = ca\nssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = true", "tls-ca=ca tls-verify-peer=true"},
		{"ssl_options.cacertfile = ca\nssl_options.verify = verify_none\nssl_options.fail_if_no_peer_cert = true", "tls-ca= tls-verify-peer=false"},
		{"management.tcp.port = 8080\nmanagement.tcp.ip = 127.0.0.1", "http-listen=127.0.0.1:8080 https-listen="},
		{"management.listener.port = 15671\nmanagement.listener.ssl = true", "http-listen= https-listen=:15671"},
		{"management.path_prefix = broker/", "http-prefix=broker/"},
		{"management.ssl.port = 15671\nmanagement.tcp.port = 15672\nmanagement.ssl.certfile = c", "http-listen=:15672 https-listen=:15671 http-tls-cert=c"},
		{"ssl_options.certfile = a\nssl_options.keyfile = b\nmanagement.ssl.certfile = c\nmanagement.ssl.keyfile = d\nmanagement.ssl.cacertfile = e",
			"tls-cert=a tls-key=b http-tls-cert=c http-tls-key=d http-tls-ca="},
		{"management.ssl.certfile = c\nmanagement.ssl.cacertfile = e\nmanagement.ssl.verify = verify_peer\nmanagement.ssl.fail_if_no_peer_cert = true",
			"http-tls-cert=c http-tls-key=c http-tls-ca=e"},
		{"auth_mechanisms.1 = EXTERNAL", "auth-mechanisms=EXTERNAL"},
		{"auth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = ANONYMOUS\nauth_mechanisms.3 = AMQPLAIN", "auth-mechanisms=PLAIN,ANONYMOUS,AMQPLAIN"},
		{"loopback_users.guest = false", "loopback-users=none"},
		{"loopback_users.guest = private\nloopback_users.boss = true", "loopback-users=boss,guest:private"},
		{"loopback_users = none\nloopback_users.guest = private", "loopback-users=none"},
		{"mqtt.max_connections = 1\nstomp.max_connections = 2\nstream.max_connections = 3", "mqtt-max-connections=1 stomp-max-connections=2 stream-max-connections=3"},
		{"management.tcp.max_connections = 1\nmanagement.ssl.max_connections = 2", "http-max-connections=1 https-max-connections=2"},
		{"prometheus.tcp.max_connections = 1\nprometheus.ssl.max_connections = 2", "metrics-max-connections=1 metrics-tls-max-connections=2"},
		{"loopback_users = none", "loopback-users=none"},
		{"loopback_users.guest = true\nloopback_users.boss = true", "loopback-users=boss,guest"},
		{"loopback_users = guest", "loopback-users=guest"},
		{"loopback_users.guest = True\nloopback_users.boss = no", "loopback-users=guest"},
		{"vm_memory_high_watermark.relative = 0.5\nvm_memory_high_watermark.absolute = 1GB", "memory-limit=0.5"},
		{"vm_memory_high_watermark.relative = 1.5\npassword_hashing_module = rabbit_password_hashing_md5", "memory-limit=1 password-hashing=rabbit_password_hashing_sha256"},
		{"max_channels_per_connection = 128\nmax_connections = 5\nhttp_dispatch.access_log_dir = l\nchannel_interceptor.priorities.a = 1", "channel-max=128"},
		{"default_user = a\ndefault_pass = b\ndefault_vhost = c\ndefault_user_tags.monitoring = true", "default-user=a default-pass=b default-vhost=c default-user-tags=monitoring"},
		{"vm_memory_high_watermark.relative = 0.4\ndisk_free_limit.absolute = 2G", "memory-limit=0.4 disk-free-limit=2GiB"},
		{"vm_memory_high_watermark.absolute = 512M\nconsumer_timeout = 31622400000000", "memory-limit=512MiB consumer-timeout=0"},
		{"consumer_timeout = 7200000\nhandshake_timeout = 10000\nheartbeat = 30\nchannel_max = 0\nframe_max = 0", "consumer-timeout=7200000ms handshake-timeout=10000ms heartbeat=30 channel-max=65535 frame-max=134217728"},
		{"log.file = r.log\nlog.file.level = warning", "log-file=/var/log/rabbitmq/r.log log-level=warn"},
		{"log.file = r.log\nlog.dir = /l\nlog.console.formatter = json", "log-file=/l/r.log log-format=json"},
		{"log.file = r.log\nlog.console = true\nlog.console.level = none", "log-file= log-level=error"},
		{"cluster_formation.classic_config.nodes.1 = rabbit@a\ncluster_formation.classic_config.nodes.2 = rabbit@b", "cluster-listen= cluster-join="},
		{"distributed_cookie = s\ncluster_formation.classic_config.nodes.1 = rabbit@a\ncluster_formation.classic_config.nodes.2 = rabbit@b",
			"cluster-listen=:25672 cluster-join=a:25672,b:25672 cluster-expect=2 cluster-secret=s"},
		{"distributed_cookie = s\nnodename = rabbit@a\ncluster_formation.classic_config.nodes.1 = rabbit@a\ncluster_formation.classic_config.nodes.2 = rabbit@b",
			"cluster-join=a:25672,b:25672 cluster-expect=1"},
		{"distributed_cookie = a@b\ncluster_formation.classic_config.nodes.1 = rabbit@a", "cluster-join=a:25672 cluster-expect=0"},
		{"distributed_cookie = s\nnodename = rabbit@a\ncluster_formation.target_cluster_size_hint = 3\ncluster_formation.classic_config.nodes.1 = rabbit@a\ncluster_formation.classic_config.nodes.2 = rabbit@b",
			"cluster-expect=1"},
		{"distributed_cookie = s\ncluster_formation.peer_discovery_backend = dns\ncluster_formation.dns.hostname = all.example", "cluster-join=all.example:25672 cluster-expect=0"},
		{"distributed_cookie = s\ncluster_formation.dns.hostname = all.example\ncluster_formation.target_cluster_size_hint = 3", "cluster-expect=3"},
		{kubernetes + "nodename = rabbit@mq-0.mq-nodes.shop", "cluster-join=mq-0.mq-nodes.shop:25672,mq-nodes.shop:25672 cluster-expect=1"},
		{kubernetes + "nodename = rabbit@mq-2.mq-nodes.shop", "cluster-join=mq-0.mq-nodes.shop:25672,mq-nodes.shop:25672 cluster-expect=never"},
		{kubernetes + "nodename = rabbit@mq-2.mq-nodes.shop\ncluster_formation.target_cluster_size_hint = 3", "cluster-expect=never"},
		{kubernetes + "nodename = rabbit@mq-0\ncluster_formation.k8s.service_name = mq-nodes", "cluster-join=mq-0.mq-nodes:25672,mq-nodes:25672 cluster-expect=1"},
		{kubernetes + "nodename = rabbit@mq-1\ncluster_formation.k8s.ordinal_start = 1", "cluster-join=mq-1.rabbitmq:25672,rabbitmq:25672 cluster-expect=1"},
		{"distributed_cookie = s", "cluster-listen= cluster-secret=s"},
		{"distributed_cookie = s\ndistribution.listener.port_range.min = 9100", "cluster-listen=:9100 cluster-join= cluster-secret=s"},
		{"distribution.listener.port_range.min = 9100\ncluster_formation.dns.hostname = a", "cluster-listen= cluster-join="},
		{"cluster_partition_handling = pause_minority", "cluster-partition-handling=pause_minority"},
		{"cluster_partition_handling = pause_if_all_down\ncluster_partition_handling.pause_if_all_down.recover = ignore", "cluster-partition-handling=ignore"},
		{"load_definitions = d.json\nprometheus.tcp.port = 9419", "definitions=d.json metrics-listen=:9419"},
	} {
		c, err := load(t, "rabbitmq.conf", test.conf)
		if err != nil {
			t.Errorf("%s: %v", test.conf, err)
			continue
		}
		for _, want := range strings.Fields(test.want) {
			if key, value, _ := strings.Cut(want, "="); c.texts[key] != value {
				t.Errorf("%s: %s is %q; want %q", test.conf, key, c.texts[key], value)
			}
		}
	}
}

func TestLoadConfig_NetTickTime(t *testing.T) {
	for name, text := range map[string]string{"rabbitmq.conf": "net_ticktime = 120", "advanced.config": "[{kernel, [{net_ticktime, 120}]}]."} {
		if c, err := load(t, name, text); err != nil || c.Cluster.tickTime != 120 || len(c.Unused) != 0 {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
	}
}

// A key without effect is reported with its reason, and an unknown key aborts the start.
func TestLoadConfig_RabbitMQsOtherKeys(t *testing.T) {
	c, err := load(t, "rabbitmq.conf", "amqp1_0.protocol_strict_mode = true\nauth_backends.1 = internal\nauth_backends.2 = other\n")
	var log strings.Builder
	rabbitconf.LogUnused(slog.New(slog.NewTextHandler(&log, nil)), append(c.Unused, c.Unused...))
	if strings.Count(log.String(), "\n") != 2 || !strings.Contains(log.String(), `keys="auth_backends.2 auth_backends.2"`) {
		t.Errorf("want one line for each reason:\n%s", &log)
	}
	if err != nil || len(c.Unused) != 2 || c.Unused[0].Why != "amqpd speaks AMQP 1.0 as RabbitMQ 4 does" || !strings.HasSuffix(c.Unused[1].Place, "rabbitmq.conf:3") {
		t.Errorf("%+v, %v", c, err)
	}
	c, err = load(t, "rabbitmq.conf", "cluster_partition_handling = pause_if_all_down")
	if err != nil || len(c.Unused) != 1 || !strings.Contains(c.Unused[0].Why, "pause_minority pauses") {
		t.Errorf("%+v, %v", c, err)
	}
	c, err = load(t, "rabbitmq.config", "[{rabbit, [{cluster_partition_handling, {pause_if_all_down, [rabbit@a], ignore}}]}].")
	if err != nil || len(c.Unused) != 1 || c.texts["cluster-partition-handling"] != "ignore" {
		t.Errorf("%+v, %v", c, err)
	}
	for text, want := range map[string]string{
		"cluster_partition_handling = pause":   "is not one of ignore, autoheal, pause_minority",
		"listener.tcp.default = 5672":          "rabbitmq.conf:1: amqpd does not know the key listener.tcp.default; did you mean listeners.tcp.default?",
		"\nvm_memory_highwatermark.relative=1": "did you mean vm_memory_high_watermark.relative?",
		"auth_mechanisms.1 = PLANE":            "names PLANE, which is not one of PLAIN, AMQPLAIN, EXTERNAL",
		"auth_mechanisms.1 = RABBIT-CR-DEMO":   "names no supported mechanism",
		"heartbeat = soon":                     `rabbitmq.conf:1: "soon" is not a whole number`,
		"default_pass = encrypted:uL+A4nxX":    "is encrypted by RabbitMQ",
		"heartbeat: 12":                        "rabbitmq.conf: line 1, column 1: expected key = value",
	} {
		if _, err := load(t, "rabbitmq.conf", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want ... %s", text, err, want)
		}
	}
	// A node that is meant to be in a cluster but would run alone gets a warning.
	c, err = load(t, "rabbitmq.conf", "cluster_formation.dns.hostname = all.example")
	if err != nil || len(c.Unused) != 1 || c.Unused[0].Why != rabbitconf.NoCookie {
		t.Errorf("%+v, %v", c, err)
	}
	c, err = load(t, "rabbitmq.conf", "distributed_cookie = s\ncluster_formation.peer_discovery_backend = rabbit_peer_discovery_consul")
	if err != nil || c.check() != nil || len(c.Unused) != 1 || c.Unused[0].Why != rabbitconf.NoSearch {
		t.Errorf("%+v, %v", c, err)
	}
	if c, err := load(t, "rabbitmq.config", "[{rabbit, [{heartbeat, 30}, {never_heard_of, 1}]}]."); err != nil || c.heartbeat != 30 || len(c.Unused) != 1 {
		t.Errorf("%+v, %v", c, err)
	}
}

// A directory is read the way RabbitMQ reads /etc/rabbitmq, and variables override files.
func TestLoadConfig_RabbitMQsDirectory(t *testing.T) {
	confDir := t.TempDir()
	for name, text := range map[string]string{
		"rabbitmq.conf":           "heartbeat = 1\nchannel_max = 1\nframe_max = 5001\nmax_message_size = 1\n",
		"conf.d/10-defaults.conf": "channel_max = 2\nframe_max = 5002\nmax_message_size = 2\n",
		"conf.d/20-more.conf":     "frame_max = 5003\n",
		"conf.d/readme":           "not read",
		"advanced.config":         "[{rabbit, [{max_message_size, 4}]}].",
		"rabbitmq-env.conf":       "# ours\nNODENAME=$(echo hare)\nexport RABBITMQ_NODE_PORT='5679' # free\nDEFAULT_VHOST=${NOBODY:-shop}\nCONFIG_FILE=" + confDir + "/main\n",
		"main.conf":               "heartbeat = 1\nchannel_max = 1\ncluster_name = warren\n",
		"pass":                    "s3cret\n",
		"enabled_plugins":         "\ufeff[rabbitmq_management,rabbitmq_top].",
	} {
		path := filepath.Join(confDir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("RABBITMQ_DEFAULT_PASS_FILE", filepath.Join(confDir, "pass"))
	t.Setenv("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", `-rabbitmq_management load_definitions "/d.json" -rabbit heartbeat 7`)
	t.Setenv("AMQPD_MAX_MESSAGE_SIZE", "9")
	t.Setenv("USERNAME", "nobody") // not to be mistaken for Bitnami's RABBITMQ_USERNAME
	c, err := load(t, "", "", "--config", confDir)
	if err != nil {
		t.Fatal(err)
	}
	host, _ := os.Hostname()
	if c.heartbeat != 7 || c.channelMax != 2 || c.frameMax != 5003 || c.maxMessageSize != 9 || c.Definitions != "/d.json" ||
		c.first.Password != "s3cret" || c.NodeName != "hare@"+host || !slices.Equal(c.AMQPListen, []string{":5679"}) ||
		c.first.Vhost != "shop" || c.Cluster.Name != "warren" || c.first.User != "guest" {
		t.Errorf("%+v", c)
	}
	if len(c.Unused) != 1 || c.Unused[0].Key != "enabled_plugins.rabbitmq_top" || c.Unused[0].Why != "the console shows memory use" {
		t.Errorf("without effect: %+v", c.Unused)
	}
}

// A container with RabbitMQ's cookie and a cluster port can join a cluster.
func TestLoadConfig_CookieFile(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	if err := os.WriteFile(filepath.Join(home, ".erlang.cookie"), []byte("VFGXN\n"), 0o400); err != nil {
		t.Fatal(err)
	}
	for conf, want := range map[string][2]string{
		"heartbeat = 1": {},
		"cluster_formation.classic_config.nodes.1 = rabbit@a":                    {":25672", "VFGXN"},
		"distribution.listener.port_range.min = 25672":                           {":25672", "VFGXN"},
		"distribution.listener.port_range.min = 25672\ndistributed_cookie = abc": {":25672", "abc"},
	} {
		c, err := load(t, "rabbitmq.conf", conf)
		if err != nil {
			t.Fatal(err)
		}
		if got := [2]string{c.Cluster.Listen, c.Cluster.Secret}; got != want {
			t.Errorf("%s: %q, want %q", conf, got, want)
		}
	}
}

// The variables of Bitnami's image keep their meaning, and RabbitMQ's own override them.
func TestLoadConfig_BitnamisVariables(t *testing.T) {
	for name, value := range map[string]string{
		"RABBITMQ_USERNAME": "app", "RABBITMQ_PASSWORD": "s3cret", "RABBITMQ_VHOST": "shop", "RABBITMQ_DEFAULT_VHOST": "store",
		"RABBITMQ_NODE_PORT_NUMBER": "5679", "RABBITMQ_MANAGEMENT_PORT_NUMBER": "8080", "RABBITMQ_LOAD_DEFINITIONS": "yes",
		"RABBITMQ_VM_MEMORY_HIGH_WATERMARK": "40%", "RABBITMQ_DISK_FREE_ABSOLUTE_LIMIT": "2Gi", "RABBITMQ_SSL_CERTFILE": "/cert.pem",
	} {
		t.Setenv(name, value)
	}
	c, err := load(t, "", "")
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{
		"default-user": "app", "default-pass": "s3cret", "default-vhost": "store", "amqp-listen": ":5679", "http-listen": ":8080",
		"definitions": "/app/load_definition.json", "memory-limit": "0.4", "disk-free-limit": "2GiB",
		"amqps-listen": ":5671", "tls-cert": "/cert.pem", "tls-verify-peer": "false", "https-listen": "",
	} {
		if c.texts[key] != want {
			t.Errorf("%s is %q, want %q", key, c.texts[key], want)
		}
	}
	if len(c.Unused) != 0 {
		t.Errorf("without effect: %+v", c.Unused)
	}
}

// The variable holds a fraction or a size, and overrides the file.
func TestLoadConfig_MemoryVariable(t *testing.T) {
	for text, want := range map[string]string{"0.49": "0.49", "1073741824": "1073741824", "512MiB": "512MiB"} {
		t.Setenv("RABBITMQ_VM_MEMORY_HIGH_WATERMARK", text)
		for _, conf := range []string{"vm_memory_high_watermark.relative = 0.1", "vm_memory_high_watermark.absolute = 1GB"} {
			if c, err := load(t, "rabbitmq.conf", conf); err != nil || c.texts["memory-limit"] != want {
				t.Errorf("%s over %s: %v, %v", text, conf, c, err)
			}
		}
	}
}
