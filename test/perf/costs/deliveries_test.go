package costs

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"

	"amqpd/test/internal/must"
)

// The policies under which a queue decides on its deliveries. The rate is low enough to hold the consumer back.
var (
	fair  = object{"fair-by": "tenant"}
	paced = object{"max-delivery-rate": "50000/s"}
)

// setPolicy gives all queues of the site a policy, unless the definition is nil.
func setPolicy(s *site, definition object) {
	if definition != nil {
		s.ask(http.MethodPut, "/api/policies/VHOST/all", object{"pattern": "", "apply-to": "queues", "definition": definition})
	}
}

// drain fills a queue that has a policy, and then empties the queue. An operation is one message.
func drain(policy object) workload {
	return func(s *site) float64 {
		setPolicy(s, policy)
		ch := s.channel(0)
		must.OK(s.t, ch.Qos(200, 0, false))
		return s.once(s.size, func() {
			s.backlog("q")
			deliveries := s.consume(ch, "q", false)
			for range s.size {
				must.OK(s.t, (<-deliveries).Ack(false))
			}
		})
	}
}

// startEndpoint starts a web server that accepts and counts all requests. It runs in the test's process, so its CPU time does not count.
func startEndpoint(s *site) (url string, accepted *atomic.Int64) {
	accepted = new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		accepted.Add(1)
	}))
	context.AfterFunc(s.ended, server.Close)
	return server.URL, accepted
}

func httpShovel(s *site, queue, url string) object {
	return object{"src-uri": "amqp:///" + s.vhost, "src-queue": queue, "dest-uri": url, "dest-concurrency": 16}
}

// Package webhooks compares this cost with that of RabbitMQ and a worker.
func postBacklog(s *site) float64 {
	url, accepted := startEndpoint(s)
	s.backlog("q")
	return s.once(s.size, func() {
		s.ask(http.MethodPut, "/api/parameters/shovel/VHOST/webhook", object{"value": httpShovel(s, "q", url)})
		must.Eventually(s.t, "the endpoint has all messages", func() bool { return accepted.Load() >= int64(s.size) })
	})
}
