package messages

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"amqpd/test/internal/certs"
	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// pipeSize is what a pipe holds on Linux, in bytes.
const pipeSize = 64 << 10

// command is a run of amqpd, which is killed if it hangs or outlives its test.
type command struct {
	*exec.Cmd
	t      *testing.T
	errOut bytes.Buffer
}

func newCommand(t *testing.T, arguments ...string) *command {
	c := &command{Cmd: amqpd.Command(arguments...), t: t}
	c.Stderr, c.SysProcAttr = &c.errOut, system.Child()
	late := time.AfterFunc(must.Timeout, func() { c.signal(syscall.SIGKILL) })
	t.Cleanup(func() {
		late.Stop()
		c.signal(syscall.SIGKILL)
	})
	return c
}

func (c *command) signal(s syscall.Signal) {
	if c.Process != nil {
		_ = c.Process.Signal(s) // the process may have ended
	}
}

func (c *command) startWithOutput() io.ReadCloser {
	output, err := c.StdoutPipe()
	must.OK(c.t, err)
	must.OK(c.t, c.Start())
	return output
}

// wait returns the exit code, which is -1 if a signal has killed the process.
func (c *command) wait() int {
	_ = c.Wait()
	return c.ProcessState.ExitCode()
}

// expectFailure waits for the exit code 1, and for a text on standard error.
func (c *command) expectFailure(text string) {
	c.t.Helper()
	if code := c.wait(); code != 1 || !strings.Contains(c.errOut.String(), text) {
		c.t.Errorf("%q: exit code %d, want 1 and %q in\n%s", c.Args[1:], code, text, &c.errOut)
	}
}

// succeed runs a command, and returns its standard output.
func succeed(t *testing.T, arguments ...string) string {
	t.Helper()
	c := newCommand(t, arguments...)
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%q: %v\n%s", arguments, err, &c.errOut)
	}
	return string(out)
}

func declare(n *node.Node, queue string) {
	n.Ask(http.MethodPut, "/api/queues/%2F/"+queue, `{"durable":true}`)
}

// wayTo returns the flags for the node's socket or for its HTTP API, by turns.
func wayTo(n *node.Node, turn int) []string {
	if turn%2 == 0 {
		return []string{"--data-dir", n.Data()}
	}
	return []string{"--url", "http://guest:guest@" + n.HTTP}
}

func TestConsume_OutputFails(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	declare(n, "q")
	publish := newCommand(t, "publish", "q", "--data-dir", n.Data())
	publish.Stdin = strings.NewReader(strings.Repeat("x", 4*pipeSize) + "\nsecond\n")
	must.OK(t, publish.Run())

	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	must.OK(t, err)
	defer full.Close()
	c := newCommand(t, "consume", "q", "--data-dir", n.Data())
	c.Stdout = full
	must.OK(t, c.Start())
	c.expectFailure("no space left on device")

	for want, end := range map[string]func(*command, io.Closer){
		"the reader of the output has ended": func(_ *command, output io.Closer) { _ = output.Close() },
		"was not reading":                    func(c *command, _ io.Closer) { c.signal(syscall.SIGINT) },
	} {
		c := newCommand(t, "consume", "q", "--data-dir", n.Data())
		output := c.startWithOutput()
		_, err := output.Read(make([]byte, 1))
		must.OK(t, err)
		end(c, output)
		c.expectFailure(want)
	}
	must.Equal(t, ready(t, n), 2)
}

// A closed terminal sends SIGHUP. Unlike most commands, consume obeys it even if none of its streams is a terminal.
func TestConsume_EndsWithItsTerminalUnlessUnderNohup(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	declare(n, "q")
	for _, nohup := range []bool{false, true} {
		c := newCommand(t, "consume", "q", "--count", "2", "--data-dir", n.Data())
		c.Args = append([]string{"env", map[bool]string{false: "--default-signal=HUP", true: "--ignore-signal=HUP"}[nohup], c.Path}, c.Args[1:]...)
		c.Path = "/usr/bin/env"
		output := c.startWithOutput()
		passOne := func() {
			succeed(t, "publish", "q", "x", "--data-dir", n.Data())
			_, err := io.ReadFull(output, make([]byte, len("x\n")))
			must.OK(t, err)
		}
		passOne()
		c.signal(syscall.SIGHUP)
		if nohup {
			passOne()
		}
		must.Equal(t, c.wait(), 0)
		must.Equal(t, strings.Contains(c.errOut.String(), "1 of the 2"), !nohup)
	}
}

