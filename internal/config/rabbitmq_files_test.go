package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/spf13/pflag"

	"amqpd/internal/config/rabbitconf"
)

func TestLoadConfig_Substitution(t *testing.T) {
	t.Setenv("PW", "s3#c$(ret)")
	t.Setenv("BEAT", "7")
	secret := filepath.Join(dirOf(t, map[string]string{"secret": "$(PW)\n"}), "secret")
	c, err := load(t, "", "", "--config", dirOf(t, map[string]string{
		"rabbitmq.conf": "default_pass = $(PW)\nheartbeat = 1$( BEAT )\ncluster_name = '$(default_user)#$BEAT'\ndefault_vhost = $(<" + secret + ")",
		"conf.d/a.conf": "default_user = app$(BEAT)",
	}))
	wantTexts(t, c, err, "default-pass=s3#c$(ret) heartbeat=17 cluster-name=app7#$BEAT default-vhost=$(PW)")
	for text, want := range map[string]string{
		"default_pass = $(NOT_SET_ANYWHERE)":                             "r.conf:1: default_pass has $(NOT_SET_ANYWHERE), and no key or environment variable",
		"default_pass = $(default_user)\ndefault_user = $(default_pass)": "refers to itself",
	} {
		if _, err := load(t, "r.conf", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want ... %s", text, err, want)
		}
	}
}

// Every kind of file is read the same way regardless of encoding and line endings.
func TestLoadConfig_LineEndsAndEncodings(t *testing.T) {
	wide := func(text string) string {
		saved := []byte{0xff, 0xfe}
		for _, unit := range utf16.Encode([]rune(text)) {
			saved = append(saved, byte(unit), byte(unit>>8))
		}
		return string(saved)
	}
	for name, text := range map[string]string{
		"rabbitmq.conf":     "# ours\ndefault_user = app\n",
		"advanced.config":   "% ours\n[{rabbit, [{default_user, <<\"app\">>}]}].\n",
		"rabbitmq-env.conf": "# ours\nDEFAULT_USER=app\n",
		"amqpd.yaml":        "# ours\ndefault-user: app\n",
		"amqpd.toml":        "# ours\ndefault-user = 'app'\n",
	} {
		crlf := strings.ReplaceAll(text, "\n", "\r\n")
		for _, saved := range []string{strings.ReplaceAll(text, "\n", "\r"), crlf, "\ufeff" + crlf, wide(crlf)} {
			path := dirOf(t, map[string]string{name: saved})
			if strings.HasPrefix(name, "amqpd") {
				path = filepath.Join(path, name)
			}
			if c, err := load(t, "", "", "--config", path); err != nil || c.first.User != "app" {
				t.Errorf("%s saved as %q is not read: %v", name, saved, err)
			}
		}
	}
}

func TestLoadConfig_RefusesAnUnknownYAMLTag(t *testing.T) {
	_, err := load(t, "a.yaml", "heartbeat: 5\ndefault-pass: !env PASSWORD\n")
	if err == nil || !strings.Contains(err.Error(), "line 2: amqpd does not know the YAML tag !env") {
		t.Errorf("got %v", err)
	}
}

func TestLoadConfig_TextStaysAsTyped(t *testing.T) {
	for _, typed := range []string{"012345", "0x1F", "1e3", "1.10", "1_000", "2024-01-02", "null", "~", "True", "+7", ".inf"} {
		c, err := load(t, "a.yaml", "default-pass: "+typed+"\ncluster-secret: "+typed)
		wantTexts(t, c, err, "default-pass="+typed+" cluster-secret="+typed)
	}
	c, err := load(t, "a.yaml", "default-user: &u 007\nloopback-users: [*u, 1.0]\nheartbeat: 060\nchannel-max: 0x10\ndefinitions:\n")
	wantTexts(t, c, err, "default-user=007 loopback-users=007,1.0 heartbeat=060 channel-max=16 definitions=")
	c, err = load(t, "a.toml", "default-pass = 12345")
	wantTexts(t, c, err, "default-pass=12345")
	for _, test := range [][2]string{{"a.yaml", "default-pass: #secret"}, {"a.toml", "default-pass = 1.10"}, {"a.toml", "default-pass = 0x1F"}} {
		if _, err := load(t, test[0], test[1]); err == nil || !strings.Contains(err.Error(), "default-pass") {
			t.Errorf("%s: %v", test[1], err)
		}
	}
}

// RABBITMQ_CONFIG_FILE moves only the main file; the others stay in the default directory.
func TestLoadConfig_MainFileElsewhere(t *testing.T) {
	usual := dirOf(t, map[string]string{
		"rabbitmq.conf": "channel_max = 1", "conf.d/a.conf": "default_user = app", "enabled_plugins": "[rabbitmq_prometheus].",
		"advanced.config": "[{rabbit, [{frame_max, 5000}]}].", "rabbitmq-env.conf": "DEFAULT_VHOST=shop",
	})
	t.Setenv("RABBITMQ_CONFIG_FILE", filepath.Join(dirOf(t, map[string]string{"main.conf": "heartbeat = 3"}), "main"))
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	AddFlags(flags)
	flags.Lookup(FileFlag).Value = &flagText{text: usual}
	c, err := Load(FromFlags(flags))
	wantTexts(t, c, err, "heartbeat=3 channel-max=2047 default-user=app management=false frame-max=5000 default-vhost=shop")
}

