package commands

import (
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// load publishes numbered, persistent messages to a queue, and records them under the queue in which they must end.
func load(t *testing.T, n *node.Node, book *ledger.Ledger, queue, finalQueue string, count int) {
	t.Helper()
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	confirms := make([]*amqp.DeferredConfirmation, count)
	for i := range confirms {
		book.Sent(ledger.Message{Queue: finalQueue, Number: i})
		var err error
		confirms[i], err = ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(i))})
		must.OK(t, err)
	}
	for i, confirm := range confirms {
		book.Answered(ledger.Message{Queue: finalQueue, Number: i}, confirm.Wait())
	}
}

// takeAll empties a queue into the ledger, and returns the number of its messages.
func takeAll(t *testing.T, n *node.Node, book *ledger.Ledger, queue string) (count int) {
	t.Helper()
	for ch := n.Channel(); ; count++ {
		d, found, err := ch.Get(queue, true)
		must.OK(t, err)
		if !found {
			return count
		}
		book.Delivered(ledger.Parse(queue, string(d.Body)), d.Redelivered)
	}
}

// disturb starts a command, calls fault at a random moment, and reports whether the command has exited with 0.
func disturb(t *testing.T, random *rand.Rand, within time.Duration, fault func(*os.Process), arguments ...string) bool {
	t.Helper()
	command := amqpd.Command(arguments...)
	var out strings.Builder
	command.Stdout = &out
	command.Stderr = &out
	must.OK(t, command.Start())
	time.Sleep(time.Duration(random.Int64N(int64(within))))
	fault(command.Process)
	err := command.Wait()
	t.Logf("%v: %s", err, &out)
	return err == nil
}

func kill(p *os.Process) { _ = p.Kill() } // the command may have ended

// untilItSucceeds repeats a command, as its errors advise.
func untilItSucceeds(t *testing.T, arguments ...string) {
	t.Helper()
	must.Await(t, func() (bool, any) {
		out, code := amqpd.Run(t, arguments...)
		return code == 0, out
	})
}

func TestQueueMove_SurvivesKills(t *testing.T) {
	t.Parallel()
	random := testseed.New()
	n := amqpd.Start(t)
	n.DeclareQueues([]string{"from", "to"})
	book := ledger.New(t.Errorf, 0)
	load(t, n, book, "from", "to", 3000)
	move := []string{"queue", "move", "from", "to", "--rate", "2000", "--data-dir", n.Data()}
	faults := []func(*os.Process){
		kill,
		func(p *os.Process) { _ = p.Signal(syscall.SIGTERM) },
		func(*os.Process) {
			n.Kill()
			n.Restart()
		},
	}
	finished := false
	for round := 0; round < 9 && !finished; round++ {
		finished = disturb(t, random, 200*time.Millisecond, faults[round%len(faults)], move...)
	}
	if !finished {
		untilItSucceeds(t, move...)
	}
	takeAll(t, n, book, "to")
	if !finished { // otherwise a crash after the success may have brought duplicates back
		must.Equal(t, takeAll(t, n, book, "from"), 0)
	}
	book.ReportLost()
}

func TestNodeRemove_SurvivesKills(t *testing.T) {
	t.Parallel()
	random := testseed.New()
	c := amqpd.StartCluster(t, 4)
	stays, leaves := c.Nodes[0], c.Nodes[3]
	leaves.DeclareQueues([]string{"solo"})
	leaves.DeclareQueuesOfType("quorum", []string{"quorum"})
	book := ledger.New(t.Errorf, 0)
	queues := []string{"solo", "quorum"}
	for _, queue := range queues {
		load(t, leaves, book, queue, queue, 1000)
	}
	remove := []string{"node", "remove", "amqpd@n4", "--yes", "--data-dir", stays.Data()}
	// Only the list of nodes counts. The cluster itself keeps the name of the node that bootstrapped it, which may be this one.
	isMember := func() bool {
		return strings.Contains(string(stays.Ask("GET", "/api/cluster?columns=nodes", "")), `"name":"amqpd@n4"`)
	}
	if !isMember() {
		t.Fatal("the node is not listed before its removal")
	}

	// The node crashes halfway. Its queue without replicas must outlast any number of repetitions.
	finished := disturb(t, random, 60*time.Millisecond, func(*os.Process) { leaves.Kill() }, remove...)
	if !finished {
		out, code := amqpd.Run(t, remove...)
		t.Log(out)
		finished = code == 0
	}
	if !finished {
		leaves.Restart()
	}
	for round := 0; round < 5 && !finished; round++ {
		finished = disturb(t, random, 150*time.Millisecond, kill, remove...)
	}
	if !finished {
		untilItSucceeds(t, remove...)
	}
	if isMember() {
		t.Error("the command has succeeded, but the node is still a member")
	}
	for _, queue := range queues {
		takeAll(t, stays, book, queue)
	}
	book.ReportLost()
}
