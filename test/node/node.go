package node

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
)

// Patience is the timeout for a single reply or delivery.
const Patience = 30 * time.Second

// logKept is the number of bytes from the end of a log that a failed test prints.
const logKept = 16 << 10

// Node is one amqpd process and its data directory. Only Dial and the measurement methods are safe for
// concurrent use.
type Node struct {
	Addr  string // host:port of the AMQP listener; may change on Restart
	HTTP  string // host:port of the management API
	Pprof string // host:port of the pprof listener
	// Metrics is the host:port of the Prometheus endpoint.
	Metrics string

	t      testing.TB
	binary *Binary
	data   string
	flags  []string
	env    []string  // further variables, as NAME=value
	listen []string  // flags that set the listen addresses
	enter  []string  // command prefix; see Host.Enter
	rabbit *exec.Cmd // the command to copy at each start if the node is a RabbitMQ, or nil
	cmd    *exec.Cmd
	log    *tail
	ready  io.Reader      // standard output, read up to the ready line
	out    sync.WaitGroup // the goroutine that drains standard output
}

// anyLoopbackPorts are flags that make a node listen on free loopback ports.
var anyLoopbackPorts = []string{"--amqp-listen", "127.0.0.1:0", "--pprof-listen", "127.0.0.1:0"}

// Start starts a node on loopback with an empty data directory and the given flags, and waits until it
// is ready. The node is killed at the end of the test if it is still running.
func (b *Binary) Start(t testing.TB, flags ...string) *Node {
	t.Helper()
	return b.StartAt(t, t.TempDir(), flags...)
}

// StartAt is like Start, but uses the given data directory, which need not be empty.
func (b *Binary) StartAt(t testing.TB, data string, flags ...string) *Node {
	t.Helper()
	n := b.node(t, data, flags...)
	n.Restart()
	return n
}

// node returns a node that has not been started yet.
func (b *Binary) node(t testing.TB, data string, flags ...string) *Node {
	n := &Node{t: t, binary: b, data: data, flags: flags, listen: anyLoopbackPorts, log: &tail{}}
	if dir := os.Getenv("AMQPD_LOGS"); dir != "" {
		file, err := os.CreateTemp(dir, "amqpd-*.log")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { file.Close() })
		n.log.full = file
	}
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("the end of amqpd's log:\n%s", n.log)
		}
	})
	return n
}

// Restart starts the node again on the same data, after Kill or Stop.
func (n *Node) Restart() {
	n.t.Helper()
	n.Launch()
	n.AwaitReady()
}

// Launch starts the process without waiting for it to be ready.
func (n *Node) Launch() {
	n.t.Helper()
	if n.rabbit != nil {
		n.launchRabbitMQ()
		return
	}
	args := slices.Concat([]string{"--data-dir", n.data}, n.listen, n.flags)
	n.cmd = n.binary.Command(args...)
	if len(n.enter) > 0 {
		n.cmd = exec.Command(n.enter[0], slices.Concat(n.enter[1:], n.cmd.Args)...)
	}
	n.cmd.Env = append(os.Environ(), "AMQPD_HTTP_LISTEN=127.0.0.1:0", "AMQPD_METRICS_LISTEN=127.0.0.1:0",
		"AMQPD_HANDSHAKE_TIMEOUT="+Patience.String()) // matches Dial's timeout
	n.cmd.Env = append(n.cmd.Env, n.env...)
	n.cmd.Stderr = n.log
	n.cmd.SysProcAttr = system.Freezable()
	out, err := n.cmd.StdoutPipe()
	if err != nil {
		n.t.Fatal(err)
	}
	n.log.reset()
	if err := n.cmd.Start(); err != nil {
		n.t.Fatalf("starting amqpd: %v", err)
	}
	n.ready = out
}

// AwaitReady waits until the process started by Launch accepts clients.
func (n *Node) AwaitReady() {
	n.t.Helper()
	if n.rabbit != nil {
		n.awaitRabbitMQ()
		return
	}
	process := n.cmd.Process
	late := time.AfterFunc(must.Timeout, func() { process.Signal(syscall.SIGQUIT) }) // dumps its goroutines to the log
	var err error
	n.Addr, n.HTTP, n.Metrics, err = readyAddrs(n.ready)
	if !late.Stop() || err != nil {
		n.Kill()
		n.t.Fatalf("amqpd: not ready: %v", err)
	}
	if n.Pprof = n.log.pprofAddr(); n.Pprof == "" {
		n.t.Fatal("amqpd did not log its pprof address")
	}
	out := n.ready
	n.out.Go(func() { io.Copy(io.Discard, out) })
}

// CopyData replaces directory to with a copy of directory from, like a backup or restore. No node may
// be running on either.
func CopyData(t testing.TB, from, to string) {
	t.Helper()
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatalf("cp: %v: %s", err, out)
	}
}

// Data returns the node's data directory.
func (n *Node) Data() string { return n.data }

