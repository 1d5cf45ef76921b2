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
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Patience bounds every wait for something that must come.
const Patience = 30 * time.Second

// logKept is how many bytes at the end of a log are printed for a failed test.
const logKept = 16 << 10

// Node is one amqpd with its data directory. Its methods are for one goroutine
// but for Dial and the measurements.
type Node struct {
	Addr  string // host:port of its AMQP listener; another one after each Restart
	HTTP  string // host:port of its management API
	Pprof string // host:port of its pprof listener
	// Metrics is host:port of what Prometheus asks.
	Metrics string

	t      testing.TB
	binary *Binary
	data   string
	flags  []string
	listen []string // flags that say where it listens
	enter  []string // a command that runs amqpd elsewhere; none: here
	cmd    *exec.Cmd
	log    *tail
	ready  io.Reader      // its standard output, until the ready line has come
	out    sync.WaitGroup // reads its standard output
}

// anywhere has a node listen on any free ports of loopback.
var anywhere = []string{"--amqp-listen", "127.0.0.1:0", "--pprof-listen", "127.0.0.1:0"}

// Start starts a node on an empty data directory with the flags given besides
// those that keep it on loopback, and waits until it is ready. It is killed at
// the end of the test, if it still runs.
func (b *Binary) Start(t testing.TB, flags ...string) *Node {
	t.Helper()
	return b.StartAt(t, t.TempDir(), flags...)
}

// StartAt is Start on a data directory of the test's, which may hold something.
func (b *Binary) StartAt(t testing.TB, data string, flags ...string) *Node {
	t.Helper()
	n := b.node(t, data, flags...)
	n.Restart()
	return n
}

// node is a node that was not started yet.
func (b *Binary) node(t testing.TB, data string, flags ...string) *Node {
	n := &Node{t: t, binary: b, data: data, flags: flags, listen: anywhere, log: &tail{}}
	if folder := os.Getenv("AMQPD_LOGS"); folder != "" {
		file, err := os.CreateTemp(folder, "amqpd-*.log")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { file.Close() })
		n.log.whole = file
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

// Launch starts the process and waits for nothing.
func (n *Node) Launch() {
	n.t.Helper()
	args := slices.Concat([]string{"--data-dir", n.data}, n.listen, n.flags)
	n.cmd = n.binary.Command(args...)
	if len(n.enter) > 0 {
		n.cmd = exec.Command(n.enter[0], slices.Concat(n.enter[1:], n.cmd.Args)...)
	}
	n.cmd.Env = append(os.Environ(), "AMQPD_HTTP_LISTEN=127.0.0.1:0", "AMQPD_METRICS_LISTEN=127.0.0.1:0",
		"AMQPD_HANDSHAKE_TIMEOUT="+Patience.String()) // as long as Dial waits
	n.cmd.Stderr = n.log
	n.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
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

// AwaitReady waits until the process that Launch has started takes clients.
func (n *Node) AwaitReady() {
	n.t.Helper()
	process := n.cmd.Process
	late := time.AfterFunc(Patience, func() { process.Signal(syscall.SIGQUIT) }) // its log says what it waits for
	var err error
	n.Addr, n.HTTP, n.Metrics, err = readyAddrs(n.ready)
	if !late.Stop() || err != nil {
		n.Kill()
		n.t.Fatalf("amqpd: not ready: %v", err)
	}
	if n.Pprof = n.log.pprofAddr(); n.Pprof == "" {
		n.t.Fatal("amqpd does not log where its pprof is")
	}
	out := n.ready
	n.out.Go(func() { io.Copy(io.Discard, out) })
}

// CopyData makes one directory a copy of another, as a backup or a restore does. No node runs on either.
func CopyData(t testing.TB, from, to string) {
	t.Helper()
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatalf("cp: %v: %s", err, out)
	}
}

// Data is its data directory.
func (n *Node) Data() string { return n.data }

// Pid is the number of the process.
func (n *Node) Pid() int { return n.cmd.Process.Pid }

// Log is the end of what the node has logged.
func (n *Node) Log() string { return n.log.String() }

// AwaitLog waits until the node has logged a text.
func (n *Node) AwaitLog(text string) {
	n.t.Helper()
	for began := time.Now(); !strings.Contains(n.Log(), text); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > Patience {
			n.t.Fatalf("amqpd does not log %q", text)
		}
	}
}

// SetFlags replaces the flags that the node is started with from the next Restart on.
func (n *Node) SetFlags(flags ...string) { n.flags = flags }

// SetBinary replaces the program that the node is started with from the next Restart on.
func (n *Node) SetBinary(b *Binary) { n.binary = b }

// readyAddrs waits for the ready line and returns the addresses in it.
func readyAddrs(out io.Reader) (amqp, http, metrics string, err error) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if m := readyLine.FindStringSubmatch(lines.Text()); m != nil {
			return m[1], m[2], m[3], nil
		}
	}
	return "", "", "", fmt.Errorf("it ended without its ready line")
}

var (
	readyLine = regexp.MustCompile(`^amqpd ready .*\bamqp=([^ ,]+).*\bhttp=([^ ,]+).*\bmetrics=([^ ,]+)`)
	pprofLine = regexp.MustCompile(`msg="pprof is on" address=(\S+)`)
)

// Kill ends the process as a crash does (SIGKILL) and waits for it. It does
// nothing where there is none.
func (n *Node) Kill() {
	if n.cmd == nil || n.cmd.Process == nil {
		return
	}
	n.cmd.Process.Kill()
	n.wait()
}

// Stop asks the process to end (SIGTERM), and fails the test unless it ends by
// itself and with exit code 0.
func (n *Node) Stop() {
	n.t.Helper()
	n.cmd.Process.Signal(syscall.SIGTERM)
	late := time.AfterFunc(Patience, func() { n.cmd.Process.Signal(syscall.SIGQUIT) }) // its log says where it hangs
	defer late.Stop()
	if err := n.wait(); err != nil {
		n.t.Errorf("amqpd did not stop cleanly: %v", err)
	}
}

// Wait waits for a process that ends by itself and returns its exit code.
func (n *Node) Wait() int {
	n.t.Helper()
	cmd := n.cmd
	late := time.AfterFunc(Patience, func() { cmd.Process.Kill() })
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
	n.t.Cleanup(func() { c.Close() })
	return c, nil
}

// Channel opens a channel on a connection of its own, and fails the test if it
// cannot.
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

// tail keeps the end of what the processes of one node logged.
type tail struct {
	mu    sync.Mutex
	kept  []byte
	pprof string
	whole io.Writer // gets everything; nil: nobody wants it
}

func (l *tail) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pprof == "" {
		if m := pprofLine.FindSubmatch(b); m != nil {
			l.pprof = string(m[1])
		}
	}
	if l.whole != nil {
		_, _ = l.whole.Write(b)
	}
	l.kept = append(l.kept, b...)
	if len(l.kept) > 2*logKept {
		l.kept = bytes.Clone(l.kept[len(l.kept)-logKept:])
	}
	return len(b), nil
}

// reset forgets the address of the process before.
func (l *tail) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pprof = ""
}

// pprofAddr is where the process said that its pprof is, "" if it did not. The
// line is written before the ready line, but another goroutine copies it.
func (l *tail) pprofAddr() string {
	for began := time.Now(); time.Since(began) < Patience; time.Sleep(10 * time.Millisecond) {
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
