package frameworks

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// application is one or more processes that print "sent N", "confirmed N" and "received N".
type application struct {
	name   string
	ledger *ledger.Ledger
	output *os.File // a pipe that all processes share, which keeps their lines in order

	mu        sync.Mutex
	confirmed []ledger.Message // guarded by mu
	log       []string         // guarded by mu: all other lines
}

func newApplication(t *testing.T, name string) *application {
	r, w, err := os.Pipe()
	must.OK(t, err)
	a := &application{name: name, ledger: ledger.New(t.Errorf, 0), output: w}
	var reader sync.WaitGroup
	reader.Go(func() {
		for lines := bufio.NewScanner(r); lines.Scan(); {
			a.record(lines.Text())
		}
	})
	t.Cleanup(func() {
		w.Close()
		r.Close()
		reader.Wait()
		if t.Failed() {
			t.Log(name, strings.Join(a.log[max(len(a.log)-80, 0):], "\n"))
		}
	})
	return a
}

func (a *application) record(line string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	event, number, _ := strings.Cut(line, " ")
	m := ledger.Parse(a.name, number)
	switch event {
	case "sent":
		a.ledger.Sent(m)
	case "confirmed":
		a.ledger.Answered(m, true)
		a.confirmed = append(a.confirmed, m)
	case "nacked":
		a.ledger.Answered(m, false)
	case "received":
		a.ledger.Settled(m)
	default:
		a.log = append(a.log, line)
	}
}

func (a *application) start(t *testing.T, program string, arguments ...string) {
	cmd := exec.CommandContext(t.Context(), program, arguments...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = a.output, a.output, system.Child()
	must.OK(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
}

// awaitProgress waits until 50 more messages are confirmed, and then until all that are confirmed by then have arrived.
func (a *application) awaitProgress(t *testing.T) {
	before := a.ledger.Totals().Confirmed
	must.Eventually(t, a.name+" publishes", func() bool { return a.ledger.Totals().Confirmed >= before+50 })
	a.mu.Lock()
	confirmed := a.confirmed
	a.confirmed = nil
	a.mu.Unlock()
	for _, m := range confirmed {
		must.Eventually(t, m.String()+" arrives", func() bool { return a.ledger.Arrived(m) })
	}
}

func TestFailover(t *testing.T) {
	python := os.Getenv("FRAMEWORKS_PYTHON")
	if python == "" {
		t.Skip("a long run: make long NAME=frameworks")
	}
	binary, err := node.Build()
	must.OK(t, err)
	t.Cleanup(binary.Remove)
	nodes := binary.StartCluster(t, 3, "--rabbitmq-generation=4").Nodes
	addresses := []string{nodes[0].Addr, nodes[1].Addr, nodes[2].Addr}
	t.Setenv("SPRING_RABBITMQ_ADDRESSES", strings.Join(addresses, ","))
	t.Setenv("CELERY_BROKER_URL", "amqp://"+strings.Join(addresses, ";amqp://"))

	spring, celery := newApplication(t, "Spring"), newApplication(t, "Celery")
	spring.start(t, "java", "suites.Ledger")
	celery.start(t, python, "-m", "celery", "-A", "ledger", "worker", "--concurrency", "2")
	nodes[0].Shows("/api/queues/%2F/celery", `"consumers":1`) // the worker declares the queues for delays
	nodes[0].Shows("/api/exchanges/%2F/celery_delayed_delivery/bindings/source", `"destination"`)
	celery.start(t, python, "-m", "ledger")

	const kills = 10
	for round := range kills + len(nodes) {
		spring.awaitProgress(t)
		celery.awaitProgress(t)
		n := nodes[round%len(nodes)]
		n.Shows("/api/health/checks/node-is-quorum-critical", `"ok"`)
		if round < kills {
			n.Kill()
			spring.awaitProgress(t)
			celery.awaitProgress(t)
		} else {
			n.Stop()
		}
		n.Restart()
	}
	for _, a := range []*application{spring, celery} {
		a.awaitProgress(t)
		t.Logf("ledger of %s: %+v", a.name, a.ledger.Totals())
	}
}
