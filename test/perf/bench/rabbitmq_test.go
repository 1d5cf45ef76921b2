package bench

import (
	"testing"

	"amqpd/test/node"
)

// startRabbitMQ starts a cluster of count RabbitMQ nodes on loopback, with the start script server and default
// settings. It has no plugins, because the statistics of the management plugin would slow it down.
func startRabbitMQ(t *testing.T, server string, count int) (list []process) {
	t.Helper()
	var listeners []tlsListener
	var confs []string
	for range count {
		secure := newTLSListener(t, node.FreePorts(t, node.Loopback(1)))
		listeners = append(listeners, secure)
		confs = append(confs, secure.conf())
	}
	for i, n := range node.StartRabbitMQCluster(t, server, confs) {
		list = append(list, process{n.Addr, n.Pid(), listeners[i]})
	}
	return list
}
