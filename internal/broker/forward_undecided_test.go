package broker

import (
	"slices"
	"testing"

	"amqpd/amqp"
)

// undecidedDelete returns two nodes. The second has the queues "other" and "work", whose delete with if-empty has begun.
func undecidedDelete(t *testing.T) ([]*Broker, *deletion) {
	t.Helper()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[1], "work")
	declareOn(t, nodes[1], "other")
	d := &deletion{condition: condition{ifEmpty: true}}
	err := d.add(nodes[1].queue("/", "work"), nodes[1].clock())
	if err != nil {
		t.Fatal(err)
	}
	return nodes, d
}

// passOthers checks that another client's message from b overtakes all that waits, once work is blocked there.
func passOthers(t *testing.T, b, home *Broker) {
	t.Helper()
	f := b.peers.forwarders.to(home.node.ID())
	eventually(t, "the queue is blocked", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.blocked) == 1
	})
	k := dial(t, b).guest()
	k.confirms(1)
	k.publish(1, "", "other", persistent, "m")
	want[amqp.BasicAck](k, 1)
	k.get(1, "other", true)
	k.bye()
}

func TestUndecidedDelete_ForwardsWaitInOrder(t *testing.T) {
	t.Parallel()
	nodes, d := undecidedDelete(t)
	k := dial(t, nodes[0]).guest()
	k.publish(1, "", "work", persistent, "a")
	passOthers(t, nodes[0], nodes[1])
	k.publish(1, "", "work", persistent, "b")
	eventually(t, "the publisher is held back", func() bool {
		return slices.ContainsFunc(nodes[0].connections(), func(c *conn) bool { return c.flow.blocked.Load() })
	})
	k.publish(1, "", "work", persistent, "c")
	d.liftBarriers(followUp{})
	k.wantGets("work", "a", "b", "c")
	k.bye()
}

func TestUndecidedDelete_CommitsAndDeadLettersWait(t *testing.T) {
	t.Parallel()
	nodes, d := undecidedDelete(t)
	k, tx := dial(t, nodes[0]).guest(), dial(t, nodes[0]).guest()
	k.durable(1, "source", lettersToWork)
	die(k, 0, 1)
	passOthers(t, nodes[0], nodes[1])
	call[amqp.TxSelectOk](tx, 1, &amqp.TxSelect{})
	tx.publish(1, "", "work", persistent, "committed")
	tx.send(1, &amqp.TxCommit{})
	passOthers(t, nodes[0], nodes[1])
	d.liftBarriers(followUp{})
	want[amqp.TxCommitOk](tx, 1)
	eventually(t, "nothing waits", func() bool { return nodes[0].DeadLettersWaiting() == 0 })
	k.wantGets("work", "0", "committed")
	k.bye()
	tx.bye()
}

// A confirm waits for the decision, so a mandatory message comes back if the queue ends.
func TestUndecidedDelete_ReturnsIfItCommits(t *testing.T) {
	t.Parallel()
	nodes, d := undecidedDelete(t)
	k := dial(t, nodes[0]).guest()
	k.confirms(1)
	k.write(publishing(1, "", "work", true, persistent, "m"))
	passOthers(t, nodes[0], nodes[1])
	b := nodes[1]
	w := b.acquire()
	todo, _, err := d.commit(w)
	if err != nil {
		t.Fatal(err)
	}
	b.finish(w, todo, nil)
	b.release(w)
	want[amqp.BasicReturn](k, 1)
	k.content()
	want[amqp.BasicAck](k, 1)
	k.bye()
}
