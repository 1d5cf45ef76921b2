package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"amqpd/internal/config/parse"
	"amqpd/mgmt"
)

func TestLoadConfig_Defaults(t *testing.T) {
	c, err := load(t, "", "")
	if err != nil {
		t.Fatal(err)
	}
	if c.DataDir != "./amqpd-data" || !slices.Equal(c.AMQPListen, []string{":5672"}) || c.AMQPSListen != nil ||
		c.channelMax != 2047 || c.frameMax != 131072 || c.heartbeat != 60 || c.maxMessageSize != 134217728 ||
		c.HandshakeTimeout != 10*time.Second || c.consumerTimeout != 30*time.Minute ||
		!slices.Equal(c.LoopbackUsers, []string{"guest"}) || c.DiskFreeLimit != 50_000_000 || c.memoryLimit.fraction != 0.6 {
		t.Errorf("the defaults are %+v", c)
	}
}

func TestLoadConfig_FlagsOverEnvironmentOverFile(t *testing.T) {
	t.Setenv("AMQPD_HEARTBEAT", "20")
	t.Setenv("AMQPD_CHANNEL_MAX", "200")
	t.Setenv("AMQPD_FRAME_MAX", "") // empty counts as not set
	c, err := load(t, "a.yaml", "heartbeat: 10\nchannel-max: 100\nframe-max: 8KiB\nlog-level: warn\n", "--heartbeat", "30")
	if err != nil {
		t.Fatal(err)
	}
	if c.heartbeat != 30 || c.channelMax != 200 || c.frameMax != 8192 || c.LogLevel.String() != "WARN" {
		t.Errorf("heartbeat %d, channel-max %d, frame-max %d, log-level %v; want 30 of the flag, 200 of the environment, 8192 and WARN of the file",
			c.heartbeat, c.channelMax, c.frameMax, c.LogLevel)
	}
}

func TestLoadConfig_FileForms(t *testing.T) {
	for name, text := range map[string]string{
		"a.yaml": "amqp-listen: [\"127.0.0.1:1\", \"127.0.0.1:2\"]\ntls-verify-peer: true\nmemory-limit: 0.25\nconsumer-timeout: 1h\ndisk-free-limit: 1e9\ntls-cert:\n",
		"a.yml":  "amqp-listen: 127.0.0.1:1,127.0.0.1:2\ntls-verify-peer: 1\nmemory-limit: .25\nconsumer-timeout: 60m\ndisk-free-limit: 1GB\n",
		"a.toml": "amqp-listen = [\"127.0.0.1:1\", \"127.0.0.1:2\"]\ntls-verify-peer = true\nmemory-limit = 0.25\nconsumer-timeout = \"1h\"\ndisk-free-limit = 1_000_000_000\n",
	} {
		c, err := load(t, name, text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if !slices.Equal(c.AMQPListen, []string{"127.0.0.1:1", "127.0.0.1:2"}) || !c.TLSVerifyPeer ||
			c.memoryLimit.fraction != 0.25 || c.consumerTimeout != time.Hour || c.DiskFreeLimit != 1e9 || c.TLS.Cert != "" {
			t.Errorf("%s: %+v", name, c)
		}
	}
}

// "none" gives an empty list and not nil, which would select the default, guest.
func TestLoadConfig_NoLoopbackUsers(t *testing.T) {
	for _, args := range [][]string{{"a.yaml", "loopback-users: none"}, {"a.yaml", "loopback-users: []"}, {"", "", "--loopback-users", "none"}} {
		if c, err := load(t, args[0], args[1], args[2:]...); err != nil || c.LoopbackUsers == nil || len(c.LoopbackUsers) > 0 {
			t.Errorf("%q: %#v, %v", args, c, err)
		}
	}
}

// Every error names the value's source and says what would be valid.
func TestLoadConfig_Refusals(t *testing.T) {
	for _, test := range []struct {
		name, file, text string
		args             []string
		env              string
		want             string
	}{
		{"flag", "", "", []string{"--heartbeat", "70000"}, "", `--heartbeat: "70000" is not a whole number from 0 to 65535`},
		{"environment", "", "", nil, "x", `AMQPD_SYNC: "x" is not one of always, interval, os`},
		{"file", "a.yaml", "frame-max: 12", nil, "", `a.yaml: "12" is not a size from 4096 to`},
		{"unquoted path", "a.yaml", "cluster-secret: @/s", nil, "", "a text that begins with @ or % has to be in quotes"},
		{"unknown key", "a.yaml", "heartbaet: 12", nil, "", `a.yaml: there is no setting heartbaet; did you mean heartbeat?`},
		{"nested key", "a.toml", "[tls]\ncert = \"x\"\n", nil, "", `there is no setting tls.cert; did you mean tls-cert?`},
		{"map", "a.yaml", "sync: {a: 1}", nil, "", `there is no setting sync.a; did you mean sync?`},
		{"list of lists", "a.yaml", "loopback-users: [[a]]", nil, "", `is not a list of single values`},
		{"not YAML", "a.yaml", "a: b: c", nil, "", `--config: cannot read`},
		{"format unknown", "a.json", "{}", nil, "", `end it in .yaml, .yml or .toml`},
		{"no such file", "", "", []string{"--config", "/nowhere/a.yaml"}, "", `--config: cannot read /nowhere/a.yaml: no such file or directory`},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Setenv("AMQPD_SYNC", test.env)
			_, err := load(t, test.file, test.text, test.args...)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v; want ... %s ...", err, test.want)
			}
		})
	}
}

