package crash

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// If a node is killed during a transfer, each message is in the source, the destination or both. The
// next transfer moves the rest, in order.
func TestCrash_Transfer(t *testing.T) {
	const messages, kills, most = 20_000, 3, 4 * 512
	n := amqpd.Start(t, "--segment-size", segmentSize)
	ch := n.Channel()
	queue(t, ch, "from", true, false, nil)
	queue(t, ch, "to", true, false, nil)
	must.OK(t, ch.Confirm(false))
	var last *amqp.DeferredConfirmation
	for i := range messages {
		var err error
		last, err = ch.PublishWithDeferredConfirm("", "from", false, false, amqp.Publishing{
			DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "%d %s", i, strings.Repeat("x", i%300)),
		})
		must.OK(t, err)
	}
	last.Wait()
	for kill := range kills {
		id := beginTransfer(t, n)
		for v := transferred(t, n, id); v.Moved < 1000+2000*kill && v.State != "done"; v = transferred(t, n, id) {
			if v.State != "running" {
				t.Fatalf("before the crash: %+v", v)
			}
			time.Sleep(time.Millisecond)
		}
		n.Kill()
		n.Restart()
	}
	id := beginTransfer(t, n)
	must.Await(t, func() (bool, any) { v := transferred(t, n, id); return v.State == "done", v })
	if left := numbersIn(t, n.Channel(), "from"); len(left) > 0 {
		t.Errorf("messages %v are left", left)
	}
	seen, doubled, highest := make([]bool, messages), 0, -1
	for _, number := range numbersIn(t, n.Channel(), "to") {
		switch {
		case seen[number]:
			doubled++
		case number < highest:
			t.Fatalf("message %d comes after %d", number, highest)
		}
		seen[number], highest = true, max(highest, number)
	}
	for number, present := range seen {
		if !present {
			t.Errorf("message %d is lost", number)
		}
	}
	if t.Logf("%d messages are doubled after %d crashes", doubled, kills); doubled > kills*most {
		t.Errorf("%d messages are doubled; a crash may duplicate only those in flight, at most %d", doubled, most)
	}
}

// numbersIn drains a queue and returns the number at the start of each body.
func numbersIn(t *testing.T, ch *amqp.Channel, name string) (numbers []int) {
	t.Helper()
	q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
	must.OK(t, err)
	deliveries, err := ch.Consume(name, "", true, false, false, false, nil)
	must.OK(t, err)
	for range q.Messages {
		d, ok := receive(deliveries)
		if !ok {
			t.Fatalf("%s delivered %d of %d messages", name, len(numbers), q.Messages)
		}
		word, _, _ := strings.Cut(string(d.Body), " ")
		number, err := strconv.Atoi(word)
		must.OK(t, err)
		numbers = append(numbers, number)
	}
	return numbers
}

// transfer is the management API's view of a transfer.
type transfer struct {
	ID, State string
	Moved     int
}

// beginTransfer starts moving all messages, slowly enough to leave time for a crash.
func beginTransfer(t *testing.T, n *node.Node) string {
	t.Helper()
	return callTransfers(t, n, "POST", "/api/queues/%2F/from/transfers", `{"action":"move","destination":{"queue":"to"},"rate":10000}`).ID
}

func transferred(t *testing.T, n *node.Node, id string) transfer {
	t.Helper()
	return callTransfers(t, n, "GET", "/api/transfers/"+id, "")
}

func callTransfers(t *testing.T, n *node.Node, method, path, body string) (answer transfer) {
	t.Helper()
	must.OK(t, json.Unmarshal(n.Ask(method, path, body), &answer))
	return answer
}
