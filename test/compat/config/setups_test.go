package config

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"amqpd/test/node"
)

var binary *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &binary)) }

// timeout is long enough for RabbitMQ on a busy machine; amqpd needs a second.
const timeout = 10 * time.Minute

// request is one request to the management API and its expected response.
type request struct {
	login, method, path string
	status              int
	wantBody            string // expected in the response body
}

// setup is one way to configure a node. In its files and variables, $DIR is the directory of the
// files, and $AMQP and $HTTP are ports.
type setup struct {
	name         string
	files        map[string]string
	variables    []string
	requests     []request
	afterRestart []request // sent after a restart on the same data
	refused      string    // if set, the node must fail to start with this message
}

// ports is the beginning of every rabbitmq.conf in these tests.
const ports = "listeners.tcp.default = $AMQP\nmanagement.tcp.port = $HTTP\n"

const definitions = `{
 "users": [{"name": "boss", "password": "s3cret", "tags": "administrator"}], "vhosts": [{"name": "shop"}],
 "permissions": [{"user": "boss", "vhost": "shop", "configure": ".*", "write": ".*", "read": ".*"}],
 "queues": [{"name": "orders", "vhost": "shop", "durable": true, "auto_delete": false, "arguments": {}}]}`

// loaded checks that the definitions were imported and that no guest user was created.
var loaded = []request{
	{"boss:s3cret", "GET", "/api/queues/shop", 200, `"orders"`},
	{"guest:guest", "GET", "/api/whoami", 401, ""},
}

