package webhooks

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// With these variables, the test's binary is the worker.
const (
	workerBrokerVariable   = "WEBHOOKS_WORKER_BROKER"
	workerEndpointVariable = "WEBHOOKS_WORKER_ENDPOINT"
)

// startWorker starts a worker's process. stop ends the process, and returns its CPU time.
func startWorker(t *testing.T, broker *node.Node, e *endpoint) (stop func() time.Duration) {
	worker := exec.CommandContext(t.Context(), os.Args[0])
	worker.Env = append(os.Environ(), workerBrokerVariable+"="+broker.Addr, workerEndpointVariable+"="+e.URL)
	worker.Stderr, worker.SysProcAttr = os.Stderr, system.Child()
	must.OK(t, worker.Start())
	return func() time.Duration {
		used := node.ProcessorTime(t, worker.Process.Pid)
		must.OK(t, worker.Process.Kill())
		_ = worker.Wait() // reports the kill
		return used
	}
}

// runWorker is the program that a user of RabbitMQ would write in place of an HTTP shovel. It has as many requests at once as the
// shovel, reuses its connections, and prefetches enough that no request waits for the broker.
func runWorker(broker, url string) error {
	conn, err := amqp.Dial("amqp://guest:guest@" + broker)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.Qos(4*concurrency, 0, false); err != nil {
		return err
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	client := &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: concurrency, DisableCompression: true}}
	var posters errgroup.Group
	for range concurrency {
		posters.Go(func() error {
			for d := range deliveries {
				if err := forward(client, url, &d); err != nil {
					return err
				}
			}
			return errors.New("the deliveries have ended")
		})
	}
	return posters.Wait()
}

// forward posts a message, and acknowledges it if the endpoint has accepted it.
func forward(client *http.Client, url string, d *amqp.Delivery) error {
	request, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(d.Body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/octet-stream")
	request.Header.Set("Amqp-Routing-Key", d.RoutingKey)
	request.Header.Set("Amqp-Redelivered", strconv.FormatBool(d.Redelivered))
	response, err := client.Do(request)
	if err != nil {
		return d.Reject(true)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body) // lets the client reuse the connection
	if response.StatusCode/100 != 2 {
		return d.Reject(true)
	}
	return d.Ack(false)
}
