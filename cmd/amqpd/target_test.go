package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/ctl"
	"amqpd/internal/cli/standby"
	"amqpd/server"
)

// A way is one way to name a target. There are two brokers. "near" is the node of this machine, and "far" is in another
// cluster. Each has a context of the same name.
type way struct {
	flags, variables string // $NEAR, $FAR and $STOPPED are data directories, and $NEAR_URL and $FAR_URL lead to the HTTP APIs
	current          string // the current context
	// want says, for each nodeclient.Kind, which broker a command must reach, or "-" if it must refuse.
	want string
	says string // the refusal of a Scripted command has these words
}

var ways = []way{
	// The columns of want: Everyday, Scripted, ScriptedView, RabbitMQTool, FlagsOnly.
	{want: "near near near near -"},
	{flags: "--url $FAR_URL", want: "far far far far far"},
	{flags: "--data-dir $FAR", want: "far far far far far"},
	{flags: "--node far", want: "far far far far -"},
	{flags: "--context far", want: "far far far - far"},
	{variables: "AMQPD_URL=$FAR_URL", want: "far far far far -"},
	{variables: "AMQPD_DATA_DIR=$FAR", want: "far far far far -"},
	{variables: "RABBITMQ_NODENAME=far", want: "far far far far -"},
	{variables: "AMQPD_CONTEXT=far", want: "far far far near -"},
	{current: "far", want: "far - far near -", says: "context far $FAR_ADDRESS near@localhost"},
	{current: "near", want: "near near near near -"},

	// A flag wins over a variable, and a variable over the current context.
	{flags: "--data-dir $FAR", variables: "AMQPD_URL=$NEAR_URL AMQPD_CONTEXT=near", want: "far far far far far"},
	{flags: "--context far", variables: "AMQPD_DATA_DIR=$NEAR RABBITMQ_NODENAME=near", want: "far far far - far"},
	{flags: "--node far", variables: "AMQPD_URL=$NEAR_URL", want: "far far far far -"},
	{variables: "AMQPD_DATA_DIR=$FAR", current: "near", want: "far far far far -"},

	// Two flags, or two variables, must lead to one cluster.
	{flags: "--url $FAR_URL --data-dir $FAR", want: "far far far far far"},
	{flags: "--url $FAR_URL --data-dir $NEAR", want: "- - - - -", says: "$FAR_ADDRESS $NEAR"},
	{flags: "--context far --node near", want: "- - - - -"},
	{variables: "AMQPD_URL=$FAR_URL AMQPD_DATA_DIR=$NEAR", want: "- - - - -", says: "$FAR_ADDRESS $NEAR"},
	{variables: "AMQPD_URL=$FAR_URL AMQPD_DATA_DIR=$NOTHING", want: "far far far far -"}, // as in a container without a node
	{variables: "AMQPD_DATA_DIR=$FAR RABBITMQ_NODENAME=near", want: "- - - - -"},
	{variables: "AMQPD_CONTEXT=far AMQPD_URL=$NEAR_URL", want: "- - - near -", says: "AMQPD_CONTEXT AMQPD_URL"},

	// No other node stands in for one that is stopped or misnamed.
	{variables: "RABBITMQ_NODENAME=stopped", want: "- - - - -"},
	{variables: "RABBITMQ_MNESIA_BASE=$STOPPED/..", want: "- - - - -"},
	{current: "far", variables: "RABBITMQ_MNESIA_BASE=$STOPPED/..", want: "far - far - -", says: "context far stopped"},
	{variables: "AMQPD_CONTEXT=typo", want: "- - - near -", says: "typo"},
	{flags: "--url=", want: "- - - - -", says: "empty"},
}

// A targeted is a command line that has a target.
type targeted struct {
	line string
	kind nodeclient.Kind
	// needsNoNode means that the command waits for a node that is down, or works without it. It may then end in any way.
	needsNoNode bool
	// purges means that the command runs in full, and must empty the queue "q" of the wanted broker and no other.
	purges bool
	// waits means that the command waits for its node until --timeout. refusesURL means that it works only on the node's machine.
	waits, refusesURL bool
}

