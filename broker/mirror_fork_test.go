package broker

import (
	"testing"

	"amqpd/cluster"
	"amqpd/cluster/meta"
)

// After a fork, the messages of a node's replica are in a queue of their own.
func TestFork_SetsAReplicaAside(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	mirrorAll(t, nodes[0])
	declareOn(t, nodes[0], "q")
	inSync(t, nodes[0], "q", 2)
	k := dial(t, nodes[0]).guest()
	k.confirms(1)
	k.publish(1, "", "q", persistent, "m")
	k.awaitConfirms(1, 1)
	stop(t, nodes[1])
	b := open(t, Options{DataDir: nodes[1].initial.DataDir, Join: func(c cluster.Config) (Cluster, error) {
		c.Forked()
		return w.join(c)
	}})
	k.wantGets(meta.RecoveredName(b.state.View().LastID()), "m")
	k.bye()
}
