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