// targetedCommands has every command that is not one of RabbitMQ's, or nil for one that talks to no node.
var targetedCommands = map[string]*targeted{
	"status": {}, "events": {}, "undo": {}, "find": {line: "--queue q"}, "trace": {}, "publish": {line: "q body"}, "consume": {line: "q"}, "apply": {line: "topology.yaml --name a"}, "export": {},
	"queue list": {}, "queue show": {line: "q"}, "queue declare": {line: "q"}, "queue peek": {line: "q"}, "queue count": {line: "q"},
	"queue move": {line: "q r"}, "queue redrive": {line: "q"}, "queue discard": {line: "q --contains m"}, "queue mirror": {line: "q"},
	"queue set": {line: "q x-max-length=1"}, "queue promote": {line: "q"}, "queue delete": {line: "q"}, "queue purge": {line: "q --yes", purges: true},
	"exchange list": {}, "exchange show": {line: "x"}, "exchange declare": {line: "x"}, "exchange delete": {line: "x"},
	"exchange bind": {line: "x q"}, "exchange unbind": {line: "x q"},
	"policy list": {}, "policy set": {line: "p . max-length=5"}, "policy delete": {line: "p"},
	"shovel list": {}, "shovel add": {line: "s q r"}, "shovel pause": {line: "s"}, "shovel resume": {line: "s"}, "shovel delete": {line: "s"},
	"node list": {}, "node drain": {line: "n"}, "node resume": {line: "n"}, "node remove": {line: "n"},
	"standby close": {}, "standby reopen": {},

	"backup":          {line: "new.zst", kind: nodeclient.Scripted},
	"restore":         {line: "empty.zst --replace --yes", kind: nodeclient.Scripted, purges: true},
	"migrate":         {line: "--from amqp://$NEAR_ADDRESS --from-http $NEAR_URL --append", kind: nodeclient.Scripted}, // ends at --append
	"standby run":     {line: "copy", kind: nodeclient.Scripted, needsNoNode: true},
	"standby promote": {line: "copy", kind: nodeclient.FlagsOnly},
	"standby recover": {line: "copy", kind: nodeclient.FlagsOnly},
	"standby switch":  {line: "copy", kind: nodeclient.FlagsOnly},

	"serve": nil, "config": nil, "check": nil, "damaged": nil, "version": nil, "completion": nil, "rabbitmq-server config": nil,
	"context add": nil, "context use": nil, "context list": nil, "context delete": nil, "standby status": nil,
	"bench": nil, // see TestBench_RefusesToIgnoreAContext
}

// TestEveryCommand_ReachesTheNamedBroker takes every command through every way of naming a target.
func TestEveryCommand_ReachesTheNamedBroker(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // thousands of short commands would spend half their time collecting
	commands := allTargeted(t)
	for _, w := range ways {
		t.Run(strings.Join(strings.Fields(w.flags+" "+w.variables+" current="+w.current), " "), func(t *testing.T) {
			m := newMachine(t)
			for variable := range strings.FieldsSeq(m.expand(w.variables)) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
			m.must("context use " + cmp.Or(w.current, "--none"))
			for _, c := range commands {
				m.check(t, w, c)
			}
		})
	}
}

// allTargeted returns the lines of all commands, and fails the test for a command that targetedCommands lacks.
func allTargeted(t *testing.T) (list []targeted) {
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		name := strings.TrimPrefix(cmd.CommandPath(), "amqpd ")
		c, isKnown := targetedCommands[name]
		switch {
		case cmd.HasSubCommands():
			for _, sub := range cmd.Commands() {
				visit(sub)
			}
		case cmd.DisableFlagParsing: // amqpd ctl, or one of RabbitMQ's tools
			list = append(list, toolCommands(t, name)...)
		case !isKnown:
			t.Errorf("amqpd %s is missing in targetedCommands", name)
		case c != nil:
			list = append(list, targeted{line: name + " " + c.line, kind: c.kind, needsNoNode: c.needsNoNode, purges: c.purges})
		}
	}
	visit(rootCommand())
	// The test interrupts "standby run", whose last requests may then arrive late. No other command must be blamed for those.
	i := slices.IndexFunc(list, func(c targeted) bool { return strings.HasPrefix(c.line, "standby run") })
	list[i], list[len(list)-1] = list[len(list)-1], list[i]
	return list
}