func TestConfig_Check(t *testing.T) {
	for _, test := range []struct {
		args []string
		want string
	}{
		{[]string{"--amqp-listen", ""}, "both empty"},
		{[]string{"--amqps-listen", ":5671", "--tls-cert", "c"}, "needs a certificate; set tls-cert and tls-key"},
		{[]string{"--tls-verify-peer"}, "set tls-ca"},
		{[]string{"--http-tls", "--tls-key", "k"}, "http-tls needs a certificate; set tls-cert and tls-key"},
		{[]string{"--http-tls", "--http-listen", ""}, ""},
		{[]string{"--http-listen", "127.0.0.1:5672"}, "http-listen has 127.0.0.1:5672, but amqp-listen has :5672 already; give one of them another port"},
		{[]string{"--amqp-listen", "127.0.0.1:1,127.0.0.1:1"}, "amqp-listen has 127.0.0.1:1 already"},
		{[]string{"--amqp-listen", "127.0.0.1:1", "--pprof-listen", "[::]:1"}, "pprof-listen has [::]:1"},
		{[]string{"--amqp-listen", "127.0.0.1:1,127.0.0.2:1,127.0.0.1:0", "--http-listen", "127.0.0.1:0"}, ""},
		{[]string{"--amqps-listen", ":5671", "--tls-cert", "c", "--tls-key", "k", "--amqp-listen", ""}, ""},
	} {
		c, err := load(t, "", "", test.args...)
		if err != nil {
			t.Fatal(err)
		}
		err = c.check()
		if (test.want == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q: %v; want ... %s ...", test.args, err, test.want)
		}
	}
}

// load reads the settings from a command line and, if text is not empty, a
// settings file of that name.
func load(t *testing.T, name, text string, args ...string) (*Config, error) {
	t.Helper()
	if name != "" {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append([]string{"--config", path}, args...)
	}
	return Load(commandLine(t, args...))
}

// commandLine parses flags.
func commandLine(t *testing.T, args ...string) Input {
	t.Helper()
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	AddFlags(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	return FromFlags(flags)
}

// Every setting declares when a change takes effect, and apply uses those that can change at runtime.
func TestSettings_SayWhenTheyChange(t *testing.T) {
	for _, s := range settings {
		if s.changes == "" {
			t.Errorf("%s does not say when a change of it is in force", s.key)
		}
	}
	if _, ok := any(&Running{}).(mgmt.Settings); !ok {
		t.Error("the management API cannot show the settings")
	}
}

func TestSuggest(t *testing.T) {
	keys := keysOf(settings)
	for word, want := range map[string]string{
		"heartbaet": "heartbeat", "data_dir": "data-dir", "datadir": "data-dir", "tls.cert": "tls-cert",
		"log-lvl": "log-level", "listen": "amqp-listen", "frame_max": "frame-max",
		"port": "", "verbose": "", "cluster-port": "", "x": "",
	} {
		if got := strings.Trim(strings.TrimPrefix(parse.Suggest("", word, keys, ""), "did you mean "), "?"); got != want {
			t.Errorf("the suggestion for %q is %q; want %q", word, got, want)
		}
	}
}

// Every row is complete, so that help and docs have no blanks.
func TestSettings_RowsAreComplete(t *testing.T) {
	seen := map[string]bool{}
	for _, s := range settings {
		if s.key == "" || s.kind == "" || s.doc == "" || s.set == nil {
			t.Errorf("row %+v has a blank", s.key)
		}
		if seen[s.key] {
			t.Errorf("%s has two rows", s.key)
		}
		seen[s.key] = true
		if strings.HasSuffix(s.doc, ".") || strings.Contains(s.doc, "|") {
			t.Errorf("%s: the doc ends in a full stop or holds a |", s.key)
		}
		if err := s.set(&Config{}, s.def); err != nil {
			t.Errorf("%s: its default %q %v", s.key, s.def, err)
		}
	}
}
