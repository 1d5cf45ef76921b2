package shovel

import (
	"encoding/json"
	"strconv"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// Every second message has no binding at the destination. All bodies are alike, so only the headers tell the messages apart.
func TestShovel_UnroutableMessagesAreDeadLetteredAtTheSource(t *testing.T) {
	t.Parallel()
	for _, sides := range []string{"", "src"} {
		s := startSite(t)
		s.queue("dead", nil)
		s.queue("s.out", nil)
		s.queue("s.in", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		must.OK(t, s.Channel().QueueBind("s.out", "", "amq.headers", false, amqp.Table{"half": "0"}))
		const count = 2000
		var messages []amqp.Publishing
		for i := range count {
			messages = append(messages, amqp.Publishing{MessageId: strconv.Itoa(i), Headers: amqp.Table{"half": strconv.Itoa(i % 2)}, Body: []byte("same")})
		}
		s.publish("", "s.in", messages...)
		s.shovel("s", over10("s", sides, object{"dest-queue": nil, "dest-exchange": "amq.headers"}))
		for half, queue := range []string{"s.out", "dead"} {
			for i, d := range s.take(queue, count/2) {
				must.Equal(t, d.MessageId, strconv.Itoa(2*i+half))
			}
		}
		s.Shows("/api/queues/%2F/s.in", `"messages":0\b`)
		must.Equal(t, s.ready("dead")+s.ready("s.out"), 0)
	}
}

// undoInto waits until the bin has a removal with n messages, and brings those into a queue.
func (s site) undoInto(queue string, n int) {
	s.t.Helper()
	s.Shows("/api/bin", `"messages":`+strconv.Itoa(n)+`\b`)
	var removals []struct{ ID string }
	must.OK(s.t, json.Unmarshal(s.Ask("GET", "/api/bin", ""), &removals))
	s.Ask("POST", "/api/bin/"+removals[0].ID+"/undo", `{"to":"`+queue+`"}`)
}

func TestShovel_UnroutableMessagesWithoutADeadLetterExchangeGoToTheBin(t *testing.T) {
	t.Parallel()
	for _, sides := range []string{"", "src"} {
		s := startSite(t)
		s.queue("s.in", nil)
		s.send("", "s.in", 0, 50)
		s.shovel("s", over10("s", sides, object{"dest-queue": nil, "dest-exchange": "amq.direct"}))
		s.undoInto("rescued", 50)
		s.expect("rescued", 0, 50)
	}
}

func TestShovel_DeletionLeavesItsBacklogInTheBin(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.shovel("s", object{"src-queue": nil, "src-exchange": "amq.direct", "src-exchange-key": "k", "dest-uri": "amqp://127.0.0.1:1"})
	s.Shows("/api/exchanges/%2F/amq.direct/bindings/source", `"routing_key":"k"`)
	s.send("amq.direct", "k", 0, 50)
	s.Ask("DELETE", "/api/parameters/shovel/%2F/s", "")
	s.undoInto("rescued", 50)
	s.expect("rescued", 0, 50)
}

func TestShovel_ChangeKeepsTheMessagesThatWait(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.queue("s.out", nil)
	set := func(key, destination string) {
		s.shovel("s", object{"src-queue": nil, "src-exchange": "amq.direct", "src-exchange-key": key, "dest-uri": destination})
		s.Shows("/api/exchanges/%2F/amq.direct/bindings/source?columns=routing_key", `^\[\{"routing_key":"`+key+`"\}\]\s*$`)
	}
	const down = "amqp://127.0.0.1:1"
	set("first", down)
	s.send("amq.direct", "first", 0, 25)
	set("second", down)
	s.send("amq.direct", "first", 100, 101) // no longer meant for the shovel
	s.send("amq.direct", "second", 25, 50)
	s.Kill()
	s.Restart()
	set("second", "amqp://")
	s.expect("s.out", 0, 50)
	s.Shows("/api/overview?columns=object_totals", `"queues":2\b`)
}
