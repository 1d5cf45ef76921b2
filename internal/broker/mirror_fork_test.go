package broker

import (
	"testing"

	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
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
	recovered, _ := b.state.View().QueueByID(b.state.View().LastID())
	if vhost, name, _ := meta.Origin(recovered.Arguments); vhost != "/" || name != "q" {
		t.Errorf("the recovered queue has the origin %q in %q", name, vhost)
	}
	k.wantGets(meta.RecoveredName(recovered.ID), "m")
	k.bye()
}

// A replica that cannot apply a part leaves the link to the other queues, and follows again later.
func TestMismatchedReplica_KeepsTheLink(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	inSync(t, nodes[0], "q", 2)
	k.confirms(1)
	k.publish(1, "", "q", persistent, "1")
	k.awaitConfirms(1, 1)
	m, id := &nodes[1].mirrors, nodes[0].queue("/", "q").id
	links := m.receivers.Load()
	m.Copy(id, func(c *mirror.Copy) { c.Core.SkipTo(c.Core.NextSeq() + 100) })
	k.publish(1, "", "q", persistent, "2")
	k.awaitConfirms(1, 2)
	eventually(t, "the replica has both messages", func() (both bool) {
		m.Copy(id, func(c *mirror.Copy) { both = c.Core.Since(0) == 2 })
		return both
	})
	if m.receivers.Load() != links {
		t.Error("the link was closed")
	}
	k.bye()
}
