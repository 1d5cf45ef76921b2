package federation

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/faults"
	"amqpd/test/internal/must"
	"amqpd/test/internal/proxy"
	"amqpd/test/node"
)

func measuring(t *testing.T) {
	if os.Getenv("FEDERATION_RATES") == "" {
		t.Skip("make federation-rates runs it")
	}
}

// cpu returns the CPU time that a site has used. A RabbitMQ must run on this machine.
func (s site) cpu() time.Duration {
	if !s.isRabbit {
		return s.CPU()
	}
	pid, err := strconv.Atoi(get[[]struct {
		Pid string `json:"os_pid"`
	}](s, "/api/nodes?columns=os_pid")[0].Pid)
	must.OK(s.t, err)
	return node.ProcessorTime(s.t, pid)
}

// TestRates_Backlog measures an exchange link that moves a backlog of persistent messages into a classic queue.
func TestRates_Backlog(t *testing.T) {
	measuring(t)
	pairs := []string{"amqpd from amqpd"}
	if os.Getenv("FEDERATION_RABBITMQ") != "" {
		pairs = append(pairs, "RabbitMQ from amqpd", "amqpd from RabbitMQ")
	}
	if os.Getenv("SECOND_RABBITMQ") != "" {
		pairs = append(pairs, "RabbitMQ from another")
	}
	another := func(t *testing.T, name string) site { return rabbitAt(t, name, os.Getenv("SECOND_RABBITMQ")) }
	for _, pair := range pairs {
		t.Run(pair, func(t *testing.T) {
			startAs := map[string]func(*testing.T, string) site{"amqpd": start, "RabbitMQ": rabbit, "another": another}
			near, remote, _ := strings.Cut(pair, " from ")
			messages := 300_000
			if near != remote {
				messages = 60_000
			}
			moveBacklogs(t, startAs[remote](t, "up"), startAs[near](t, "down"), messages)
		})
	}
}

func moveBacklogs(t *testing.T, up, down site, messages int) {
	wire := proxy.New(t, up.Addr)
	local, far := down.subscribe("q", "k", nil), up.Channel()
	down.upstream("u", wire.URI(), "")
	down.federate("^x$")
	for _, size := range []int{16, 1024} {
		down.running(1)
		wire.Redirect("")
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, size)}
		for range messages {
			must.OK(t, far.Publish("x", "k", false, false, m))
		}
		must.Await(t, func() (bool, any) { q := inspect(t, far, backlog); return q.Messages == messages, q })
		near, remote := down.cpu(), up.cpu()
		wire.Redirect(up.Addr)
		must.Await(t, func() (bool, any) { return inspect(t, far, backlog).Messages < messages, "nothing moves" })
		began := time.Now()
		for inspect(t, local, "q").Messages < messages {
			time.Sleep(50 * time.Millisecond) // asking more often would count
		}
		took, each := time.Since(began), time.Duration(messages)
		t.Logf("%d bytes: %.0f messages/s; %v a message on the link's node, %v upstream",
			size, float64(messages)/took.Seconds(), (down.cpu()-near)/each, (up.cpu()-remote)/each)
		_, err := local.QueuePurge("q", false)
		must.OK(t, err)
	}
}

// TestRates_Idle measures idle links, half of exchanges and half of queues with a consumer, on one node and on three.
func TestRates_Idle(t *testing.T) {
	measuring(t)
	const span = 20 * time.Second
	links := int(node.Setting(t, "FEDERATION_LINKS", 1000))
	for name, startSites := range map[string]func(*testing.T) []site{
		"one node":    func(t *testing.T) []site { return []site{start(t, "down")} },
		"three nodes": func(t *testing.T) []site { return newCluster(t, faults.OnLoopback[site](t, 3)).Nodes },
	} {
		t.Run(name, func(t *testing.T) {
			up, sites := start(t, "up"), startSites(t)
			down, local := sites[0], sites[0].Channel()
			var queues []string
			for i := range links / 2 {
				queues = append(queues, fmt.Sprint("idle", i))
			}
			down.DeclareQueues(queues)
			for _, name := range queues {
				must.OK(t, local.ExchangeDeclare(name, "fanout", false, false, false, false, nil))
				must.OK(t, local.QueueBind(name, "", name, false, nil))
				_, err := local.Consume(name, "", false, false, false, false, nil)
				must.OK(t, err)
			}
			total := func() (cpu time.Duration, rss int64) {
				for _, s := range sites {
					cpu, rss = cpu+s.CPU(), rss+s.RSS()
				}
				return cpu, rss
			}
			idle := func(what string) {
				before, _ := total()
				time.Sleep(span)
				after, rss := total()
				t.Logf("%s: %.1f %% of a core, %d MB resident", what, 100*float64(after-before)/float64(span), rss/node.MB)
			}
			idle("without links")
			began := time.Now()
			down.upstream("u", up.uri(), "")
			down.federate("^idle")
			must.Await(t, func() (bool, any) {
				time.Sleep(time.Second)
				n := strings.Count(string(down.Ask("GET", "/api/links?columns=state", "")), "running")
				return n == links, n
			})
			t.Logf("all links ran after %v", time.Since(began).Round(time.Second))
			idle(fmt.Sprint(links, " idle links"))
			down.Ask("DELETE", "/api/policies/%2F/fed", "")
			must.Await(t, func() (bool, any) {
				time.Sleep(time.Second)
				left := strings.Count(string(up.Ask("GET", "/api/queues?columns=name", "")), "federation: ")
				return left == 0, fmt.Sprint(left, " queues are not cleaned up")
			})
		})
	}
}