func TestPublish_RefusesAnEndlessLineInOneGiB(t *testing.T) {
	n := amqpd.Start(t)
	declare(n, "q")
	for _, script := range []string{`"$@" </dev/zero`, `"$@" --file /dev/zero`, `(printf '{"payload":"'; tr '\0' x </dev/zero) | "$@" --json`} {
		c := newCommand(t, "publish", "q", "--data-dir", n.Data())
		c.Args = append([]string{"sh", "-c", "ulimit -d 1048576; " + script, "sh", c.Path}, c.Args[1:]...)
		c.Path = "/bin/sh"
		must.OK(t, c.Start())
		c.expectFailure("larger than 512 MiB")
	}
}

// The broker does not read from a blocked publisher, so the node must find out in another way that the command is gone.
func TestPublish_KilledWhileBlockedLeavesNoConnection(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, "--disk-free-limit", "1000TiB", "--heartbeat", "2")
	declare(n, "q")
	n.Shows("/api/nodes", `"disk_free_alarm":true`)
	c := newCommand(t, "publish", "q", "--data-dir", n.Data())
	c.Stdin = strings.NewReader(strings.Repeat("x", 4<<20))
	must.OK(t, c.Start())
	n.Shows("/api/connections?columns=state", `"blocked"`)
	c.signal(syscall.SIGKILL)
	c.wait()
	must.Equal(t, ready(t, n), 0)
}

func TestTLS(t *testing.T) {
	t.Parallel()
	certificate := certs.Loopback(t).File
	withTLS := []string{"--tls-cert", certificate, "--tls-key", certificate, "--https-listen", "127.0.0.1:0"}
	start := func(arguments ...string) *command {
		c := newCommand(t, arguments...)
		c.Env = append(os.Environ(), "SSL_CERT_FILE="+certificate)
		must.OK(t, c.Start())
		return c
	}

	secure := amqpd.Start(t, append(withTLS, "--amqps-listen", "127.0.0.1:0")...)
	declare(secure, "q")
	for _, url := range []string{"https://guest:guest@" + secure.Listener("https"), "amqps://guest:guest@" + secure.Listener("amqp/ssl")} {
		c := start("consume", "q", "--count", "1", "--url", url)
		secure.Shows("/api/connections?columns=ssl", `^\[{"ssl":true}\]`)
		succeed(t, "publish", "q", "x", "--data-dir", secure.Data())
		must.Equal(t, c.wait(), 0)
		must.Equal(t, ready(t, secure), 0)
	}
	untrusting := newCommand(t, "publish", "q", "x", "--url", "amqps://guest:guest@"+secure.Listener("amqp/ssl"))
	must.OK(t, untrusting.Start())
	untrusting.expectFailure("certificate")

	plain := amqpd.Start(t, withTLS...)
	declare(plain, "q")
	start("publish", "q", "x", "--url", "https://guest:guest@"+plain.Listener("https")).expectFailure("no AMQP port with TLS")
	must.Equal(t, ready(t, plain), 0)
}

func TestConsume_FromAnotherNodeUsesUpNoDeliveries(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 2).Nodes
	nodes[0].Ask(http.MethodPut, "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":1}}`)
	succeed(t, "publish", "q", "x", "--data-dir", nodes[0].Data())
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	must.OK(t, err)
	defer full.Close()
	for i := range 6 {
		c := newCommand(t, "consume", "q", "--data-dir", nodes[i%2].Data())
		c.Stdout = full
		must.OK(t, c.Start())
		c.expectFailure("no space left on device")
	}
	must.Equal(t, ready(t, nodes[0]), 1)
}

// When consume has ended on one node, the queue's own node has its acknowledgements, and has given it no other message.
func TestConsume_FromAnotherNode(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 2).Nodes
	home, other := nodes[0], nodes[1]
	declare(home, "q")
	publish := newCommand(t, "publish", "q", "--data-dir", home.Data())
	publish.Stdin = strings.NewReader(strings.Repeat("x\n", 1001))
	must.OK(t, publish.Run())
	for range 5 {
		must.Equal(t, succeed(t, "consume", "q", "--count", "200", "--data-dir", other.Data()), strings.Repeat("x\n", 200))
	}
	other.Kill() // the queue would get back whatever that node still held
	must.Equal(t, ready(t, home), 1)
	if last := succeed(t, "consume", "q", "--count", "1", "--json", "--data-dir", home.Data()); !strings.Contains(last, `"redelivered":false`) {
		t.Errorf("the last message had been taken: %s", last)
	}
}
