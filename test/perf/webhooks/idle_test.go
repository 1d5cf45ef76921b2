package webhooks

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/figure"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const (
	idleShovels = 1000
	idleSpan    = 20 * time.Second
	// cpuNoise is the difference, in percent of a core, that two equal idle nodes can show.
	cpuNoise = 0.25
)

// startIdleShovels gives a node a queue and a shovel for each number, and waits until all shovels run.
func startIdleShovels(t *testing.T, n *node.Node, definition func(source string) object) {
	queues := []string{"destination"} // of the AMQP shovels. Both nodes have it, so that only their shovels differ
	var parameters []object
	for i := range idleShovels {
		name := strconv.Itoa(i)
		queues = append(queues, name)
		parameters = append(parameters, object{"component": "shovel", "vhost": "/", "name": name, "value": definition(name)})
	}
	n.DeclareQueues(queues)
	n.Ask(http.MethodPost, "/api/definitions", asJSON(t, object{"parameters": parameters}))
	must.Await(t, func() (bool, any) {
		time.Sleep(100 * time.Millisecond) // the list is long
		running := strings.Count(string(n.Ask(http.MethodGet, "/api/shovels?columns=state", "")), "running")
		return running == idleShovels, running
	})
}

// Both nodes are measured during the same time.
func measureIdle(t *testing.T) {
	e := startEndpoint(t, 0)
	withHTTP, withAMQP := startNode(t, e), startNode(t, e)
	startIdleShovels(t, withHTTP, func(source string) object { return httpShovel(source, e) })
	startIdleShovels(t, withAMQP, func(source string) object {
		return object{"src-uri": "amqp://", "src-queue": source, "dest-uri": "amqp://", "dest-queue": "destination"}
	})
	time.Sleep(3 * time.Second) // the start has effects, such as a garbage collection
	before := map[*node.Node]time.Duration{withHTTP: withHTTP.CPU(), withAMQP: withAMQP.CPU()}
	time.Sleep(idleSpan)
	compare := func(what, unit string, noise float64, measure func(n *node.Node) float64) {
		t.Helper()
		ofHTTP, ofAMQP := measure(withHTTP), measure(withAMQP)
		figure.Note(t, what+" of a node with 1,000 AMQP shovels", ofAMQP, unit)
		figure.Note(t, what+" of a node with 1,000 HTTP shovels", ofHTTP, unit)
		atMost(t, "the difference", ofHTTP-ofAMQP, noise, unit)
	}
	compare("CPU time", "% of a core", cpuNoise, func(n *node.Node) float64 { return 100 * float64(n.CPU()-before[n]) / float64(idleSpan) })
	compare("goroutines", "goroutines", 0, func(n *node.Node) float64 { return float64(n.Goroutines()) })
	compare("live heap", "MB", 0, func(n *node.Node) float64 {
		bytes, _ := n.LiveHeap()
		return float64(bytes) / node.MB
	})
	compare("resident memory", "MB", 0, func(n *node.Node) float64 { return float64(n.Footprint().RSS) / node.MB })
}
