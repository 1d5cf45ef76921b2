package crash

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api"
	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// A node is killed right after it has answered a purge or a deletion, and again while that removal is undone. Every message must
// come back, and a kill may repeat only one step of the undo.
func TestCrash_Bin(t *testing.T) {
	const messages, rounds, step = 30_000, 4, 4096
	random := rand.New(rand.NewPCG(testseed.Value(), 0))
	n := amqpd.Start(t, "--segment-size", segmentSize)
	ch := n.Channel()
	queue(t, ch, "q", true, false, nil)
	must.OK(t, ch.Tx())
	for i := range messages {
		must.OK(t, ch.Publish("", "q", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(i))}))
	}
	must.OK(t, ch.TxCommit())
	for round := range rounds {
		n.Ask("DELETE", []string{"/api/queues/%2F/q/contents", "/api/queues/%2F/q"}[round%2], "")
		n.Kill()
		n.Restart()
		list := removalsOf(t, n)
		if len(list) != 1 || list[0].Queue != "q" || list[0].Messages < messages || list[0].Incomplete {
			t.Fatalf("round %d: the bin has %+v", round, list)
		}
		undo := fmt.Sprintf("/api/bin/%s/undo", list[0].ID)
		request, err := http.NewRequest("POST", "http://guest:guest@"+n.HTTP+undo, nil)
		must.OK(t, err)
		go func() {
			if answer, err := http.DefaultClient.Do(request); err == nil {
				answer.Body.Close()
			}
		}()
		time.Sleep(time.Duration(random.IntN(60)) * time.Millisecond)
		n.Kill()
		n.Restart()
		if len(removalsOf(t, n)) > 0 {
			n.Ask("POST", undo, "")
		}
	}
	numbers := numbersIn(t, n.Channel(), "q")
	next := 0
	for _, number := range numbers {
		if number > next {
			t.Fatalf("message %d comes before %d", number, next)
		}
		next = max(next, number+1)
	}
	if next != messages || len(numbers) > messages+rounds*step || len(removalsOf(t, n)) > 0 {
		t.Errorf("%d messages have come back, up to number %d, and the bin has %+v", len(numbers), next, removalsOf(t, n))
	}
}

func removalsOf(t *testing.T, n *node.Node) (list []api.Removal) {
	t.Helper()
	must.OK(t, json.Unmarshal(n.Ask("GET", "/api/bin", ""), &list))
	return list
}
