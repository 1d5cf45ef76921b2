package cli_test

import (
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// scratch gives the commands of a test a directory, in the variable DIR. It returns the path of a file in that directory.
func scratch(t *testing.T) func(name string) string {
	dir := t.TempDir()
	t.Setenv("DIR", dir)
	return func(name string) string { return filepath.Join(dir, name) }
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// publishOne declares a queue, and sends it one message.
func (n *testNode) publishOne(queue string, m amqp.Publishing) {
	n.t.Helper()
	n.queueWith(queue, object{}, "")
	if err := n.amqpChannel().Publish("", queue, false, false, m); err != nil {
		n.t.Fatal(err)
	}
}

// untilOpened is a command that says that it runs, and waits for the file $DIR/open.
const untilOpened = `echo "started $AMQP_REDELIVERED" >&2; until [ -e "$DIR/open" ]; do sleep 0.01; done`

func openGate(t *testing.T, file func(string) string) {
	t.Helper()
	if err := os.WriteFile(file("open"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// startWorker runs amqpd consume --exec beside the test.
func (n *testNode) startWorker(queue, command string, flags ...string) *background {
	return n.inBackground(nil, new(liveText), append([]string{"consume", queue, "--exec", command}, flags...)...)
}

// expectPausing checks how many messages wait in a queue for the end of a pause.
func (n *testNode) expectPausing(queue string, want int) {
	n.t.Helper()
	var q struct {
		Delayed int `json:"messages_delayed"`
	}
	n.api(http.MethodGet, "/api/queues/%2F/"+queue, nil, &q)
	if q.Delayed != want {
		n.t.Errorf("%d messages wait in the queue %q, want %d", q.Delayed, queue, want)
	}
}

func TestExec_PassesTheBodyAndTheProperties(t *testing.T) {
	n, file := startNode(t), scratch(t)
	t.Setenv("AMQP_HEADER_STALE", "of another message")
	t.Setenv("AMQPD_MIGRATE_FROM", "amqp://app:hunter2@localhost")
	t.Setenv("RABBITMQ_DEFAULT_PASS", "hunter2")
	body := strings.Repeat("\x00\xff$(exit 1)\n", 100_000)
	headers := amqp.Table{
		"order-id": "$(exit 1)", "order_id": "second", "PATH": "/nowhere", "x=y": int32(7), "list": []any{true, "a"},
		"nul": "a\x00b", "huge": strings.Repeat("x", 100_000),
	}
	n.publishOne("q", amqp.Publishing{Body: []byte(body), Headers: headers, MessageId: "m1", Type: "a\x00b", Timestamp: time.Unix(1700000000, 0)})
	n.startWorker("q", `cat >"$DIR/body" && env >"$DIR/env"`, "--count", "1").expectSuccess(t)
	if readText(t, file("body")) != body {
		t.Error("the command has read another body")
	}
	environment := "\n" + readText(t, file("env"))
	for _, variable := range []string{
		"AMQP_QUEUE=q", "AMQP_MESSAGE_ID=m1", "AMQP_TYPE=", "AMQP_TIMESTAMP=1700000000", "AMQP_ATTEMPT=1", "AMQP_OMITTED=4", "PATH=" + os.Getenv("PATH"),
		"AMQP_HEADER_ORDER_ID=$(exit 1)", "AMQP_HEADER_PATH=/nowhere", "AMQP_HEADER_X_Y=7", `AMQP_HEADER_LIST=[true,"a"]`,
		"AMQPD_MIGRATE_FROM=amqp://app:xxxxx@localhost",
	} {
		if !strings.Contains(environment, "\n"+variable+"\n") {
			t.Errorf("the command lacks the variable %s", variable)
		}
	}
	for _, text := range []string{"hunter2", "AMQP_HEADER_STALE", "AMQP_HEADER_NUL", "AMQP_HEADER_HUGE"} {
		if strings.Contains(environment, text) {
			t.Errorf("the command's environment has %s", text)
		}
	}
	n.expectBodies("q")

	n.publishOne("q", amqp.Publishing{Body: []byte(body)})
	n.startWorker("q", "true", "--count", "1").expectSuccess(t) // does not read its input
	n.expectBodies("q")
}

func TestExec_AFailedMessageLetsOthersPass(t *testing.T) {
	n := startNode(t, "rabbitmq-generation", "4.3") // in which every queue puts a returned message at its head
	for _, kind := range []string{"classic", "quorum"} {
		n.queueWith(kind, object{"x-queue-type": kind}, "bad\nbad\n1\n2\n3\n")
		b := n.startWorker(kind, "grep -qv bad", "--retry-pause", "1h", "--count", "2")
		b.expectSuccess(t)
		contains(t, b.errOut.String(), "failed in attempt 1 (exit status 1), and is tried again in 1h", "2 messages acknowledged, 2 failed attempts")
		n.expectBodies(kind, "3")
		n.expectPausing(kind, 2)
	}
}

// Two equal messages are told apart by their numbers, and the header with that number is none of the command's business.
func TestExec_AFailedMessageWaitsInItsQueue(t *testing.T) {
	n, file := startNode(t), scratch(t)
	n.queueWith("q", object{"x-queue-type": "classic"}, "same\nsame\n")
	const job = `echo "$AMQP_ATTEMPT$AMQP_HEADER_X_AMQPD_ATTEMPT" >>"$DIR/log"; [ "$AMQP_ATTEMPT" = 3 ]`
	n.startWorker("q", job, "--retry-pause", "50ms", "--count", "2").expectSuccess(t)
	if got := slices.Sorted(strings.FieldsSeq(readText(t, file("log")))); strings.Join(got, "") != "112233" {
		t.Errorf("the attempts were %q", got)
	}

	// With two unacknowledged messages for each key, two messages that the worker held would keep the next one back.
	n.queueWith("fair", object{"x-fair-by": "tenant", "x-fair-max-unacked": 2}, "bad\nbad\ngood\n")
	n.startWorker("fair", "grep -q good", "--retry-pause", "1h", "--count", "1").expectSuccess(t)
}

func TestExec_ThePauseGrowsWithoutADeliveryCount(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{"x-queue-type": "classic"}, "1\n")
	b := n.startWorker("q", `[ "$AMQP_ATTEMPT" = 4 ]`, "--retry-pause", "2ms", "--count", "1")
	b.expectSuccess(t)
	contains(t, b.errOut.String(), "in 2ms.", "in 4ms.", "in 8ms.")
}

func TestExec_FailuresReachTheDeliveryLimit(t *testing.T) {
	for _, generation := range []string{"4", "4.3"} {
		n := startNode(t, "rabbitmq-generation", generation)
		n.queueWith("dead", object{}, "")
		n.queueWith("q", object{"x-queue-type": "quorum", "x-delivery-limit": 2, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}, "bad\n")
		b := n.startWorker("q", "false", "--retry-pause", "1ms")
		n.ok("consume", "dead", "--count", "1")
		b.interrupt()
		b.expectSuccess(t)
		contains(t, b.errOut.String(), "0 messages acknowledged, 3 failed attempts")
		if strings.Contains(b.errOut.String(), "Warning") {
			t.Errorf("a queue with a dead-letter exchange needs no warning:\n%s", &b.errOut)
		}
	}
}

func TestExec_AnExitCodeEndsTheRetries(t *testing.T) {
	n := startNode(t)
	n.queueWith("dead", object{}, "")
	n.queueWith("q", object{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}, "1\n65\n0\n")
	r := n.ok("consume", "q", "--exec", `exit "$(cat)"`, "--dead-letter-on", "64,65", "--retry-pause", "1h", "--count", "1")
	contains(t, r.errOut, "and is rejected for good", "1 message acknowledged, 2 failed attempts")
	contains(t, n.ok("consume", "dead", "--count", "1").out, "65")
	n.fails("from 1 to 125", "consume", "q", "--exec", "true", "--dead-letter-on", "127")
}

func TestExec_AMissingProgramCostsNoMessage(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{"x-queue-type": "quorum", "x-delivery-limit": 0}, numberLines(1, 5))
	b := n.startWorker("q", "cd / && ./no-such-program")
	b.expectFailure(t, "cannot find or run the command (exit status 127)")
	contains(t, b.errOut.String(), "has a delivery limit and no dead-letter exchange")
	n.expectBodies("q", "1", "2", "3", "4", "5")

	// A program that has run before may be unable to take one message, but not three in a row.
	n.queueWith("later", object{}, "ok\n1\nok\n2\n3\n4\n5\n")
	n.startWorker("later", "grep -q ok || exit 127", "--retry-pause", "1h").expectFailure(t, "2 messages acknowledged, 3 failed attempts")
	n.expectBodies("later", "4", "5")
	n.expectPausing("later", 3)
}

func TestExec_AMissingScriptIsNoticedBeforeAnyMessage(t *testing.T) {
	n, file := startNode(t), scratch(t)
	n.queueWith("q", object{}, "1\n")
	n.queueWith("empty", object{}, "")
	for name, text := range map[string]string{"good": "#!/usr/bin/env sh\n", "crlf": "#!/bin/sh\r\n", "alien": "#!/usr/bin/env no-such-program\n"} {
		if err := os.WriteFile(file(name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	openGate(t, file)
	for command, want := range map[string]string{
		`./missing.sh "$AMQP_ROUTING_KEY"`: `no file "./missing.sh"`,
		`A=1 exec "$DIR"/missing | cat`:    `no file "` + file("missing"),
		`no-such-program; true`:            "in the PATH",
		`sh missing.sh`:                    `no file "missing.sh"`,
		`$DIR/open`:                        "chmod +x",
		`$DIR/crlf`:                        "CR LF",
		`$DIR/alien`:                       `the interpreter "no-such-program"`,
	} {
		n.fails(want, "consume", "q", "--exec", command, "--idle", "1s")
	}
	if d, _, err := n.amqpChannel().Get("q", true); err != nil || string(d.Body) != "1" || d.Redelivered {
		t.Errorf("the message was taken: %+v, %v", d, err)
	}
	for _, command := range []string{
		`"$DIR/good" missing.sh`, `./$AMQP_TYPE.sh`, `sh "$AMQP_TYPE.sh"`, `./optional || true`, `job () { cat; }; job`, `PATH=/opt job`, `cd /opt && ./job`,
		`if true; then cat; fi`, `2>/dev/null cat`, `b=$(cat); echo $b`, `a=1; ./$a`, `sh -c missing.sh`, `$(touch "$DIR/ran")`, `"$(touch $DIR/ran)"`,
	} {
		n.ok("consume", "empty", "--exec", command, "--idle", "1ms")
	}
	if _, err := os.Stat(file("ran")); err == nil {
		t.Error("the check has run a part of the command")
	}
}

// Only a file is complete whatever happens to the worker.
func TestExec_TheBodyIsAFile(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{}, "1\n")
	b := n.startWorker("q", `[ -f /dev/stdin ] && echo "file of $(cat /dev/stdin)" >&2; true`, "--count", "1")
	b.expectSuccess(t)
	contains(t, b.errOut.String(), "file of 1")
}

func TestExec_StaysWithinTheLimitOfConsumers(t *testing.T) {
	for limit, reconnects := range map[string]int{"10": 0, "3": 1} {
		n, file := startNode(t, "max-consumers-per-channel", limit), scratch(t)
		n.queueWith("q", object{}, "")
		b := n.startWorker("q", `echo started >&2; until [ -e "$DIR/open" ]; do sleep 0.1; done`, "--concurrency", "12", "--count", "12")
		if reconnects > 0 {
			b.errOut.await(t, "Connected again.")
		}
		n.run(numberLines(1, 12), "publish", "q")
		b.errOut.await(t, strings.Repeat("started\n", 12))
		openGate(t, file)
		b.expectSuccess(t)
		if strings.Count(b.errOut.String(), "Connecting again") != reconnects {
			t.Errorf("with a limit of %s, the worker says:\n%s", limit, &b.errOut)
		}
		n.expectBodies("q")
	}
}

func TestExec_AClosedOutputCostsNoMessage(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{"x-queue-type": "quorum", "x-delivery-limit": 1}, "1\n2\n")
	reader, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	reader.Close()
	b := n.inBackground(nil, pipe, "consume", "q", "--exec", "cat", "--retry-pause", "0", "--idle", "1s")
	b.expectFailure(t, "nothing reads the output", "0 failed attempts")
	n.expectBodies("q", "1", "2")
}

func TestExec_TheTimeoutEndsTheCommandsChildren(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{}, "1\n")
	ended, output, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer ended.Close()
	b := n.inBackground(nil, output, "consume", "q", "--exec", `trap 'wait; exit 0' TERM; sleep 3600 & wait`, "--exec-timeout", "200ms", "--retry-pause", "1h")
	b.errOut.await(t, "not done within the --exec-timeout of 200ms")
	b.interrupt()
	b.expectSuccess(t)
	output.Close()
	_ = ended.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(ended); err != nil {
		t.Errorf("a child still has the command's output open: %v", err)
	}
	n.expectPausing("q", 1)
}

func TestExec_RunningCommandsFinishAtASignal(t *testing.T) {
	n, file := startNode(t), scratch(t)
	n.queueWith("q", object{}, numberLines(1, 5))
	b := n.startWorker("q", untilOpened, "--concurrency", "3")
	b.errOut.await(t, strings.Repeat("started false\n", 3))
	b.interrupt()
	b.errOut.await(t, "Waiting for the running commands")
	openGate(t, file)
	b.expectSuccess(t)
	contains(t, b.errOut.String(), "still has 2 messages")
	n.expectBodies("q", "4", "5")
}

func TestExec_ConnectsAgainUntilTheQueueIsGone(t *testing.T) {
	n, file := startNode(t), scratch(t)
	n.queueWith("q", object{}, "1\n")
	b := n.as("management").startWorker("q", untilOpened)
	b.errOut.await(t, "started false")
	var connections []struct{ Name string }
	n.api(http.MethodGet, "/api/connections/username/management", nil, &connections)
	n.api(http.MethodDelete, "/api/connections/"+url.PathEscape(connections[0].Name), nil, nil)
	b.errOut.await(t, "Connected again.")
	openGate(t, file)
	b.errOut.await(t, "so it will be delivered again.\nstarted true") // in this order, because the first command kept its slot
	n.api(http.MethodDelete, "/api/queues/%2F/q", nil, nil)
	b.expectFailure(t, `the queue "q" no longer exists`)
}

func TestExec_Refusals(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{}, "1\n")
	n.queueWith("stream", object{"x-queue-type": "stream"}, "")
	for _, flag := range []string{"--json", "--prefetch=5", "--offset=first", "--exchange=amq.topic"} {
		name, _, _ := strings.Cut(flag, "=")
		n.fails("--exec excludes "+name, "consume", "q", "--exec", "true", flag)
	}
	n.fails("--concurrency needs --exec", "consume", "q", "--concurrency", "2")
	n.fails("--concurrency must be from 1", "consume", "q", "--exec", "true", "--concurrency", "0")
	n.fails("is empty", "consume", "q", "--exec", " ")
	n.fails("the shell cannot read", "consume", "q", "--exec", "echo 'open")
	n.fails("is a stream", "consume", "stream", "--exec", "true")
	n.fails("there is no queue", "consume", "missing", "--exec", "true")
	n.expectBodies("q", "1")
}
