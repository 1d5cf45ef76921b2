package bench

import (
	"bufio"
	"bytes"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/cli/bench"
	"amqpd/test/internal/certs"
	"amqpd/test/internal/proxy"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// running is a run of amqpd bench whose progress can be read.
type running struct {
	*exec.Cmd
	t        *testing.T
	out      bytes.Buffer
	progress *bufio.Reader
}

func begin(t *testing.T, n *node.Node, arguments ...string) *running {
	r := &running{Cmd: amqpd.Command(append([]string{"bench", "--url", "amqp://" + n.Addr}, arguments...)...), t: t}
	r.Stdout = &r.out
	stderr, err := r.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Process.Kill() })
	r.progress = bufio.NewReader(stderr)
	return r
}

// measuring waits for the first line of progress.
func (r *running) measuring() {
	r.t.Helper()
	if line, err := r.progress.ReadString('\n'); err != nil || !strings.Contains(line, " published and ") {
		r.t.Fatalf("progress %q: %v", line, err)
	}
}

// ends waits for the exit code, and returns the rest of standard error.
func (r *running) ends(want int) string {
	r.t.Helper()
	rest, _ := io.ReadAll(r.progress)
	if r.Wait(); r.ProcessState.ExitCode() != want {
		r.t.Fatalf("exit code %d, want %d: %s", r.ProcessState.ExitCode(), want, rest)
	}
	return string(rest)
}

func (r *running) rows() (rows []bench.Row) {
	r.t.Helper()
	r.ends(0)
	if err := json.Unmarshal(r.out.Bytes(), &rows); err != nil {
		r.t.Fatalf("%v in %s", err, &r.out)
	}
	return rows
}

func leftNothing(t *testing.T, n *node.Node) {
	t.Helper()
	for _, path := range []string{"/api/queues", "/api/exchanges"} {
		if list := n.Ask(http.MethodGet, path, ""); bytes.Contains(list, []byte("amqpd-bench")) {
			t.Errorf("%s still has %s", path, list)
		}
	}
}

// Every scenario runs, and reports no more messages than the node has counted.
func TestBench_AllScenarios(t *testing.T) {
	for _, protocol := range []string{"amqp091", "amqp10"} {
		t.Run(protocol, func(t *testing.T) { allScenarios(t, protocol) })
	}
}

func allScenarios(t *testing.T, protocol string) {
	n := amqpd.Start(t)
	rows := begin(t, n, "all", "--protocol", protocol, "--duration", "100ms", "--format", "json").rows()
	var published, delivered float64
	for _, r := range rows {
		published, delivered = published+r.Results[0].Published*r.Results[0].Seconds, delivered+r.Results[0].Delivered*r.Results[0].Seconds
	}
	var overview struct {
		Stats struct {
			Publish    float64
			DeliverGet float64 `json:"deliver_get"`
		} `json:"message_stats"`
	}
	if err := json.Unmarshal(n.Ask(http.MethodGet, "/api/overview", ""), &overview); err != nil {
		t.Fatal(err)
	}
	possible := slices.DeleteFunc(bench.Scenarios(), func(s bench.Scenario) bool { return s.Pattern != "" && protocol == "amqp10" })
	if s := overview.Stats; len(rows) != len(possible) || delivered == 0 || published > s.Publish || delivered > s.DeliverGet {
		t.Errorf("%d rows with %.0f published and %.0f delivered; the node has counted %+v", len(rows), published, delivered, s)
	}
	leftNothing(t, n)
}

// A producer that missed its answer would send one message during the warm-up, and no more.
func TestBench_PatternsKeepGoing(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	for _, r := range begin(t, n, "rpc", "tx", "connect", "--rate", "200", "--duration", "2s", "--format", "json").rows() {
		if result := r.Results[0]; result.Published == 0 || result.Delivered == 0 {
			t.Errorf("%s: %+v", r.Scenario.Name, result)
		}
	}
	leftNothing(t, n)
}

// While a node is stopped, a producer can send only one message. All that were due meanwhile count as late.
func TestBench_LatencyIncludesWhatCouldNotBeSent(t *testing.T) {
	n := amqpd.Start(t)
	r := begin(t, n, "acked", "--confirm", "1", "--rate", "500", "--duration", "2500ms", "--format", "json")
	r.measuring()
	const stall = 400 * time.Millisecond
	syscall.Kill(n.Pid(), syscall.SIGSTOP)
	time.Sleep(stall)
	syscall.Kill(n.Pid(), syscall.SIGCONT)
	result := r.rows()[0].Results[0]
	if least := stall.Microseconds() / 2; result.Latency.P99 < least || result.ConfirmLatency.P99 < least {
		t.Errorf("deliveries %+v, confirms %+v", result.Latency, result.ConfirmLatency)
	}
}