func TestLoadConfig_AListInTermsReplacesTheWholeList(t *testing.T) {
	c, err := load(t, "", "", "--config", dirOf(t, map[string]string{
		"rabbitmq.conf":   "listeners.tcp.default = 5672\nssl_options.versions.1 = tlsv1.3\nssl_options.versions.2 = tlsv1.2",
		"advanced.config": `[{rabbit, [{tcp_listeners, [{"127.0.0.1", 5673}]}, {ssl_options, [{versions, ['tlsv1.3']}]}]}].`,
	}))
	wantTexts(t, c, err, "amqp-listen=127.0.0.1:5673 tls-versions=tlsv1.3")
}

func TestLoadConfig_Plugins(t *testing.T) {
	const conf = "management.tcp.port = 1\nauth_mechanisms.1 = EXTERNAL\nauth_mechanisms.2 = PLAIN"
	for plugins, want := range map[string]string{
		"":                               "management=false prometheus=false auth-mechanisms=PLAIN",
		"[rabbitmq_prometheus].":         "management=false prometheus=true",
		"[rabbitmq_shovel_management].":  "management=true prometheus=false",
		"[rabbitmq_management_agent].":   "management=false",
		"[rabbitmq_auth_mechanism_ssl].": "auth-mechanisms=EXTERNAL,PLAIN",
	} {
		c, err := load(t, "", "", "--config", dirOf(t, map[string]string{"enabled_plugins": plugins, "rabbitmq.conf": conf}))
		wantTexts(t, c, err, want)
	}
	c, err := load(t, "r.conf", conf)
	wantTexts(t, c, err, "management=true prometheus=true auth-mechanisms=EXTERNAL,PLAIN")
	t.Setenv("RABBITMQ_PLUGINS", "rabbitmq_stomp, rabbitmq_prometheus")
	c, err = load(t, "", "")
	wantTexts(t, c, err, "management=false prometheus=true")
	c, err = load(t, "", "", "--http-listen", ":1")
	wantTexts(t, c, err, "management=true")
}

func TestLoadConfig_TLSVariablesOfOldImages(t *testing.T) {
	for name, value := range map[string]string{"CERTFILE": "c", "KEYFILE": "k", "CACERTFILE": "a"} {
		t.Setenv("RABBITMQ_SSL_"+name, value)
	}
	c, err := load(t, "", "")
	wantTexts(t, c, err, "amqps-listen=:5671 tls-cert=c tls-key=k tls-ca=a tls-verify-peer=true http-listen= https-listen=:15671 http-tls-cert=c http-tls-ca=")
	t.Setenv("RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT", "false")
	c, err = load(t, "", "")
	wantTexts(t, c, err, "tls-ca=a tls-verify-peer=false")
}

func TestLoadConfig_ErlangFlagsThatRestrict(t *testing.T) {
	confDir := dirOf(t, map[string]string{"more.config": "[{rabbit, [{loopback_users, [<<\"app\">>]}]}]."})
	t.Setenv("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "-config "+confDir+"/more -ssl protocol_version 'tlsv1.3'")
	c, err := load(t, "", "")
	wantTexts(t, c, err, "loopback-users=app tls-versions=tlsv1.3")
}

func TestLoadConfig_SetupsOfContainers(t *testing.T) {
	const cookie = "RABBITMQ_ERL_COOKIE=abcdefghijklmnop "
	for variables, settings := range map[string]string{
		cookie + "RABBITMQ_NODE_TYPE=stats":                                        "cluster-listen=:25672 cluster-join= default-user=user default-pass=bitnami",
		cookie + "RABBITMQ_NODE_NAME=rabbit@b RABBITMQ_CLUSTER_NODE_NAME=rabbit@a": "cluster-join=a:25672 cluster-expect=never",
		cookie + "RABBITMQ_NODE_NAME=rabbit@a RABBITMQ_CLUSTER_NODE_NAME=rabbit@a": "cluster-expect=1",
		"RABBITMQ_CLUSTER_NODE_NAME=rabbit@a HOME=/nowhere":                        "",
		"RABBITMQ_PASSWORD=s3cret":                                                 "default-user=user default-pass=s3cret",
		"RABBITMQ_PASSWORD=guest":                                                  "default-user=guest",
		"RABBITMQ_PLUGINS=rabbitmq_message_timestamp":                              "message-timestamp=if-missing message-routed-by=off",
		"": "memory-total=1GB disk-free-limit=2000000000",
	} {
		t.Run(variables, func(t *testing.T) {
			for pair := range strings.FieldsSeq(variables) {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv(name, value)
			}
			dir := dirOf(t, map[string]string{"conf.d/a.conf": rabbitconf.TotalMemoryKey + " = 1GB\ndisk_free_limit.relative = 2.0"})
			if err := os.Mkdir(filepath.Join(dir, "rabbitmq.conf"), 0o755); err != nil { // Docker's stand-in for a missing file
				t.Fatal(err)
			}
			c, err := load(t, "", "", "--config", dir)
			if refused := settings == ""; (err != nil) != refused {
				t.Fatalf("error: %v", err)
			}
			for pair := range strings.FieldsSeq(settings) {
				if key, want, _ := strings.Cut(pair, "="); c.texts[key] != want {
					t.Errorf("%s is %q, want %q", key, c.texts[key], want)
				}
			}
		})
	}
}

// dirOf writes files into a new directory.
func dirOf(t *testing.T, files map[string]string) string {
	t.Helper()
	confDir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(confDir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return confDir
}