// Pid returns the process's PID.
func (n *Node) Pid() int { return n.cmd.Process.Pid }

// Log returns the end of the node's log.
func (n *Node) Log() string { return n.log.String() }

// AwaitLog waits until the node's log contains text.
func (n *Node) AwaitLog(text string) {
	n.t.Helper()
	must.Eventually(n.t, "amqpd logs "+strconv.Quote(text), func() bool { return strings.Contains(n.Log(), text) })
}

// SetFlags replaces the node's flags, starting with the next Restart.
func (n *Node) SetFlags(flags ...string) { n.flags = flags }

// SetEnv replaces the node's further variables, each as NAME=value, starting with the next Restart.
func (n *Node) SetEnv(variables ...string) { n.env = variables }

// SetBinary replaces the node's binary, starting with the next Restart.
func (n *Node) SetBinary(b *Binary) { n.binary = b }

// readyAddrs waits for the ready line and returns the addresses in it.
func readyAddrs(out io.Reader) (amqp, http, metrics string, err error) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if m := readyLine.FindStringSubmatch(lines.Text()); m != nil {
			return m[1], m[2], m[3], nil
		}
	}
	return "", "", "", fmt.Errorf("the process exited without printing the ready line")
}

var (
	readyLine = regexp.MustCompile(`^amqpd ready .*\bamqp=([^ ,]+).*\bhttp=([^ ,]+).*\bmetrics=([^ ,]+)`)
	pprofLine = regexp.MustCompile(`msg="pprof is on" address=(\S+)`)
)

// Kill sends SIGKILL to the process and waits for it to exit. It does nothing if no process is
// running.
func (n *Node) Kill() {
	if n.cmd == nil || n.cmd.Process == nil {
		return
	}
	n.cmd.Process.Kill()
	n.wait()
}

// Stop sends SIGTERM to the process, and fails the test unless it exits with code 0.
func (n *Node) Stop() {
	n.t.Helper()
	n.cmd.Process.Signal(syscall.SIGTERM)
	late := time.AfterFunc(must.Timeout, func() { n.cmd.Process.Signal(syscall.SIGQUIT) }) // dumps its goroutines to the log
	defer late.Stop()
	if err := n.wait(); err != nil {
		n.t.Errorf("amqpd did not stop cleanly: %v", err)
	}
}

// Wait waits for the process to exit on its own and returns its exit code.
func (n *Node) Wait() int {
	n.t.Helper()
	cmd := n.cmd
	late := time.AfterFunc(must.Timeout, func() { cmd.Process.Kill() })
	defer late.Stop()
	n.wait()
	return cmd.ProcessState.ExitCode()
}

// wait reaps the process.
func (n *Node) wait() error {
	n.out.Wait()
	err := n.cmd.Wait()
	n.cmd = nil
	return err
}

// Dial connects with RabbitMQ's Go client. The connection is closed at the end
// of the test.
func (n *Node) Dial() (*amqp.Connection, error) {
	c, err := amqp.DialConfig("amqp://guest:guest@"+n.Addr, amqp.Config{Dial: amqp.DefaultDial(Patience), Heartbeat: time.Minute})
	if err != nil {
		return nil, err
	}
	n.t.Cleanup(func() {
		if n.t.Failed() { // a node that blocks the connection would never answer
			n.Kill()
		}
		c.Close()
	})
	return c, nil
}

// Channel opens a channel on a new connection, and fails the test if it cannot.
func (n *Node) Channel() *amqp.Channel {
	n.t.Helper()
	c, err := n.Dial()
	if err != nil {
		n.t.Fatalf("dial: %v", err)
	}
	ch, err := c.Channel()
	if err != nil {
		n.t.Fatalf("channel.open: %v", err)
	}
	return ch
}

// tail keeps the end of a node's log, across restarts.
type tail struct {
	mu    sync.Mutex
	kept  []byte
	pprof string
	full  io.Writer // receives the complete log; may be nil
}

func (l *tail) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pprof == "" {
		if m := pprofLine.FindSubmatch(b); m != nil {
			l.pprof = string(m[1])
		}
	}
	if l.full != nil {
		_, _ = l.full.Write(b)
	}
	l.kept = append(l.kept, b...)
	if len(l.kept) > 2*logKept {
		l.kept = bytes.Clone(l.kept[len(l.kept)-logKept:])
	}
	return len(b), nil
}

// reset forgets the previous process's pprof address.
func (l *tail) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pprof = ""
}

// pprofAddr returns the pprof address that the process logged, or "" on timeout. It has to wait: the
// line is written before the ready line, but another goroutine copies it.
func (l *tail) pprofAddr() string {
	for began := time.Now(); time.Since(began) < must.Timeout; time.Sleep(10 * time.Millisecond) {
		l.mu.Lock()
		addr := l.pprof
		l.mu.Unlock()
		if addr != "" {
			return addr
		}
	}
	return ""
}

func (l *tail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.kept[max(0, len(l.kept)-logKept):])
}
