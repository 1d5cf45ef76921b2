package tails

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// disturbances lists the operations. Each prepare returns the part that runs beside the steady flow.
var disturbances = []struct {
	name    string
	nodes   int
	prepare func(*trial) func()
}{
	{"nothing", 1, func(*trial) func() { return func() {} }},
	{"purge", 1, purge},
	{"delete", 1, remove},
	{"limit", 1, limit},
	{"expiry", 1, expiry},
	{"move-200", 1, moveMany},
	{"requeue", 1, requeue},
	{"commit", 1, commit},
	{"tls", 1, storm(3000)},
	{"lists", 1, requests(http.MethodGet, "/api/queues/other", "")},
	{"previews", 1, requests(http.MethodPost, "/api/preview/policies/other/p", `{"pattern":"","definition":{"max-length":10}}`)},
	{"purge-3", 3, purge},
	{"limit-3", 3, limit},
	{"move-200-3", 3, moveMany},
	{"commit-3", 3, commit},
	{"tls-3", 3, storm(10_000)},
}

// backlogSize is the number of messages in the disturbed queue. Each has 100 bytes.
const backlogSize = 500_000

// declareBig declares the disturbed queue, which the steady flow feeds too, and its dead-letter queue.
func (x *trial) declareBig() {
	x.declare("dead", amqp.Table{})
	x.declare("big", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	must.OK(x, x.ch.QueueBind("big", "", "amq.fanout", false, nil))
}

func (x *trial) publish(n int, m amqp.Publishing) {
	for range n {
		must.OK(x, x.ch.Publish("", "big", false, false, m))
	}
}

// backlog fills the disturbed queue, and returns its length. All messages but the first have the given expiration.
func (x *trial) backlog(expiration string) int {
	n, m := x.scaled(backlogSize), persistent(100)
	x.declareBig()
	x.publish(1, m)
	m.Expiration = expiration
	x.publish(n-1, m)
	x.await("big", n)
	return n
}

func purge(x *trial) func() {
	x.backlog("")
	return func() {
		_, err := x.ch.QueuePurge("big", false)
		must.OK(x, err)
	}
}

func remove(x *trial) func() {
	x.backlog("")
	return func() {
		_, err := x.ch.QueueDelete("big", false, false, false)
		must.OK(x, err)
	}
}

func limit(x *trial) func() {
	n := x.backlog("")
	return func() {
		x.nodes[0].Ask(http.MethodPut, "/api/policies/%2F/limit", `{"pattern":"^big$","definition":{"max-length":10}}`)
		x.await("dead", n-10)
	}
}

// expiry takes the message that has kept the expired ones from the head, and then asks for another.
func expiry(x *trial) func() {
	n := x.backlog("1")
	return func() {
		for range 2 {
			_, _, err := x.ch.Get("big", true)
			must.OK(x, err)
		}
		x.await("dead", n-1)
	}
}

// requeue closes a consumer that holds the whole backlog.
func requeue(x *trial) func() {
	n, ch := x.backlog(""), x.nodes[0].Channel()
	deliveries, err := ch.Consume("big", "holder", false, false, false, false, nil)
	must.OK(x, err)
	for range n {
		<-deliveries
	}
	must.OK(x, ch.Cancel("holder", false))
	return func() {
		must.OK(x, ch.Close())
		x.await("big", n)
	}
}

// commit commits 100 MB.
func commit(x *trial) func() {
	x.declare("big", amqp.Table{})
	must.OK(x, x.ch.Tx())
	x.publish(x.scaled(100_000), persistent(1000))
	x.await("big", 0)
	return func() { must.OK(x, x.ch.TxCommit()) }
}

// storm connects clients with TLS at once. One that is not logged in within 10 s tries again.
func storm(clients int) func(*trial) func() {
	const attempts = 20
	return func(x *trial) func() {
		return func() {
			var all sync.WaitGroup
			var retries atomic.Int64
			for range x.scaled(clients) {
				all.Go(func() {
					err := x.connectWithTLS()
					for n := 1; err != nil && n < attempts; n++ {
						retries.Add(1)
						time.Sleep(time.Second)
						err = x.connectWithTLS()
					}
					if err != nil {
						x.Errorf("a client does not get in: %v", err)
					}
				})
			}
			all.Wait()
			x.Logf("%d clients, %d retries", x.scaled(clients), retries.Load())
		}
	}
}

func (x *trial) connectWithTLS() error {
	deadline := time.Now().Add(10 * time.Second)
	socket, err := (&net.Dialer{Deadline: deadline}).Dial("tcp", x.tlsAddress)
	if err != nil {
		return err
	}
	hangUp := func() { _ = socket.Close() }
	defer time.AfterFunc(time.Until(deadline), hangUp).Stop()
	secure := tls.Client(socket, &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
	login := &amqp.PlainAuth{Username: "guest", Password: "guest"}
	_, err = amqp.Open(secure, amqp.Config{Vhost: "/", SASL: []amqp.Authentication{login}, Heartbeat: time.Minute})
	if err != nil {
		hangUp()
		return err
	}
	x.Cleanup(hangUp)
	return nil
}

// requests lets 16 clients repeat a costly request for ten seconds, in another virtual host that has 5,000 queues.
func requests(method, path, body string) func(*trial) func() {
	return func(x *trial) func() {
		n := x.nodes[0]
		queues := make([]string, x.scaled(5000))
		for i := range queues {
			queues[i] = fmt.Sprintf(`{"name":"q%d"}`, i)
		}
		n.Ask(http.MethodPut, "/api/vhosts/other", "{}")
		n.Ask(http.MethodPost, "/api/definitions/other", `{"queues":[`+strings.Join(queues, ",")+`]}`)
		return func() {
			end := time.Now().Add(time.Duration(x.scaled(10_000)) * time.Millisecond)
			var clients sync.WaitGroup
			var answered atomic.Int64
			for range 16 {
				clients.Go(func() {
					for time.Now().Before(end) && !x.Failed() {
						x.discardAnswer(method, "http://guest:guest@"+n.HTTP+path, body)
						answered.Add(1)
					}
				})
			}
			clients.Wait()
			x.Logf("%d requests were answered", answered.Load())
		}
	}
}

// discardAnswer sends a request. It neither keeps nor unpacks the response, so that the clients leave the CPUs to the node.
func (x *trial) discardAnswer(method, url, body string) {
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		x.Error(err)
		return
	}
	r.Header.Set("Accept-Encoding", "gzip")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		x.Error(err)
		return
	}
	defer answer.Body.Close()
	if _, err := io.Copy(io.Discard, answer.Body); err != nil || answer.StatusCode != http.StatusOK {
		x.Errorf("%s: %v", answer.Status, err)
	}
}
