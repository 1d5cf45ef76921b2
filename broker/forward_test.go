package broker

import (
	"math"
	"slices"
	"testing"

	"amqpd/amqp"
)

// A message may be for more queues of one node than the wire counts at once.
func TestForward_ToVeryManyQueues(t *testing.T) {
	nodes := new(town).settle(t, 2)
	k := dial(t, nodes[1]).guest()
	k.durable(1, "q", nil)
	k.bye()
	env, err := amqp.AppendEnvelope(nil, "amq.fanout", "")
	if err != nil {
		t.Fatal(err)
	}
	const n = math.MaxUint16 + 2
	w := nodes[0].borrow()
	w.add(message{env: env, header: amqp.AppendHeaderPayload(nil, 1, &amqp.PropertyList{}), body: []byte("m"), ttl: -1},
		slices.Repeat([]*queueRef{nodes[0].vhost("/").queue("q")}, n)) // one stands for all
	nodes[0].giveBack(w)
	if ready, _ := nodes[1].queue("/", "q").counters(); ready != n {
		t.Errorf("it came %d times, want %d", ready, n)
	}
}

// A client's methods wait on a node for the messages that it has sent there. That ends for those that went to
// the next leader instead.
func TestForward_NobodyWaitsForWhatWentElsewhere(t *testing.T) {
	nodes := new(town).settle(t, 2)
	mirrorAll(t, nodes[0])
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	home.bye()
	nodes[0].cluster.Handle(serviceForward, nil)
	k.confirms(1)
	k.publish(1, "", "q", persistent, "m")
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
	handOver(t, nodes[0], nodes[1], "q")
	want[amqp.BasicAck](k, 1)
	nodes[0].cluster.Handle(serviceForward, nodes[0].takeForwarded)
	eventually(t, "the old leader is past the message", func() bool { return nodes[1].forwarders.to(nodes[0].id).isAnswered(1) })
	k.bye()
}