var setups = []setup{
	{
		name:      "a first user by variables",
		files:     map[string]string{"rabbitmq.conf": ports},
		variables: []string{"RABBITMQ_DEFAULT_USER=app", "RABBITMQ_DEFAULT_PASS=s3cret", "RABBITMQ_DEFAULT_VHOST=shop"},
		requests: []request{
			{"app:s3cret", "GET", "/api/whoami", 200, `"administrator"`}, {"app:s3cret", "GET", "/api/vhosts", 200, `"shop"`},
			{"guest:guest", "GET", "/api/whoami", 401, ""},
		},
	},
	{
		name:     "definitions in rabbitmq.conf",
		files:    map[string]string{"rabbitmq.conf": ports + "load_definitions = $DIR/definitions.json\n", "definitions.json": definitions},
		requests: loaded,
	},
	{
		name:      "definitions beside a first user",
		variables: []string{"RABBITMQ_DEFAULT_USER=app", "RABBITMQ_DEFAULT_PASS=s3cret"},
		files:     map[string]string{"rabbitmq.conf": ports + "load_definitions = $DIR/definitions.json\n", "definitions.json": definitions},
		requests:  append([]request{{"app:s3cret", "GET", "/api/whoami", 401, ""}}, loaded...),
	},
	{
		name:     "definitions under the older key",
		files:    map[string]string{"rabbitmq.conf": ports + "management.load_definitions = $DIR/definitions.json\n", "definitions.json": definitions},
		requests: loaded,
	},
	{
		name:      "definitions in the arguments of Erlang",
		files:     map[string]string{"rabbitmq.conf": ports, "definitions.json": definitions},
		variables: []string{`RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-rabbitmq_management load_definitions "$DIR/definitions.json"`},
		requests:  loaded,
	},
	{
		name:      "a directory of definitions, and conf.d",
		variables: []string{"RABBITMQ_CONFIG_FILES=$DIR/conf.d"},
		files: map[string]string{
			"rabbitmq.conf": ports + "heartbeat = 10\n", "conf.d/10.conf": "load_definitions = $DIR/d\n",
			"d/10.json": `{"vhosts": [{"name": "shop"}]}`, "d/20.json": definitions,
		},
		requests: loaded,
	},
	{
		name: "the older rabbitmq.config",
		files: map[string]string{"rabbitmq.config": `%% as of 3.6
[{rabbit, [{tcp_listeners, [$AMQP]}, {loopback_users, []}, {default_user, <<"app">>}, {default_pass, <<"s3cret">>}, {hipe_compile, false},
           {log, [{console, [{enabled, true}]}]}]},
 {rabbitmq_management, [{listener, [{port, $HTTP}]}, {load_definitions, "$DIR/definitions.json"}]}].`, "definitions.json": definitions},
		requests: loaded,
	},
	{
		name:      "advanced.config over rabbitmq.conf",
		variables: []string{"RABBITMQ_ADVANCED_CONFIG_FILE=$DIR/advanced.config"},
		files: map[string]string{
			"rabbitmq.conf":   ports + "default_user = nobody\ndefault_pass = s3cret\n",
			"advanced.config": `[{rabbit, [{default_user, <<"app">>}, {consumer_timeout, undefined}]}].`,
		},
		requests: []request{{"app:s3cret", "GET", "/api/whoami", 200, `"app"`}},
	},
	{
		name:      "a name and limits",
		variables: []string{"RABBITMQ_NODENAME=hare@localhost"},
		files:     map[string]string{"rabbitmq.conf": ports + "vm_memory_high_watermark.absolute = 512MB\ndisk_free_limit.absolute = 1M # mebibyte\ncluster_name = warren\n"},
		requests: []request{
			{"guest:guest", "GET", "/api/cluster-name", 200, `"warren"`},
			{"guest:guest", "GET", "/api/overview", 200, `"node":"hare@localhost"`},
			{"guest:guest", "GET", "/api/nodes", 200, `"mem_limit":512000000,`},
			{"guest:guest", "GET", "/api/nodes", 200, `"disk_free_limit":1048576,`},
		},
	},
	{
		name:     "keys of other plugins",
		files:    map[string]string{"rabbitmq.conf": ports + "mqtt.allow_anonymous = false\ncluster_partition_handling = pause_minority\nauth_backends.1 = internal\n"},
		requests: []request{{"guest:guest", "GET", "/api/whoami", 200, `"guest"`}},
	},
	{
		name:     "a log file, in the log directory",
		files:    map[string]string{"rabbitmq.conf": ports + "log.file = r.log\nlog.file.level = info\nlog.file.rotation.size = 10485760\n"},
		requests: []request{{"guest:guest", "GET", "/api/whoami", 200, `"guest"`}},
	},
	{
		name:         "a volume that outlives the node",
		files:        map[string]string{"rabbitmq.conf": ports},
		requests:     []request{{"guest:guest", "PUT", "/api/queues/%2F/kept", 201, ""}},
		afterRestart: []request{{"guest:guest", "GET", "/api/queues/%2F/kept", 200, `"durable":true`}},
	},
	{
		name:    "a mistyped key",
		files:   map[string]string{"rabbitmq.conf": ports + "listener.tcp.other = 5673\n"},
		refused: "listeners.tcp",
	},
	{
		name:    "a value that cannot be",
		files:   map[string]string{"rabbitmq.conf": ports + "heartbeat = often\n"},
		refused: "heartbeat",
	},
}

