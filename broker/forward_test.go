package broker

import (
	"bytes"
	"errors"
	"fmt"
	"io"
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
	w.add(&batchMessage{env: env, header: amqp.AppendHeaderPayload(nil, 1, &amqp.PropertyList{}), body: []byte("m"), ttl: -1},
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

// Messages in front of a transaction, in it and behind it come as they were sent, wherever one read ends.
func TestForward_ReadsEndAnywhere(t *testing.T) {
	b := new(town).settle(t, 1)[0]
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	k.consume(1, "q", true)
	env, err := amqp.AppendEnvelope(nil, "", "q")
	if err != nil {
		t.Fatal(err)
	}
	f, flags := new(forwarder), []byte{0, forwardGroup, forwardGroup, 0, 0}
	for i := range flags {
		header := amqp.AppendHeaderPayload(nil, 1, &amqp.PropertyList{})
		f.append(uint64(i+1), flags[i], []uint64{b.queue("/", "q").id}, env, header, fmt.Append(nil, i))
	}
	sent := f.chunks[0].octets
	for cut := range sent {
		in := &intake{b: b, out: newAnswerer(b, nil), t: newBatch(b)}
		if err := in.read(io.MultiReader(bytes.NewReader(sent[:cut]), bytes.NewReader(sent[cut:]))); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		for i := range flags {
			if d := k.deliver(1); d.body != fmt.Sprint(i) {
				t.Fatalf("a read ends at octet %d: message %d is %q", cut, i, d.body)
			}
		}
	}
	k.bye()
}
