package server

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// changing is a node whose settings file can be rewritten.
type changing struct {
	*served
	t         *testing.T
	file, log string
	api       string
}

// startChanging starts a node with the given settings file content.
func startChanging(t *testing.T, text string) *changing {
	t.Helper()
	dir := t.TempDir()
	n := &changing{t: t, file: filepath.Join(dir, "amqpd.yaml"), log: filepath.Join(dir, "log")}
	n.write(text)
	n.served = startServing(t, openBroker, "--config", n.file, "--log-file", n.log, "--log-level", "info")
	match := regexp.MustCompile(` http=(\S+)`).FindStringSubmatch(n.ready)
	if match == nil {
		t.Fatalf("the ready line is %q: %v", n.ready, <-n.result)
	}
	n.api = "http://" + match[1] + "/api"
	return n
}

func (n *changing) write(text string) {
	n.t.Helper()
	if err := os.WriteFile(n.file, []byte(text), 0o600); err != nil {
		n.t.Fatal(err)
	}
}

// reload sends SIGHUP and waits for a new log line that contains line.
func (n *changing) reload(line string) {
	n.t.Helper()
	lines := func() int {
		text, _ := os.ReadFile(n.log)
		return strings.Count(string(text), line)
	}
	before := lines()
	n.signals <- syscall.SIGHUP
	for deadline := time.Now().Add(30 * time.Second); lines() == before; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			text, _ := os.ReadFile(n.log)
			n.t.Fatalf("no line %q; the log:\n%s", line, text)
		}
	}
}

// ask sends a request and returns the response's status and body.
func (n *changing) ask(method, path, body string) (status int, text string) {
	n.t.Helper()
	r, err := http.NewRequestWithContext(n.t.Context(), method, n.api+path, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		n.t.Fatal(err)
	}
	defer answer.Body.Close()
	all, err := io.ReadAll(answer.Body)
	if err != nil {
		n.t.Fatal(err)
	}
	return answer.StatusCode, string(all)
}

// node returns one field of the node from the API.
func (n *changing) node(key string) string {
	n.t.Helper()
	_, text := n.ask("GET", "/nodes?columns="+key, "")
	var nodes []map[string]any
	if err := json.Unmarshal([]byte(text), &nodes); err != nil || len(nodes) != 1 {
		n.t.Fatalf("%s: %v", text, err)
	}
	return fmt.Sprint(nodes[0][key])
}

func (n *changing) expect(key, want string) {
	n.t.Helper()
	if got := n.node(key); got != want {
		n.t.Errorf("%s is %s; want %s", key, got, want)
	}
}

func (n *changing) stop() {
	n.t.Helper()
	n.signals <- syscall.SIGTERM
	if err := <-n.result; err != nil {
		n.t.Error(err)
	}
}

// SIGHUP applies what changed in the file. A value set over HTTP stays until the file's value for it
// changes.
func TestServe_SettingsChange(t *testing.T) {
	n := startChanging(t, "memory-limit: 3GB\ndisk-free-limit: 1MB\nlog-level: info\n")
	defer n.stop()
	n.expect("mem_limit", "3e+09")
	n.write("memory-limit: 2GB\ndisk-free-limit: 1MB\nsegment-size: 1MiB\n")
	n.reload("reloaded on SIGHUP")
	n.expect("mem_limit", "2e+09")
	text, err := os.ReadFile(n.log)
	if err != nil || !strings.Contains(string(text), `msg="this setting needs a restart" setting=segment-size value=1MiB in_force=64MiB`) {
		t.Errorf("the log does not tell of the segment size: %s, %v", text, err)
	}

	if status, text := n.ask("PUT", "/settings/disk-free-limit", `{"value":"1000000TB"}`); status != 204 {
		t.Fatalf("disk-free-limit: %d %s", status, text)
	}
	n.expect("disk_free_alarm", "true")
	n.reload("reloaded on SIGHUP")
	n.expect("disk_free_alarm", "true")
	n.write("memory-limit: 2GB\ndisk-free-limit: 2MB\n")
	n.reload("reloaded on SIGHUP")
	n.expect("disk_free_alarm", "false")
	n.expect("disk_free_limit", "2e+06")

	n.write("memory-limit: 1GB\nheartbaet: 3\n")
	n.reload("there is no setting heartbaet")
	n.expect("mem_limit", "2e+09")
}

func TestServe_SettingsOverHTTP(t *testing.T) {
	n := startChanging(t, "log-level: info\n")
	defer n.stop()
	for _, test := range []struct {
		name, value string
		status      int
		want        string // part of the response, or the resulting value
	}{
		{"memory-limit", `"1GiB"`, 204, "1GiB"},
		{"heartbeat", `7`, 204, "7"},
		{"loopback-users", `["guest","ops"]`, 204, "guest,ops"},
		{"heartbeat", `"often"`, 400, "is not a whole number from 0 to 65535"},
		{"tls-verify-peer", `true`, 400, "tls-verify-peer needs a CA to verify against"},
		{"data-dir", `"/x"`, 400, "cannot change while the node runs"},
		{"heartbeat", `{"a":1}`, 400, "must be a string, a number"},
		{"heartbaet", `1`, 404, "Not Found"},
	} {
		status, text := n.ask("PUT", "/settings/"+test.name, `{"value":`+test.value+`}`)
		if status == 204 {
			_, text = n.ask("GET", "/settings/"+test.name, "")
			test.want = `"value":"` + test.want + `"`
		}
		if status != test.status || !strings.Contains(text, test.want) {
			t.Errorf("%s = %s: %d %s; want %d ... %s", test.name, test.value, status, text, test.status, test.want)
		}
	}
	n.expect("mem_limit", fmt.Sprint(float64(1<<30)))
	c, err := amqp.Dial("amqp://guest:guest@" + regexp.MustCompile(` amqp=(\S+)`).FindStringSubmatch(n.ready)[1])
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.Config.Heartbeat != 7*time.Second {
		t.Errorf("a new connection has a heartbeat of %v; want 7 s", c.Config.Heartbeat)
	}
	if status, text := n.ask("GET", "/settings", ""); status != 200 || strings.Count(text, `"name":`) != len(commandLine(t).Defaults)-1 { // --config is a flag but no setting
		t.Errorf("all settings: %d %s", status, text)
	}
}

func TestServe_ASecretThatIsSetIsNotLogged(t *testing.T) {
	n := startChanging(t, "")
	status, answer := n.ask("PUT", "/settings/tls-key-password", `{"value":"s3cret"}`)
	n.stop()
	log, err := os.ReadFile(n.log)
	if status != 204 || err != nil || !strings.Contains(string(log), "action=setting.put") || strings.Contains(string(log), "s3cret") {
		t.Errorf("%d %s, %v; the log:\n%s", status, answer, err, log)
	}
}