func TestSetups(t *testing.T) {
	server := os.Getenv("SETUPS_SERVER")
	if server == "" {
		server = filepath.Join(t.TempDir(), "rabbitmq-server")
		path, err := filepath.Abs(binary.Command().Path)
		if err == nil {
			err = os.Symlink(path, server)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range setups {
		t.Run(s.name, func(t *testing.T) {
			r := s.prepare(t, server)
			r.start(t, s.refused)
			if pid, err := filepath.Glob(filepath.Join(r.dir, "data", "*.pid")); len(pid) != 1 && s.refused == "" {
				t.Errorf("rabbitmqctl wait finds no process: %v, %v", pid, err)
			}
			for _, a := range s.requests {
				r.check(t, a)
			}
			if len(s.afterRestart) > 0 {
				r.stop()
				r.start(t, "")
			}
			for _, a := range s.afterRestart {
				r.check(t, a)
			}
		})
	}
}

// run is a prepared setup and its process.
type run struct {
	server string
	dir    string
	env    []string
	http   string
	cmd    *exec.Cmd
	ended  chan struct{}
	out    output
}

// output collects the output of a process.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer // guarded by mu
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// prepare writes a setup's files.
func (s *setup) prepare(t *testing.T, server string) *run {
	dir := t.TempDir()
	first := node.FreePorts(t, node.Loopback(1))
	port := func(i int) string { return strconv.Itoa(first + i) }
	r := &run{server: server, dir: dir, http: port(0)}
	fill := strings.NewReplacer("$DIR", dir, "$AMQP", port(1), "$HTTP", r.http)
	for name, text := range s.files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(fill.Replace(text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "enabled_plugins"), []byte("[rabbitmq_management]."), 0o600); err != nil {
		t.Fatal(err)
	}
	r.env = append(os.Environ(), "HOME="+dir, "AMQPD_METRICS_LISTEN=127.0.0.1:0", "RABBITMQ_NODENAME=setup@localhost", "RABBITMQ_DIST_PORT="+port(2),
		"ERL_EPMD_PORT="+port(3), "RABBITMQ_MNESIA_BASE="+dir+"/data", "RABBITMQ_LOG_BASE="+dir+"/log", "RABBITMQ_ENABLED_PLUGINS_FILE="+dir+"/enabled_plugins",
		"RABBITMQ_CONFIG_FILE="+dir+"/rabbitmq")
	for _, v := range s.variables {
		r.env = append(r.env, fill.Replace(v))
	}
	t.Cleanup(r.stop)
	return r
}

// started matches the line that amqpd or RabbitMQ prints when clients can connect.
var started = regexp.MustCompile(`amqpd ready|completed with [0-9]+ plugins`)

// start starts the node and waits until it is ready or, if refused is set, until it exits with that
// message.
func (r *run) start(t *testing.T, refused string) {
	t.Helper()
	r.out.text.Reset()
	r.cmd = exec.Command(r.server)
	r.cmd.Env, r.cmd.Stdout, r.cmd.Stderr = r.env, &r.out, &r.out
	r.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	r.ended = make(chan struct{})
	go func() { _ = r.cmd.Wait(); close(r.ended) }()
	for late := time.After(timeout); ; {
		if started.MatchString(r.out.String()) {
			if refused != "" {
				t.Fatal("it starts")
			}
			return
		}
		select {
		case <-r.ended:
			if refused == "" || !strings.Contains(r.out.String(), refused) {
				t.Fatalf("%v:\n%s", r.cmd.ProcessState, r.out.String())
			}
			return
		case <-late:
			t.Fatalf("it has not started yet:\n%s", r.out.String())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// stop stops the node and its child processes.
func (r *run) stop() {
	if r.cmd == nil {
		return
	}
	_ = r.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-r.ended:
	case <-time.After(timeout):
	}
	_ = syscall.Kill(-r.cmd.Process.Pid, syscall.SIGKILL)
	r.cmd = nil
}

// check repeats a request until the response is as expected, because RabbitMQ updates some statistics
// only after seconds.
func (r *run) check(t *testing.T, a request) {
	t.Helper()
	for begin := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		status, text := r.answer(t, a)
		if status == a.status && strings.Contains(text, a.wantBody) {
			return
		}
		if status != a.status || time.Since(begin) > 20*time.Second {
			t.Errorf("%s %s as %s: %d %s; want %d, %s", a.method, a.path, a.login, status, text, a.status, a.wantBody)
			return
		}
	}
}

func (r *run) answer(t *testing.T, a request) (status int, text string) {
	t.Helper()
	var sent io.Reader
	if a.method == http.MethodPut {
		sent = strings.NewReader(`{"durable": true}`)
	}
	request, err := http.NewRequestWithContext(t.Context(), a.method, fmt.Sprintf("http://127.0.0.1:%s%s", r.http, a.path), sent)
	if err != nil {
		t.Fatal(err)
	}
	user, password, _ := strings.Cut(a.login, ":")
	request.SetBasicAuth(user, password)
	request.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(body)
}
