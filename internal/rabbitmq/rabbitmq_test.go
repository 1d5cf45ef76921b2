package rabbitmq

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// shown formats entries as key=value, sorted by key.
func shown(entries []Entry) string {
	var all []string
	for _, e := range Conf(entries).Find([]string{"*"}) {
		all = append(all, e.Key+"="+e.Value)
	}
	return strings.Join(all, " ")
}

// The expected values are RabbitMQ 3.10.8's; single quotes are from later releases.
func TestParseConf(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"a.b = 1 # comment\r\n\r\n# all of it\n": "a.b=1",
		"   a   =   v with blanks   ":            "a=v with blanks",
		"pass = abc#def":                         "pass=abc",
		"pass = 'abc # def'":                     "pass=abc # def",
		"a = b=c\na = 2":                         "a=2",
		"a = $(<" + file + ")":                   "a=s3cret",
		"a = 1\nno key here":                     "line 2, column 1: expected key = value; a comment begins with #",
		"\na =  # nothing":                       "line 2, column 1: a has no value",
		"a = $(</nowhere/x)":                     "takes its value from a file",
	} {
		entries, err := parseConf([]byte(text), "x.conf")
		if got := shown(entries) + fmt.Sprint(err); !strings.Contains(got, want) {
			t.Errorf("%q: %s; want %s", text, got, want)
		}
	}
}

// Forms of rabbitmq.config and advanced.config that real nodes have.
func TestTermEntries(t *testing.T) {
	for text, want := range map[string]string{
		`[].`: "",
		`[{rabbit, []}, {rabbitmq_management, [{load_definitions, "/etc/rabbitmq/definitions.json"}]}].`:                                       "management.load_definitions=/etc/rabbitmq/definitions.json",
		"%% ours\n[{rabbit, [{tcp_listeners, [5672, {\"127.0.0.1\", 5673}, {\"::1\", 5674}]}, {loopback_users, []}]}].":                        "listeners.tcp.1=5672 listeners.tcp.2=127.0.0.1:5673 listeners.tcp.3=[::1]:5674 loopback_users=none",
		`[{rabbit, [{loopback_users, [<<"guest">>]}, {default_user, <<"app">>}, {default_user_tags, [administrator]}]}].`:                      "default_user=app default_user_tags.administrator=true loopback_users.guest=true",
		`[{rabbit, [{ssl_listeners, [5671]}, {ssl_options, [{cacertfile,"ca"},{verify,verify_peer},{versions,['tlsv1.2']}]}]}].`:               "listeners.ssl.1=5671 ssl_options.cacertfile=ca ssl_options.verify=verify_peer ssl_options.versions.1=tlsv1.2",
		`[{rabbit, [{vm_memory_high_watermark, 0.6}, {disk_free_limit, {mem_relative, 1.0}}]}].`:                                               "disk_free_limit.relative=1.0 vm_memory_high_watermark.relative=0.6",
		`[{rabbit, [{vm_memory_high_watermark, {absolute, "2GB"}}, {disk_free_limit, 1_000_000}]}].`:                                           "disk_free_limit.absolute=1000000 vm_memory_high_watermark.absolute=2GB",
		`[{rabbit, [{log_levels, [{connection, error}]}, {log, [{console, [{enabled, true}, {level, debug}]}, {file, [{file, "r.log"}]}]}]}].`: "log.connection.level=error log.console=true log.console.level=debug log.file=r.log",
		`[{rabbit, [{cluster_nodes, {['rabbit@a', 'rabbit@b'], disc}}, {consumer_timeout, undefined}]}].`:                                      "cluster_formation.classic_config.nodes.1=rabbit@a cluster_formation.classic_config.nodes.2=rabbit@b consumer_timeout=undefined",
		`[{rabbitmq_management, [{listener, [{port, 15672}, {ip, "127.0.0.1"}, {ssl, false}]}]}].`:                                             "management.listener.ip=127.0.0.1 management.listener.port=15672 management.listener.ssl=false",
		`[{kernel, [{inet_dist_listen_min, 25672}]}, {rabbitmq_auth_backend_http, [{http_method, post}]}]`:                                     "auth_http.http_method=post distribution.listener.port_range.min=25672",
		`[{rabbitmq_others, [{shovels, [{s, #{uri => "amqp://"}}]}]}].`:                                                                        "rabbitmq_others.shovels.s.uri=amqp://",
		"[{rabbit, [\n {heartbeat 60}]}].": "line 2, column 13: expected a comma or }",
		`[{rabbit, [{a, "b}]}].`:           "missing the closing \"",
		`[{rabbit, [`:                      "unexpected end of text",
		`{rabbit}. x`:                      "unexpected text after the file's term",
		`[Rabbit].`:                        "Rabbit is neither an atom nor a number; put text in quotes",
		`[{rabbit, [{tcp_listen_options, [binary, {backlog, 128}]}, {auth_backends, [{a, b}, c]}]}].`: "auth_backends.1.authn=a auth_backends.1.authz=b auth_backends.2=c tcp_listen_options.backlog=128 tcp_listen_options.binary=true",
		`[rabbit].`:              "expected a list of applications",
		strings.Repeat("[", 100): "terms are nested too deeply",
	} {
		entries, err := termEntries([]byte(text), "x.config")
		got := shown(entries)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s:\n%s; want\n%s", text, got, want)
		}
	}
}

