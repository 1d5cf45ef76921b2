package bench

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// The endings of queue names that tell a floor on which node the consumer is.
const (
	servedAtFirst = ".first"
	servedAtThird = ".third"
)

// A queue whose name ends in withPublishers has listedPublishers connections that have published to it.
const (
	withPublishers   = ".publishers"
	listedPublishers = 200
)

// requests lists workloads whose clients wait for each reply. start returns one client's operation.
var requests = []struct {
	name    string
	clients int
	start   func(a *application) func() error
}{
	{"round trip", 1, (*application).roundTrip},
	{"transient message", 1, func(a *application) func() error { return a.message("classic") }},
	{"confirmed message", 1, func(a *application) func() error { return a.message("quorum") }},
	{"direct reply-to", 1, (*application).directCall},
	{"queue per call", 1, (*application).callWithQueue},
	{"bind and unbind", 1, (*application).rebind},
	{"commit", 1, (*application).commit},
	{"commit, 32 connections", 32, (*application).commit},
	{"commit, 32 consumers", 32, (*application).consumeAndCommit},
	{"read a queue over HTTP", 1, (*application).poll},
	{"the same with 200 publishers", 1, (*application).pollWithPublishers},
}

// The CPU time of all nodes for an operation, beside RabbitMQ and a floor. In a cluster the first node leads the queues,
// and the client is on the second.
func TestRequestCosts(t *testing.T) {
	server := os.Getenv("RABBITMQ_SERVER")
	if server == "" {
		t.Skip("set RABBITMQ_SERVER to the start script of a RabbitMQ")
	}
	for _, count := range []int{1, 3} {
		t.Run(fmt.Sprint(count, " nodes"), func(t *testing.T) {
			brokers := [][]process{start(t, amqpd, count), startRabbitMQ(t, server, count, "rabbitmq_management"), startFloor(t, count)}
			for row, r := range requests {
				t.Run(r.name, func(t *testing.T) {
					var costs [3][]float64
					for round := range node.Setting(t, "BENCH_ROUNDS", 5) {
						for i, nodes := range brokers {
							a := &application{t: t, nodes: nodes, queue: fmt.Sprint("q", row, ".", round)}
							costs[i] = append(costs[i], a.measure(r.clients, r.start))
						}
					}
					own, other, least := median(costs[0]), median(costs[1]), median(costs[2])
					t.Logf("%s: amqpd %.0f µs, RabbitMQ %.0f, ratio %.1f; floor %.0f, ratio %.1f", r.name, own, other, other/own, least, other/least)
				})
			}
		})
	}
}

// application is one run of a workload.
type application struct {
	t      *testing.T
	nodes  []process
	queue  string
	conns  []*amqp.Connection
	home   *amqp.Channel    // on the first node
	shared *amqp.Connection // of consumeAndCommit
}

// mostOperations ends a run in less than its second.
const mostOperations = 10_000

// measure returns the CPU time of an operation, in µs.
func (a *application) measure(clients int, start func(*application) func() error) float64 {
	a.home = a.open(a.dial(0))
	var operations []func() error
	for range clients {
		operations = append(operations, start(a))
	}
	must.OK(a.t, operations[0]())
	var workers sync.WaitGroup
	var done atomic.Int64
	before, began := a.cpu(), time.Now()
	for _, operation := range operations {
		workers.Go(func() {
			var err error
			for err == nil && done.Load() < mostOperations && time.Since(began) < time.Second {
				err = operation()
				done.Add(1)
			}
			if err != nil {
				a.t.Error(err)
			}
		})
	}
	workers.Wait()
	used := a.cpu() - before
	for _, conn := range a.conns[1:] {
		must.OK(a.t, conn.Close())
	}
	_, err := a.home.QueueDelete(a.queue, false, false, false)
	must.OK(a.t, errors.Join(err, a.conns[0].Close()))
	return float64(used.Microseconds()) / float64(done.Load())
}

func (a *application) cpu() (sum time.Duration) {
	for _, n := range a.nodes {
		sum += node.ProcessorTime(a.t, n.pid)
	}
	return sum
}

func (a *application) dial(at int) *amqp.Connection {
	conn, err := amqp.Dial("amqp://" + a.nodes[at%len(a.nodes)].address)
	must.OK(a.t, err)
	a.conns = append(a.conns, conn)
	return conn
}

func (a *application) open(conn *amqp.Connection) *amqp.Channel {
	ch, err := conn.Channel()
	must.OK(a.t, err)
	return ch
}

func (a *application) declare(kind string) {
	_, err := a.home.QueueDeclare(a.queue, true, false, false, false, amqp.Table{"x-queue-type": kind})
	must.OK(a.t, err)
}

