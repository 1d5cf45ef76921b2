package shovel

import (
	"encoding/json"
	"flag"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var binary *node.Binary

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // the tests mostly wait; the command line is parsed later, and wins
	os.Exit(node.Main(m, &binary))
}

type object = map[string]any

// site is a node with the operations that tests of shovels need.
type site struct {
	*node.Node
	t *testing.T
}

func startSite(t *testing.T, flags ...string) site { return site{binary.Start(t, flags...), t} }

// valueOf returns the body that sets a shovel between the queues NAME.in and NAME.out of the node. A nil removes a key.
func valueOf(name string, keys object) string {
	value := object{"src-uri": "amqp://", "dest-uri": "amqp://", "src-queue": name + ".in", "dest-queue": name + ".out", "reconnect-delay": 0.05}
	maps.Copy(value, keys)
	maps.DeleteFunc(value, func(_ string, v any) bool { return v == nil })
	text, _ := json.Marshal(object{"value": value})
	return string(text)
}

func (s site) shovel(name string, keys object) {
	s.t.Helper()
	s.Ask("PUT", "/api/parameters/shovel/%2F/"+name, valueOf(name, keys))
}

type shovelStatus struct {
	Name, Node, State, Reason, Type string
	Blocked                         string `json:"blocked_status"`
	DestURI                         string `json:"dest_uri"`
	Pending, Forwarded              int
	Refused, Unroutable             int

	// Only an HTTP shovel has these.
	LastAnswer   string `json:"last_answer"`
	DeadLettered int    `json:"dead_lettered"`
	Failing      struct {
		Attempts int
		Answer   string
	}
}

// status returns a shovel's status, whose Name is empty if there is no such shovel.
func (s site) status(name string) shovelStatus {
	var list []shovelStatus
	_, text := s.Request("GET", "/api/shovels", "")
	_ = json.Unmarshal(text, &list) // a node without a majority answers with an error
	for _, one := range list {
		if one.Name == name {
			return one
		}
	}
	return shovelStatus{}
}

func (s site) awaitStatus(name, what string, holds func(shovelStatus) bool) (last shovelStatus) {
	s.t.Helper()
	must.Await(s.t, func() (bool, any) { last = s.status(name); return holds(last), []any{name, what, last} })
	return last
}

func (s site) awaitRunning(name string) shovelStatus {
	s.t.Helper()
	return s.awaitStatus(name, "runs", func(st shovelStatus) bool { return st.State == "running" })
}

func (s site) awaitReason(name, reason string) {
	s.t.Helper()
	s.awaitStatus(name, "reports "+reason, func(st shovelStatus) bool { return st.State == "terminated" && strings.Contains(st.Reason, reason) })
}

func (s site) awaitGone(name string) {
	s.t.Helper()
	s.awaitStatus(name, "is gone", func(st shovelStatus) bool { return st.Name == "" })
}

func (s site) queue(name string, arguments amqp.Table) {
	s.t.Helper()
	if arguments == nil {
		arguments = amqp.Table{} // RabbitMQ takes no null
	}
	text, _ := json.Marshal(object{"durable": true, "arguments": arguments})
	s.Ask("PUT", "/api/queues/%2F/"+name, string(text))
}

// send publishes the persistent messages numbered from to to-1, and waits for their confirms.
func (s site) send(exchange, key string, from, to int) {
	s.t.Helper()
	messages := make([]amqp.Publishing, to-from)
	for i := range messages {
		messages[i] = amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(from + i))}
	}
	s.publish(exchange, key, messages...)
}

func (s site) publish(exchange, key string, messages ...amqp.Publishing) {
	s.t.Helper()
	ch := s.Channel()
	defer ch.Close()
	must.OK(s.t, ch.Confirm(false))
	confirms := make([]*amqp.DeferredConfirmation, len(messages))
	for i, m := range messages {
		var err error
		confirms[i], err = ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
		must.OK(s.t, err)
	}
	for _, c := range confirms {
		if !c.Wait() {
			s.t.Fatal("a message was refused")
		}
	}
}

// take consumes exactly n messages.
func (s site) take(queue string, n int) (taken []amqp.Delivery) {
	s.t.Helper()
	ch := s.Channel()
	defer ch.Close()
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	must.OK(s.t, err)
	for len(taken) < n {
		select {
		case d := <-deliveries:
			// A quorum queue of RabbitMQ forgets the last of many single acknowledgements when their channel closes.
			if taken = append(taken, d); len(taken) == n || len(taken)%500 == 0 {
				must.OK(s.t, d.Ack(true))
			}
		case <-time.After(must.Timeout):
			s.t.Fatalf("%s has %d messages, want %d", queue, len(taken), n)
		}
	}
	return taken
}

// expect consumes the messages numbered from to to-1, in that order, and then finds the queue empty.
func (s site) expect(queue string, from, to int) {
	s.t.Helper()
	for i, d := range s.take(queue, to-from) {
		if string(d.Body) != strconv.Itoa(from+i) {
			s.t.Fatalf("%s has message %s in place of %d", queue, d.Body, from+i)
		}
	}
	if n := s.ready(queue); n > 0 {
		s.t.Fatalf("%s has %d more messages", queue, n)
	}
}

func (s site) ready(queue string) int {
	s.t.Helper()
	c, err := s.Dial()
	must.OK(s.t, err)
	defer c.Close()
	ch, err := c.Channel()
	must.OK(s.t, err)
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	must.OK(s.t, err)
	return q.Messages
}

func (s site) awaitReady(queue string, n int) {
	s.t.Helper()
	must.Await(s.t, func() (bool, any) { have := s.ready(queue); return have == n, have })
}

// awaitConnections waits until the node has n connections of shovels.
func (s site) awaitConnections(n int) {
	s.t.Helper()
	must.Await(s.t, func() (bool, any) {
		text := string(s.Ask("GET", "/api/connections?columns=user_provided_name", ""))
		return strings.Count(text, "Shovel ") == n, text
	})
}

func (s site) ctl(arguments ...string) (out string, code int) {
	return binary.Run(s.t, append([]string{"rabbitmqctl", "--data-dir", s.Data()}, arguments...)...)
}

func (s site) alarm(on bool) {
	s.t.Helper()
	s.Ask("PUT", "/api/settings/disk-free-limit", map[bool]string{true: `{"value":"1000000GB"}`, false: `{"value":"0"}`}[on])
	must.Await(s.t, func() (bool, any) { // until the alarm changes
		text := string(s.Ask("GET", "/api/nodes?columns=disk_free_alarm", ""))
		return strings.Contains(text, strconv.FormatBool(on)), text
	})
}