func TestArguments(t *testing.T) {
	for line, want := range map[string]string{
		`-rabbitmq_management load_definitions "/etc/rabbitmq/definitions.json"`:                                          "management.load_definitions=/etc/rabbitmq/definitions.json",
		`+P 1048576 -rabbit tcp_listeners [5673] heartbeat 30 -kernel inet_dist_listen_min 25672 -sname x -setcookie abc`: "distributed_cookie=abc distribution.listener.port_range.min=25672 heartbeat=30 listeners.tcp.1=5673",
		`-rabbit log_levels [{connection,error},{default,error}] disk_free_limit 2147483648`:                              "disk_free_limit.absolute=2147483648 log.connection.level=error log.default.level=error",
		`-rabbit heartbeat`: "-rabbit heartbeat: unexpected end",
		``:                  "",
	} {
		entries, err := Arguments(line, "A")
		got := shown(entries)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: %s; want %s", line, got, want)
		}
	}
}

func TestMatch(t *testing.T) {
	for _, test := range []struct {
		pattern, key string
		want         bool
	}{
		{"heartbeat", "heartbeat", true},
		{"listeners.tcp", "listeners.tcp.default", false},
		{"listeners.tcp.$name", "listeners.tcp.default", true},
		{"listeners.tcp.$name", "listeners.tcp", false},
		{"mqtt.*", "mqtt.ssl.port", true},
		{"mqtt.*", "mqtt", false},
		{"mqtt.*", "mqttx.port", false},
	} {
		if got := Match(test.pattern, test.key); got != test.want {
			t.Errorf("%s, %s: %v", test.pattern, test.key, got)
		}
	}
}

// Any file is either parsed or refused.
func FuzzTermEntries(f *testing.F) {
	f.Add(`[{rabbit, [{tcp_listeners, [{"::", 5672}]}, {a, #{b => <<"c"/utf8>>}}]}]. % x`)
	f.Add(`[{'q', [16#ff, -1.5e3, "\"\n"]}]`)
	f.Fuzz(func(t *testing.T, text string) {
		entries, err := termEntries([]byte(text), "x.config")
		if err != nil && entries != nil {
			t.Error("both entries and an error")
		}
	})
}

func FuzzArguments(f *testing.F) {
	f.Add(`-rabbit heartbeat 30 tcp_listeners [1] +P 1 -x`)
	f.Fuzz(func(_ *testing.T, line string) { _, _ = Arguments(line, "A") })
}
