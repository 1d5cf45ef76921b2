package messages

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// roundSize is the number of messages in a round. They are more than a pipe holds, so a command is still at work when a fault comes.
const roundSize = 12_000

// faults lists what ends a command. Each returns after the command has been hit.
var faults = []struct {
	name  string
	apply func(*node.Node, *command)
}{
	{"SIGKILL", func(_ *node.Node, c *command) { c.signal(syscall.SIGKILL) }},
	{"SIGTERM", func(_ *node.Node, c *command) { c.signal(syscall.SIGTERM) }},
	{"a crash of the node", func(n *node.Node, _ *command) {
		n.Kill()
		n.Restart()
	}},
}

// send notes the messages of a round in the ledger, and returns their lines.
func send(book *ledger.Ledger, round int) string {
	var lines strings.Builder
	for i := range roundSize {
		book.Sent(message(round, i))
		fmt.Fprintf(&lines, "round %d/%d\n", round, i)
	}
	return lines.String()
}

func message(round, number int) ledger.Message {
	return ledger.Message{Queue: "q", Publisher: fmt.Sprint("round ", round), Number: number}
}

// receive notes the whole lines of an output in the ledger, and returns their number.
func receive(book *ledger.Ledger, output string) (count int) {
	for line := range strings.Lines(output) {
		if body, isWhole := strings.CutSuffix(line, "\n"); isWhole {
			book.Settled(ledger.Parse("q", body))
			count++
		}
	}
	return count
}

// ready returns the length of the queue, once the node has requeued what an ended consumer held.
func ready(t *testing.T, n *node.Node) int {
	n.Shows("/api/connections?columns=name", `^\[\]`)
	conn, err := n.Dial()
	must.OK(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must.OK(t, err)
	q, err := ch.QueueDeclarePassive("q", true, false, false, false, nil)
	must.OK(t, err)
	return q.Messages
}

// drain empties the queue into the ledger.
func drain(t *testing.T, n *node.Node, book *ledger.Ledger) {
	if count := ready(t, n); count > 0 {
		receive(book, succeed(t, "consume", "q", "--count", strconv.Itoa(count), "--data-dir", n.Data()))
	}
}

var confirmedCount = regexp.MustCompile(`([\d,]+) messages? confirmed`)

func TestPublish_Killed(t *testing.T) {
	t.Parallel()
	n, random, book := amqpd.Start(t), testseed.New(), ledger.New(t.Errorf, 0)
	declare(n, "q")
	users := n.Ask(http.MethodGet, "/api/users", "")
	for round := range int(node.Setting(t, "KILL_ROUNDS", 6)) {
		fault, lines := faults[round%len(faults)], send(book, round)
		c := newCommand(t, append([]string{"publish", "q"}, wayTo(n, round/len(faults))...)...)
		input, err := c.StdinPipe()
		must.OK(t, err)
		must.OK(t, c.Start())
		// The write returns only once the command reads, and so handles signals.
		cut := pipeSize + 1 + random.IntN(len(lines)-pipeSize)
		_, err = io.WriteString(input, lines[:cut])
		must.OK(t, err)
		fault.apply(n, c)
		_, _ = io.WriteString(input, lines[cut:]) // the command may have ended
		_ = input.Close()

		confirmed := roundSize
		if code := c.wait(); code != 0 {
			confirmed = 0
			if said := confirmedCount.FindStringSubmatch(c.errOut.String()); said != nil {
				confirmed, _ = strconv.Atoi(strings.ReplaceAll(said[1], ",", ""))
			} else if fault.name != "SIGKILL" {
				t.Errorf("after %s the command does not say how many messages were confirmed: %s", fault.name, &c.errOut)
			}
		}
		for i := range confirmed {
			book.Answered(message(round, i), true)
		}
	}
	drain(t, n, book)
	book.ReportLost()
	must.Equal(t, book.Totals().Doubled, 0)
	must.Equal(t, n.Ask(http.MethodGet, "/api/users", ""), users)
}

func TestConsume_Killed(t *testing.T) {
	t.Parallel()
	n, random, book := amqpd.Start(t), testseed.New(), ledger.New(t.Errorf, 0)
	declare(n, "q")
	for round := range int(node.Setting(t, "KILL_ROUNDS", 6)) {
		fault := faults[round%len(faults)]
		publish := newCommand(t, "publish", "q", "--data-dir", n.Data())
		publish.Stdin = strings.NewReader(send(book, round))
		must.OK(t, publish.Run())
		for i := range roundSize {
			book.Answered(message(round, i), true)
		}
		before := ready(t, n)

		c := newCommand(t, append([]string{"consume", "q", "--count", strconv.Itoa(before)}, wayTo(n, round/len(faults))...)...)
		output := c.startWithOutput()
		first := make([]byte, 1+random.IntN(roundSize*10))
		_, err := io.ReadFull(output, first)
		must.OK(t, err)
		fault.apply(n, c)
		rest, err := io.ReadAll(output)
		must.OK(t, err)
		written, code := receive(book, string(first)+string(rest)), c.wait()

		// A node that crashes may forget acknowledgements that have reached it, so only the number of lines is certain then.
		switch left := ready(t, n); {
		case left < before-written:
			t.Errorf("after %s, %d of %d messages are left, but only %d were written", fault.name, left, before, written)
		case code == 0 && fault.name == "SIGTERM" && left != before-written:
			t.Errorf("exit code 0 after %s, but %d of %d messages are left, and %d were written", fault.name, left, before, written)
		case code == 0 && fault.name != "SIGTERM" && written != before:
			t.Errorf("exit code 0 after %s, but only %d of %d messages were written", fault.name, written, before)
		}
	}
	drain(t, n, book)
	book.ReportLost()
}

// The commands use a node that does not lead the queue, and the leader dies.
func TestFailover(t *testing.T) {
	t.Parallel()
	nodes, book := amqpd.StartCluster(t, 3).Nodes, ledger.New(t.Errorf, 0)
	leader, other := nodes[0], nodes[1]
	leader.Ask(http.MethodPut, "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	other.Shows("/api/queues/%2F/q?columns=node,online", `"node":"amqpd@n1"`, `"online":\["[^"]+","[^"]+","[^"]+"\]`)
	lines := send(book, 0)
	consume := newCommand(t, "consume", "q", "--data-dir", other.Data())
	output := bufio.NewReader(consume.startWithOutput())
	publish := newCommand(t, "publish", "q", "--data-dir", other.Data())
	input, err := publish.StdinPipe()
	must.OK(t, err)
	must.OK(t, publish.Start())
	cut := len(lines) / 2
	_, err = io.WriteString(input, lines[:cut])
	must.OK(t, err)
	leader.Kill()
	_, _ = io.WriteString(input, lines[cut:]) // if the command has ended, its exit code says why
	_ = input.Close()
	if code := publish.wait(); code != 0 {
		t.Fatalf("exit code %d: %s", code, &publish.errOut)
	}
	for i := range roundSize {
		book.Answered(message(0, i), true)
	}
	for book.Missing("q") > 0 {
		line, err := output.ReadString('\n')
		if err != nil {
			t.Fatalf("exit code %d with %d messages missing: %s", consume.wait(), book.Missing("q"), &consume.errOut)
		}
		receive(book, line)
	}
}