// tlsProxy returns an amqps URL that leads to n.
func tlsProxy(t *testing.T, n *node.Node) string {
	id := certs.Loopback(t)
	return fmt.Sprintf("amqps://%s/?cacertfile=%s", proxy.Options{TLS: id.Config()}.New(t, n.Addr).Addr, id.File)
}

func TestBench_ComparesTwoBrokers(t *testing.T) {
	system.NeedsProc(t)
	n := amqpd.Start(t)
	pid := strconv.Itoa(n.Pid())
	for format, want := range map[string]string{"text": "times better", "markdown": "| times better |", "json": `"ratios"`} {
		r := begin(t, n, "rtt", "--vs", tlsProxy(t, n), "--pid", pid, "--vs-pid", pid, "--duration", "50ms", "--rounds", "2", "--format", format)
		if r.ends(0); !strings.Contains(r.out.String(), want) || strings.Count(r.out.String(), "amqpd ") != 2 {
			t.Errorf("%s:\n%s", format, &r.out)
		}
	}
	leftNothing(t, n)
}

func TestBench_DrawsAChart(t *testing.T) {
	n := amqpd.Start(t)
	r := begin(t, n, "acked", "rtt", "--vs", "amqp://"+n.Addr, "--duration", "200ms", "--format", "svg")
	r.ends(0)
	var chart struct {
		Title       string     `xml:"title"`
		Description string     `xml:"desc"`
		Marks       []struct{} `xml:"path"`
	}
	err := xml.Unmarshal(r.out.Bytes(), &chart)
	if err != nil || chart.Title == "" || !strings.Contains(chart.Description, "rtt") || len(chart.Marks) != 6 { // two are the legend's
		t.Errorf("%v in %s", err, &r.out)
	}
}

func TestBench_WarnsOfRefusedMessages(t *testing.T) {
	n := amqpd.Start(t)
	n.Ask(http.MethodPut, "/api/policies/%2F/full", `{"pattern": "", "definition": {"max-length": 0, "overflow": "reject-publish"}}`)
	r := begin(t, n, "rtt", "--duration", "1100ms")
	if r.ends(0); !strings.Contains(r.out.String(), "the broker refused ") {
		t.Errorf("no warning:\n%s", &r.out)
	}
}

func TestBench_CleansUpWhenInterrupted(t *testing.T) {
	n := amqpd.Start(t)
	r := begin(t, n, "fanout", "--rate", "100", "--duration", "1h")
	r.measuring()
	r.Process.Signal(os.Interrupt)
	r.ends(1)
	leftNothing(t, n)
}

func TestBench_FailsWithItsBroker(t *testing.T) {
	n := amqpd.Start(t)
	r := begin(t, n, "--rate", "100", "--duration", "1h")
	r.measuring()
	n.Kill()
	if said := r.ends(1); !strings.Contains(said, "may be left") || r.out.Len() > 0 {
		t.Errorf("it said %q and printed %q", said, &r.out)
	}
}

func TestBench_SaysWhatIsWrong(t *testing.T) {
	n := amqpd.Start(t, "--max-message-size", "1000")
	for arguments, want := range map[string]string{
		"nonsense":                                   `there is no scenario "nonsense"`,
		"amqp://guest:secret@host":                   "with --url",
		"--url http://guest:secret@host":             "--url: expected a URL",
		"--url amqp://guest:secret@" + n.Addr:        "ACCESS_REFUSED",
		"--url amqp://" + n.Addr + "/nowhere":        "NOT_ALLOWED",
		"--size 4":                                   "--size must be from 8",
		"--size 2000":                                "larger than configured max size",
		"--queue-type stream --prefetch 0":           "need --prefetch",
		"--size 100000000 --producers 20":            "over 1 GiB",
		"--pid 0":                                    "cannot read the CPU time of process 0",
		"--format xml":                               "--format must be",
		"--url amqps://localhost/?cacertfile=/no.ca": "/no.ca",
	} {
		out, code := amqpd.Run(t, append([]string{"bench", "--url", "amqp://" + n.Addr}, strings.Fields(arguments)...)...)
		if code == 0 || !strings.Contains(out, want) || strings.Contains(out, "secret") {
			t.Errorf("%s: exit code %d: %s", arguments, code, out)
		}
	}
	leftNothing(t, n)
}