func (a *application) consume(ch *amqp.Channel, queue string, autoAck bool) <-chan amqp.Delivery {
	deliveries, err := ch.Consume(queue, "", autoAck, false, false, false, nil)
	must.OK(a.t, err)
	return deliveries
}

var durableMessage = amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 200)}

func (a *application) roundTrip() func() error {
	ch := a.open(a.dial(1))
	return func() error { return ch.ExchangeDeclarePassive("amq.direct", "direct", true, false, false, false, nil) }
}

// message sends one message to a consumer on the third node, and pauses.
func (a *application) message(kind string) func() error {
	a.queue += servedAtThird
	a.declare(kind)
	ch, deliveries := a.open(a.dial(1)), a.consume(a.open(a.dial(2)), a.queue, false)
	message := amqp.Publishing{Body: durableMessage.Body}
	if kind == "quorum" {
		must.OK(a.t, ch.Confirm(false))
		message = durableMessage
	}
	return func() error {
		confirm, err := ch.PublishWithDeferredConfirm("", a.queue, false, false, message)
		if err != nil {
			return err
		}
		err = (<-deliveries).Ack(false)
		if confirm != nil && !confirm.Wait() {
			return errors.New("a message was nacked")
		}
		<-time.After(time.Millisecond)
		return err
	}
}

// answerCalls starts a server on the first node.
func (a *application) answerCalls() {
	a.queue += servedAtFirst
	a.declare("classic")
	calls := a.consume(a.home, a.queue, true)
	go func() {
		for d := range calls {
			_ = a.home.Publish("", d.ReplyTo, false, false, amqp.Publishing{Body: durableMessage.Body})
		}
	}()
}

func (a *application) call(ch *amqp.Channel, replyTo string, replies <-chan amqp.Delivery) error {
	err := ch.Publish("", a.queue, false, false, amqp.Publishing{ReplyTo: replyTo})
	if err == nil {
		<-replies
	}
	return err
}

func (a *application) directCall() func() error {
	const replyTo = "amq.rabbitmq.reply-to"
	a.answerCalls()
	ch := a.open(a.dial(1))
	replies := a.consume(ch, replyTo, true)
	return func() error { return a.call(ch, replyTo, replies) }
}

func (a *application) callWithQueue() func() error {
	a.answerCalls()
	ch := a.open(a.dial(1))
	return func() error {
		q, err := ch.QueueDeclare("", false, true, true, false, nil)
		if err != nil {
			return err
		}
		replies, err := ch.Consume(q.Name, "caller", true, false, false, false, nil)
		return errors.Join(err, a.call(ch, q.Name, replies), ch.Cancel("caller", false))
	}
}

func (a *application) rebind() func() error {
	a.declare("classic")
	ch := a.open(a.dial(1))
	return func() error {
		return errors.Join(ch.QueueBind(a.queue, "a.b", "amq.topic", false, nil), ch.QueueUnbind(a.queue, "a.b", "amq.topic", nil))
	}
}

func (a *application) commit() func() error {
	a.declare("quorum")
	ch := a.open(a.dial(1))
	must.OK(a.t, ch.Tx())
	return func() error { return errors.Join(ch.Publish("", a.queue, false, false, durableMessage), ch.TxCommit()) }
}

// consumeAndCommit acknowledges one message in a transaction. Its clients are channels of one connection.
func (a *application) consumeAndCommit() func() error {
	if a.shared == nil {
		a.shared = a.dial(1)
		a.declare("quorum")
		must.OK(a.t, a.home.Tx())
		for range mostOperations + 1000 { // the rest covers the prefetch
			must.OK(a.t, a.home.Publish("", a.queue, false, false, durableMessage))
		}
		must.OK(a.t, a.home.TxCommit())
	}
	ch := a.open(a.shared)
	must.OK(a.t, errors.Join(ch.Qos(10, 0, false), ch.Tx()))
	deliveries := a.consume(ch, a.queue, false)
	return func() error { return errors.Join((<-deliveries).Ack(false), ch.TxCommit()) }
}

func (a *application) poll() func() error {
	a.declare("classic")
	client := http.Client{Transport: &http.Transport{DisableCompression: true}}
	a.t.Cleanup(client.CloseIdleConnections)
	return func() error {
		response, err := client.Get("http://guest:guest@" + a.nodes[0].http + "/api/queues/%2f/" + a.queue)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		_, err = io.Copy(io.Discard, response.Body)
		return err
	}
}

func (a *application) pollWithPublishers() func() error {
	a.queue += withPublishers
	poll := a.poll()
	for i := range listedPublishers {
		must.OK(a.t, a.open(a.dial(i)).Publish("", a.queue, false, false, amqp.Publishing{}))
	}
	return poll
}
