package broker

import (
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/limits/connlimit"
	"amqpd/internal/cluster/meta"
)

// Limits on connections and channels count those on all nodes.
func TestLimits_CountAllNodes(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	for _, limited := range []struct {
		set, clear meta.Command
		says       string
	}{
		{
			meta.PutVhostLimit{Vhost: "/", Limit: meta.Limit{Name: meta.MaxConnections, Value: 2}}, meta.DeleteVhostLimit{Vhost: "/"},
			"access to vhost '/' refused for user 'guest': connection limit (2) is reached",
		},
		{
			meta.PutUserLimit{User: "guest", Limit: meta.Limit{Name: meta.MaxConnections, Value: 2}}, meta.DeleteUserLimit{User: "guest"},
			"connection refused for user 'guest': user connection limit (2) is reached",
		},
		{
			meta.PutUserLimit{User: "guest", Limit: meta.Limit{Name: meta.MaxChannels, Value: 2}}, meta.DeleteUserLimit{User: "guest"},
			"number of channels opened for user 'guest' has reached the maximum allowed user limit of (2)",
		},
	} {
		put(t, nodes[0], limited.set)
		first, second := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
		third := dial(t, nodes[0])
		third.tune("guest", "guest")
		third.send(0, &amqp.ConnectionOpen{VirtualHost: "/"})
		_, m := third.method()
		if _, entered := m.(*amqp.ConnectionOpenOk); entered {
			third.send(1, &amqp.ChannelOpen{})
			_, m = third.method()
		}
		third.refused(m, limited.says)
		second.bye()
		none := func(b *Broker) func() bool {
			return func() bool { return b.openLocally(connlimit.Client{Vhost: "/", User: "guest"}) == connlimit.Counts{} }
		}
		eventually(t, "there is room again", none(nodes[1]))
		dial(t, nodes[1]).guest().bye()
		first.bye()
		put(t, nodes[0], limited.clear)
		for _, b := range nodes {
			eventually(t, "nothing is open", none(b))
		}
	}
}

// refused checks the error that the connection is closed with, and completes the close.
func (k *client) refused(m amqp.Method, says string) {
	k.t.Helper()
	if end, is := m.(*amqp.ConnectionClose); !is || !strings.Contains(end.ReplyText, says) {
		k.t.Fatalf("got %T %+v, want %q", m, m, says)
	}
	k.send(0, &amqp.ConnectionCloseOk{})
	k.wait()
}
