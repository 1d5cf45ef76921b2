package webhooks

import (
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/test/internal/figure"
	"amqpd/test/internal/flood"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) {
	if broker := os.Getenv(workerBrokerVariable); broker != "" {
		log.Fatal(runWorker(broker, os.Getenv(workerEndpointVariable)))
	}
	os.Exit(node.Main(m, &amqpd))
}

func TestFigures(t *testing.T) {
	if os.Getenv("AMQPD_LONG") == "" {
		t.Skip("a measurement: make long NAME=webhooks")
	}
	t.Run("slow", measureSlowEndpoint)
	t.Run("cpu", measureCPU)
	t.Run("idle", measureIdle)
}

const (
	queue       = "jobs"
	bodySize    = 1000
	persistent  = 2
	concurrency = 64
)

func atMost(t *testing.T, what string, value, aim float64, unit string) {
	t.Helper()
	if !figure.AtMost(t, what, value, aim, unit) {
		t.Fail()
	}
}

// endpoint is a web server that accepts every request with a whole body.
type endpoint struct {
	*httptest.Server
	accepted atomic.Int64
}

func startEndpoint(t *testing.T, delay time.Duration) *endpoint {
	e := &endpoint{}
	e.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size, err := io.Copy(io.Discard, r.Body)
		if err != nil || size != bodySize {
			t.Errorf("a request has %d bytes: %v", size, err)
		}
		time.Sleep(delay)
		e.accepted.Add(1)
		w.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(e.Close)
	return e
}

// await returns when the endpoint has accepted a number of requests since its start.
func (e *endpoint) await(t *testing.T, requests int) {
	for began := time.Now(); e.accepted.Load() < int64(requests); time.Sleep(2 * time.Millisecond) {
		if time.Since(began) > 2*node.Patience {
			t.Fatalf("only %d of %d requests have arrived", e.accepted.Load(), requests)
		}
	}
}

// startNode starts a node whose shovels may post to an endpoint.
func startNode(t *testing.T, e *endpoint) *node.Node {
	return amqpd.Start(t, "--shovel-http-allow", e.Listener.Addr().String())
}

// fill declares the queue, and publishes count messages to it.
func fill(t *testing.T, n *node.Node, count int) {
	c := flood.Dial(t, n.Addr)
	defer c.Conn.Close()
	c.Declare(queue)
	c.Fill(flood.NewLoad(queue, bodySize, persistent), 0, count)
}

// object is a JSON object.
type object = map[string]any

func asJSON(t *testing.T, value object) string {
	text, err := json.Marshal(value)
	must.OK(t, err)
	return string(text)
}

// httpShovel returns the definition of a shovel from a local queue to an endpoint.
func httpShovel(source string, e *endpoint) object {
	return object{"src-uri": "amqp://", "src-queue": source, "dest-uri": e.URL, "dest-concurrency": concurrency}
}

const shovelPath = "/api/parameters/shovel/%2F/webhook"

func startShovel(t *testing.T, n *node.Node, e *endpoint) {
	n.Ask(http.MethodPut, shovelPath, asJSON(t, object{"value": httpShovel(queue, e)}))
}
