package turns

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
	"amqpd/test/internal/native"
)

// A busy machine can only delay deliveries. So these tests check that a queue is never early, and they use a rate of one message an hour
// to see that a queue holds its messages back.
const hourly = `"max-delivery-rate":"1/h"`

// notEarly fails if n deliveries have taken less time since began than a rate of 20/s needs.
func notEarly(t *testing.T, began time.Time, n int) {
	t.Helper()
	const interval, margin = 50 * time.Millisecond, 12 * time.Millisecond // a burst, and the rounding of the queue's clock
	took := time.Since(began)
	if took < time.Duration(n-1)*interval-margin {
		t.Errorf("%d deliveries took only %v", n, took)
	}
}

func TestRate_HoldsForAllNodesAndProtocols(t *testing.T) {
	t.Parallel()
	const each = 5
	nodes := amqpd.StartCluster(t, 3).Nodes
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			q := declare(t, nodes[0], kind, kind, `"max-delivery-rate":"20/s"`)
			q.publish(strings.Repeat("m ", 5*each))
			began := time.Now()

			native.Receive(t, nodes[1].Addr, frame.Terminus{Kind: frame.KindSource, Address: "/queues/" + q.name}, each)
			notEarly(t, began, each)

			getter := q.through(nodes[2])
			for range each {
				must.Eventually(t, "basic.get finds a message", func() bool { return getter.get() != "" })
			}
			notEarly(t, began, 2*each)

			all := make(chan amqp.Delivery, 3*each)
			for _, n := range nodes {
				_, deliveries := q.through(n).consume(100, nil)
				go func() {
					for d := range deliveries {
						all <- d
					}
				}()
			}
			for range 3 * each {
				next(t, all)
			}
			notEarly(t, began, 5*each)
		})
	}
}

func TestRate_FollowsItsPolicy(t *testing.T) {
	t.Parallel()
	q := declare(t, amqpd.Start(t), "q", "classic", hourly)
	q.publish("1 2 3")
	must.Equal(t, q.get(), "1")
	must.Equal(t, q.get(), "")
	_, deliveries := q.consume(1, nil)
	q.setPolicy(`"max-delivery-rate":"20/s"`) // a higher rate does not wait for the end of the hour
	d := next(t, deliveries)
	q.setPolicy(hourly)
	must.OK(t, d.Ack(false))
	q.setPolicy("")
	must.Equal(t, string(next(t, deliveries).Body), "3")
}

func TestRate_DoesNotSlowAnOperator(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 2).Nodes
	for name, keys := range map[string]string{"rate": hourly, "keys": `"fair-by":"tenant","fair-max-rate":"1/h","fair-max-unacked":1`} {
		t.Run(name, func(t *testing.T) {
			n := nodes[1]
			q := declare(t, nodes[0], name, "classic", keys)
			q.publish("a1 a2 a3 a4")
			look := func(mode string) string {
				return string(n.Ask(http.MethodPost, q.path()+"/get", `{"count":3,"encoding":"auto","ackmode":"`+mode+`"}`))
			}
			says(t, look("ack_requeue_true"), `"a1"`, `"a2"`, `"a3"`, `"message_count":1`)
			must.Equal(t, q.get(), "a1") // the look has used up no delivery
			must.Equal(t, q.get(), "")
			says(t, look("reject_requeue_true"), `"a2"`, `"a3"`, `"a4"`)
			must.Equal(t, strings.TrimSpace(look("ack_requeue_false")), "[]") // that is a consumer's way to take messages
			says(t, run(t, n, "queue", "peek", name), "a2", "a3", "a4")

			browser := frame.Terminus{Kind: frame.KindSource, Address: "/queues/" + name, Distribution: "copy"}
			native.Receive(t, n.Addr, browser, 3)

			says(t, run(t, n, "backup", filepath.Join(t.TempDir(), "backup")), "and 3 messages")

			plain := declare(t, n, name+"-plain", "classic", "")
			run(t, n, "queue", "move", name, plain.name, "--yes")
			plain.delivers("a2 a3 a4")
		})
	}
}

func TestRate_DoesNotSlowARedrive(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	dead := declare(t, n, "dead", "classic", hourly)
	work := declare(t, n, "work", "classic", `"dead-letter-exchange":"","dead-letter-routing-key":"dead"`)
	work.publish("1 2 3 4")
	ch, deliveries := work.consume(0, nil)
	for range 4 {
		must.OK(t, next(t, deliveries).Reject(false))
	}
	must.OK(t, ch.Close())
	n.Shows(dead.path(), `"messages_ready":4\b`)
	must.Equal(t, dead.get(), "1")
	run(t, n, "queue", "redrive", "dead", "--yes")
	work.delivers("2 3 4")
}

// Health is asked on another node than the queue's, so the leader's signs must travel.
func TestHealth_BlamesTheRate(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 2).Nodes
	for name, c := range map[string]struct{ keys, blames string }{
		"rate": {hourly, "max-delivery-rate of 1/h holds the messages back"},
		"keys": {`"fair-by":"tenant","fair-max-unacked":1`, "has reached its fair-max-unacked of 1"},
	} {
		q := declare(t, nodes[0], name, "classic", fmt.Sprint(c.keys, `,"max-length":2`))
		_, deliveries := q.through(nodes[1]).consume(5, nil)
		q.publish("a1 a2 a3")
		next(t, deliveries)
		nodes[1].Shows(q.path(), c.blames, `"consumer_capacity":1\b`)
	}
}