var (
	commandInHelp = regexp.MustCompile(`(?m)^   ([a-z][a-z0-9_]+)(?: {2,}|$)`)
	// onlyShows matches the commands of amqpd ctl that may follow a current context away from the machine's node.
	onlyShows = regexp.MustCompile(`^(list(_.*)?|(.*_)?status|report|environment|peek|alarms|listeners|log_location|memory_breakdown|message_size_stats|(.*_)?version)$`)
)

// toolCommands returns the lines of the commands that the help of a tool lists, with as many arguments as they need.
func toolCommands(t *testing.T, tool string) (list []targeted) {
	_, help := runLine(t.Context(), tool+" help")
	for _, match := range commandInHelp.FindAllStringSubmatch(help, -1) {
		name := match[1]
		c := targeted{line: tool + " " + name, kind: nodeclient.Scripted}
		switch {
		case tool != "ctl":
			c.kind = nodeclient.RabbitMQTool
		case onlyShows.MatchString(name):
			c.kind = nodeclient.ScriptedView
		}
		switch name {
		case "help", "hash_password": // these talk to no node
			continue
		case "force_boot":
			c.refusesURL = true
		case "await_startup":
			c.waits = true
		case "wait":
			c.line, c.waits = fmt.Sprint(c.line, " --pid ", os.Getpid()), true
		case "version":
			c.needsNoNode = true
		case "list", "is_enabled", "enable", "disable", "set":
			c.line, c.needsNoNode = c.line+" rabbitmq_shovel", true
		case "purge_queue":
			c.line, c.purges = c.line+" q", true
		}
		if tool != "ctl" && len(list) >= 3 && !c.purges { // amqpd ctl has all commands, so a few show what the program name changes
			continue
		}
		for lacksArguments(t, c.line) {
			c.line += " 1"
		}
		list = append(list, c)
	}
	if len(list) < 3 {
		t.Fatalf("the help of %s lists only %v", tool, list)
	}
	return list
}

// lacksArguments asks a tool whether it wants more arguments. The empty --url keeps a complete command from running.
func lacksArguments(t *testing.T, line string) bool {
	_, out := runLine(t.Context(), line+" --url=")
	return strings.Contains(out, "not enough arguments")
}

// runLine runs a command line in this process, and returns whether it has succeeded, and all its output.
func runLine(ctx context.Context, line string) (succeeded bool, output string) {
	var out lockedText
	args := strings.Fields(line)
	if tool := args[0]; tool == "ctl" || strings.HasPrefix(tool, "rabbitmq") { // without the tree of commands, which takes time to build
		if tool == "ctl" {
			tool = "amqpd ctl"
		}
		code := ctl.Run(tool, args[1:], ctl.IO{In: strings.NewReader(""), Out: &out, Err: &out})
		return code == 0, out.text.String()
	}
	root := rootCommand()
	root.SetArgs(args)
	root.SetIn(strings.NewReader(""))
	root.SetOut(&out)
	root.SetErr(&out)
	err := root.ExecuteContext(ctx)
	return err == nil, fmt.Sprintln(&out.text, err)
}

// lockedText collects the output of a command that has several goroutines.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// searchRequests are those with which a command finds a node, or compares two clusters. They may go to either broker.
var searchRequests = []string{
	nodeclient.IdentityPath, "/api/overview?columns=node,rabbitmq_version,waits_for", "/api/cluster-name",
	"/api/nodes?columns=name,running,rabbitmq_version", "/api/nodes/near@localhost?columns=started", "/api/nodes/far@localhost?columns=started",
}

