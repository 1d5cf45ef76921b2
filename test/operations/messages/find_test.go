package messages

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// fateLedger has what a consumer has done with each confirmed message.
type fateLedger struct {
	fates    map[string]string // by message ID; "" while no consumer has settled the message
	mayBeGap map[string]bool   // the messages that were settled just before a crash
}

func fateOf(id string) string {
	if strings.HasSuffix(id, "7") {
		return "rejected"
	}
	return "acked"
}

// work publishes roundSize messages and settles somewhat fewer, so that some are still in the queue when its leader fails.
func (l *fateLedger) work(t *testing.T, n *node.Node, round int, isBeforeCrash bool) {
	conn, err := n.Dial()
	must.OK(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must.OK(t, err)
	must.OK(t, ch.Confirm(false))
	confirms := make([]*amqp.DeferredConfirmation, roundSize)
	for i := range confirms {
		id := fmt.Sprint(round, "/", i)
		l.fates[id] = ""
		confirms[i], err = ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: id, Body: []byte(id)})
		must.OK(t, err)
	}
	for _, c := range confirms {
		must.Equal(t, c.Wait(), true)
	}
	must.OK(t, ch.Qos(100, 0, false))
	deliveries, err := ch.Consume("q", "", false, false, false, false, nil)
	must.OK(t, err)
	for range roundSize - 500 {
		d := <-deliveries
		l.fates[d.MessageId], l.mayBeGap[d.MessageId] = fateOf(d.MessageId), isBeforeCrash
		if fateOf(d.MessageId) == "acked" {
			must.OK(t, d.Ack(false))
		} else {
			must.OK(t, d.Reject(false))
		}
	}
}

type searchResult struct {
	Messages []struct{ Payload, Place, Fate, Removal, User string }
	Gaps     []json.RawMessage
}

func search(t *testing.T, n *node.Node, filters ...string) (result searchResult) {
	out := succeed(t, slices.Concat([]string{"find", "--all", "--json", "--data-dir", n.Data()}, filters)...)
	must.OK(t, json.Unmarshal([]byte(out), &result))
	return result
}

// leaderOf waits until all replicas of the queue are online, and returns the index of its leader.
func leaderOf(t *testing.T, c *node.Cluster) int {
	const path = "/api/queues/%2F/q?columns=leader,online"
	for _, n := range c.Nodes {
		n.Shows(path, `"online":\[("[^"]+",?){3}\]`, `"leader":"[^"]`)
	}
	var queue struct{ Leader string }
	must.OK(t, json.Unmarshal(c.Nodes[0].Ask(http.MethodGet, path, ""), &queue))
	return slices.Index([]string{"amqpd@n1", "amqpd@n2", "amqpd@n3"}, queue.Leader)
}

func TestFind_GivesTheLedgersFateThroughFailovers(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 3)
	first := c.Nodes[0]
	first.Ask(http.MethodPut, "/api/policies/%2F/keep", `{"pattern":"^q$","definition":{"bin-keeps":"all"}}`)
	first.DeclareQueuesOfType("quorum", []string{"q"})
	book := fateLedger{fates: map[string]string{}, mayBeGap: map[string]bool{}}
	for round, isCrash := range []bool{false, true, false, true} {
		leader := leaderOf(t, c)
		book.work(t, c.Nodes[(leader+round)%3], round, isCrash)
		if isCrash {
			c.Nodes[leader].Kill()
		} else {
			c.Nodes[leader].Stop()
		}
		c.Nodes[(leader+1)%3].Shows("/api/queues/%2F/q?columns=state", "running|minority")
		c.Nodes[leader].Restart()
	}
	leaderOf(t, c)

	result := search(t, first, "--queue", "q")
	isFound, acked, history := map[string]bool{}, map[string]int{}, ""
	for _, m := range result.Messages {
		isFound[m.Payload] = true
		// A new leader learns the last acknowledgements before a crash from the consumer's node, without the consumer's name.
		hasRightUser := m.User == "guest" || (m.User == "" && book.mayBeGap[m.Payload])
		switch {
		case m.Place == "queue" && (book.fates[m.Payload] == "" || book.mayBeGap[m.Payload]):
		case m.Place != "bin" || m.Fate != book.fates[m.Payload] || !hasRightUser:
			t.Fatalf("the match is %+v, but the ledger has %q", m, book.fates[m.Payload])
		case m.Fate == "acked":
			acked[m.Payload]++
			history = m.Removal
		}
	}
	for id, fate := range book.fates {
		if !isFound[id] && (!book.mayBeGap[id] || len(result.Gaps) == 0) {
			t.Fatalf("the message %s (%s) is not found, and no gap explains that: %s", id, fate, result.Gaps)
		}
	}
	t.Logf("%d of %d messages are found, with %d matches and %d gaps", len(isFound), len(book.fates), len(result.Messages), len(result.Gaps))

	first.DeclareQueuesOfType("quorum", []string{"again"})
	replay := []string{"undo", history, "--fate", "acked", "--to", "again", "--yes", "--data-dir", first.Data()}
	ch := first.Channel()
	interrupted := newCommand(t, replay...)
	must.OK(t, interrupted.Start())
	must.Eventually(t, "the replay begins", func() bool {
		q, err := ch.QueueDeclarePassive("again", true, false, false, false, nil)
		return err == nil && q.Messages > 0
	})
	interrupted.signal(syscall.SIGINT)
	if interrupted.wait() != 0 {
		t.Logf("the replay was interrupted: %s", &interrupted.errOut)
		succeed(t, replay...)
	}
	replayed := map[string]int{}
	for _, m := range search(t, first, "--queue", "again").Messages {
		replayed[m.Payload]++
	}
	must.Equal(t, len(replayed), len(acked))
	for id, count := range acked {
		if replayed[id] != count {
			t.Fatalf("the message %s has %d acknowledged matches, and has returned %d times", id, count, replayed[id])
		}
	}
}
