package logins

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// A thousand clients wait for a backend at each of its questions, and everybody else is served meanwhile.
func TestLoad_HangingBackendHoldsUpNobodyElse(t *testing.T) {
	t.Parallel()
	const waiting = 1000
	c := newCompany(t)
	flags := configured(t, c.conf+"auth_http.request_timeout = 600000\nhandshake_timeout = 600000\n", c.advanced)
	n := amqpd.Start(t, append(flags, everyListener...)...)
	a := addressesOf(t, n)
	furnish(t, a)
	before := n.Goroutines()
	var clients sync.WaitGroup
	for i := range waiting {
		who := login{"slow/" + []string{"user", "vhost", "resource"}[i%3], "s3cret"}
		clients.Go(func() {
			if i%10 == 0 {
				r, _ := http.NewRequestWithContext(t.Context(), "DELETE", "http://"+a["http"]+"/api/queues/%2F/ok", nil)
				r.SetBasicAuth(who.user, who.password)
				if r.Close = true; !refusedRequest(r) {
					t.Errorf("%s has deleted a queue", who.user)
				}
				return
			}
			conn, err := amqp.DialConfig("amqp://"+a["amqp"], patiently(who))
			if err != nil {
				return
			}
			defer conn.Close()
			if ch, err := conn.Channel(); err == nil && declare(ch, "ok") == nil {
				t.Errorf("%s has declared a queue", who.user)
			}
		})
		if i%100 == 99 { // in groups, which the directory's limit of open files allows
			for range 100 {
				receive(t, c.service.stuck)
			}
		}
	}
	everyProtocol(t, a, c)
	n.Ask("PUT", "/api/vhosts/new", "")
	n.Ask("GET", "/api/connections", "")
	must.OK(t, declare(n.Channel(), "of guest"))

	close(c.service.release)
	clients.Wait()
	const idle = 2*(64+64) + 30 // two goroutines for each pooled connection to the service and the directory, and the node's own
	must.Eventually(t, "the goroutines of the logins end", func() bool { return n.Goroutines() <= before+idle })
}

func refusedRequest(r *http.Request) bool {
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode >= http.StatusBadRequest
}

// patiently is a client's configuration that waits for a login as long as it takes.
func patiently(who login) amqp.Config {
	return amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: who.user, Password: who.password}}, Dial: amqp.DefaultDial(time.Hour)}
}

// LOGINS_BURST clients of each backend log in at once.
func TestLoad_Burst(t *testing.T) {
	count := int(node.Setting(t, "LOGINS_BURST", 50))
	c := newCompany(t)
	for backend, who := range c.users {
		n := amqpd.Start(t, append(configured(t, c.conf, c.advanced), "--auth-backends", "internal,"+backend)...)
		conns := make([]*amqp.Connection, count)
		var clients sync.WaitGroup
		var failed atomic.Int64
		began := time.Now()
		for i := range conns {
			clients.Go(func() {
				var err error
				if conns[i], err = amqp.DialConfig("amqp://"+n.Addr, patiently(who)); err != nil && failed.Add(1) == 1 {
					t.Errorf("%s: %v", backend, err)
				}
			})
		}
		clients.Wait()
		t.Logf("%s: %d logins in %v, %d failed; %v of CPU time each, peak %d MB", backend, count, time.Since(began).Round(time.Millisecond),
			failed.Load(), n.CPU()/time.Duration(count), n.Peak()/node.MB)
		n.Kill()
	}
	if fetches := c.provider.fetches.Load(); fetches != 1 {
		t.Errorf("the keys were fetched %d times", fetches)
	}
}