// machine has the two brokers. Commands reach each through a gate, which notes the requests. Unless the gate is open, it
// refuses all but searchRequests, so that "stop" or "delete_vhost" leaves the brokers as they are for the next command.
type machine struct {
	t      *testing.T
	words  map[string]string // for expand
	direct map[string]*nodeclient.Client

	mu      sync.Mutex
	isOpen  bool
	touched map[string]bool // the brokers that have got a request beyond searchRequests
	last    string          // the broker that has got the last request
	onTouch func()
}

func newMachine(t *testing.T) *machine {
	t.Chdir(t.TempDir())
	t.Setenv("HOME", t.TempDir())
	for _, name := range []string{"XDG_CONFIG_HOME", "AMQPD_URL", "AMQPD_DATA_DIR", "AMQPD_CONTEXT", "RABBITMQ_NODENAME", "RABBITMQ_MNESIA_DIR"} {
		t.Setenv(name, "")
	}
	t.Setenv("RABBITMQ_CONF_ENV_FILE", "absent.conf")
	t.Setenv("RABBITMQ_ENABLED_PLUGINS_FILE", "enabled_plugins")
	m := &machine{t: t, direct: map[string]*nodeclient.Client{}, touched: map[string]bool{}, onTouch: func() {}, isOpen: true}
	m.words = map[string]string{"STOPPED": dataDirectory(t), "NOTHING": t.TempDir()}
	m.startBroker("near")
	m.startBroker("far")
	t.Setenv("HOME", t.TempDir()) // forget where the brokers themselves have announced their sockets
	t.Setenv("RABBITMQ_MNESIA_BASE", filepath.Dir(m.words["NEAR"]))
	if _, err := nodeclient.Announce("far@localhost", m.words["FAR"]); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"context add near --url $NEAR_URL", "context add far --url $FAR_URL", "queue declare q", "queue declare q --context far", "backup empty.zst",
	} {
		m.must(line)
	}
	follower, err := standby.Start(standby.Options{Dir: "copy", Primary: []nodeclient.Target{{URL: m.words["FAR_URL"]}}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if err := follower.Close(); err != nil { // "standby switch" only needs the directory
		t.Fatal(err)
	}
	if err := os.WriteFile("topology.yaml", []byte("queues: [{name: q}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return m
}

// dataDirectory returns a directory that commands take for that of a node.
func dataDirectory(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "amqpd")
	if err := cmp.Or(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "FORMAT"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func (m *machine) startBroker(name string) {
	t, real, front := m.t, m.t.TempDir(), dataDirectory(m.t)
	s, err := server.Start(t.Context(), server.Options{Settings: map[string]string{
		"data-dir": real, "node-name": name + "@localhost", "sync": "os", "password-hashing": "rabbit_password_hashing_sha256",
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Stop() })
	m.direct[name] = nodeclient.OnSocket(real)
	toSocket := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return nodeclient.Dial(real) }}
	t.Cleanup(toSocket.CloseIdleConnections)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "node"})
	proxy.Transport = toSocket
	gate := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !m.admits(name, r) {
			_, _ = io.Copy(io.Discard, r.Body)
			http.Error(w, "the gate is closed", http.StatusForbidden)
			return
		}
		r.Header.Del("Authorization") // the socket needs no login
		proxy.ServeHTTP(w, r)
	})
	api := httptest.NewServer(gate)
	t.Cleanup(api.Close)
	socket := &http.Server{Handler: gate}
	t.Cleanup(func() { socket.Close() })
	err = nodeclient.WithSocketPath(front, func(path string) error {
		listener, err := net.Listen("unix", path)
		if err == nil {
			go socket.Serve(listener)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	word, address := strings.ToUpper(name), api.Listener.Addr().String()
	m.words[word], m.words[word+"_ADDRESS"], m.words[word+"_URL"] = front, address, "http://guest:guest@"+address
}

// admits notes a request to a broker, and reports whether it may pass the gate.
func (m *machine) admits(broker string, r *http.Request) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = broker
	if r.Method == http.MethodGet && slices.Contains(searchRequests, r.URL.String()) {
		return true
	}
	m.touched[broker] = true
	m.onTouch()
	return m.isOpen
}

// restart forgets the requests so far, and returns which brokers they have touched and which has got the last.
func (m *machine) restart(isOpen bool, onTouch func()) (touched []string, last string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	touched, last = slices.Sorted(maps.Keys(m.touched)), m.last
	m.touched, m.last, m.isOpen, m.onTouch = map[string]bool{}, "", isOpen, onTouch
	return touched, last
}

func (m *machine) expand(text string) string {
	return os.Expand(text, func(word string) string { return m.words[word] })
}

func (m *machine) must(line string) {
	if succeeded, out := runLine(m.t.Context(), m.expand(line)); !succeeded {
		m.t.Fatalf("%s: %s", line, out)
	}
}

// check runs one command in one way.
func (m *machine) check(t *testing.T, w way, c targeted) {
	want := strings.Fields(w.want)[c.kind]
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	onTouch := func() {}
	if c.needsNoNode { // the command may go on for ever
		onTouch = cancel
	}
	if c.needsNoNode && want == "-" { // it gets some time to make a mistake
		defer time.AfterFunc(200*time.Millisecond, cancel).Stop()
	}
	if c.waits && want == "-" {
		c.line += " --timeout 1"
	}
	if c.purges {
		m.fillQueues(t)
	}
	m.restart(c.purges, onTouch)
	succeeded, out := runLine(ctx, m.expand(c.line+" "+w.flags))
	touched, last := m.restart(false, func() {})
	switch {
	case slices.ContainsFunc(touched, func(broker string) bool { return broker != want }):
		t.Errorf("%s touches %v, want %s\n%s", c.line, touched, want, out)
	case want == "-" && succeeded && !c.needsNoNode:
		t.Errorf("%s succeeds, want a refusal\n%s", c.line, out)
	case c.refusesURL && strings.Contains(out, "cannot obey a URL"):
	case want != "-" && last != want:
		t.Errorf("%s ends up at %q, want %s\n%s", c.line, last, want, out)
	}
	for word := range strings.FieldsSeq(m.expand(w.says)) {
		if c.kind == nodeclient.Scripted && !strings.Contains(out, word) {
			t.Errorf("%s does not say %q\n%s", c.line, word, out)
		}
	}
	leavesNear := want == "far" && w.flags == "" && (w.variables == "AMQPD_CONTEXT=far" || (w.variables == "" && w.current == "far"))
	if leavesNear && c.kind != nodeclient.Everyday && !strings.Contains(out, "and not this machine's node near@localhost") {
		t.Errorf("%s leaves this machine's node in silence\n%s", c.line, out)
	}
	for broker := range m.direct {
		if c.purges && m.isPurged(t, broker) != (broker == want) {
			t.Errorf("%s, meant for %s, gets the queue of %s wrong\n%s", c.line, want, broker, out)
		}
	}
}

func (m *machine) fillQueues(t *testing.T) {
	message := map[string]any{"routing_key": "q", "payload": "m", "payload_encoding": "string", "properties": map[string]any{}}
	for _, broker := range m.direct {
		if err := broker.Do(t.Context(), http.MethodPost, "/api/exchanges/%2F/amq.default/publish", message, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func (m *machine) isPurged(t *testing.T, broker string) bool {
	var messages []any
	request := map[string]any{"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}
	if err := m.direct[broker].Do(t.Context(), http.MethodPost, "/api/queues/%2F/q/get", request, &messages); err != nil {
		t.Fatal(err)
	}
	return len(messages) == 0
}

func TestBench_RefusesToIgnoreAContext(t *testing.T) {
	m := newMachine(t)
	t.Setenv("AMQPD_CONTEXT", "far")
	_, out := runLine(t.Context(), "bench no-such-scenario") // without the refusal, that name would stop the command
	if !strings.Contains(out, m.words["FAR_ADDRESS"]) || !strings.Contains(out, "name the broker with --url") {
		t.Errorf("got %s", out)
	}
}
