package broker

import (
	"errors"
	"testing"
	"time"

	"go.uber.org/goleak"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/forwardwire"
)

// An isolated node may no longer lead a queue, although it knows of no other leader. It nacks resent
// messages until it has caught up.
func TestForwarded_RepeatsWaitForDecisions(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	inSync(t, nodes[0], "q", 2)

	conn, err := nodes[1].cluster.Dial(t.Context(), nodes[0].node.ID(), serviceForward)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	env, err := amqp.AppendEnvelope(nil, "", "q")
	if err != nil {
		t.Fatal(err)
	}
	header := amqp.AppendHeaderPayload(nil, 1, &amqp.PropertyList{DeliveryMode: 2})
	errAnswered := errors.New("the answer is complete")
	// refused sends a message and returns the number of nacks in the reply.
	refused := func(number uint64, flags byte) (nacks int) {
		t.Helper()
		f := new(forwarder)
		f.append(number, flags|forwardwire.Ordinary, []uint64{nodes[0].vhost("/").queue("q").id}, env, header, []byte("m"))
		if _, err := conn.Write(f.chunks[0].bytes); err != nil {
			t.Fatal(err)
		}
		_ = conn.SetReadDeadline(time.Now().Add(testTimeout))
		err := forwardwire.ReadAcks(conn, func(kind uint16, _ uint64, list []byte) error {
			switch kind {
			case forwardwire.AckUnknown:
				nacks++
			case forwardwire.AckUpTo:
				nacks += len(list) / 8
				return errAnswered
			}
			return nil
		})
		if !errors.Is(err, errAnswered) {
			t.Fatal(err)
		}
		return nacks
	}
	if refused(1, 0) != 0 || refused(2, forwardwire.Resent) != 0 {
		t.Error("a message is refused")
	}
	w.cutOff(nodes[0])
	if refused(3, forwardwire.Resent) != 1 {
		t.Error("a repeat is taken by a node that may not lead any more")
	}
	w.reach(nodes[0], true)
	if refused(4, forwardwire.Resent) != 0 {
		t.Error("a repeat is refused by a node that knows what was decided")
	}
}

// A node whose first publish to another node happens during Stop leaks no goroutine.
func TestForwarders_EndAfterWhatPublishes(t *testing.T) {
	before := goleak.IgnoreCurrent()
	nodes := new(testCluster).settle(t, 2)
	k := dial(t, nodes[1]).guest()
	k.durable(1, "q", nil)
	k.bye()
	b := nodes[0]
	r := b.vhost("/").queue("q")
	env, err := amqp.AppendEnvelope(nil, "", "q")
	if err != nil {
		t.Fatal(err)
	}
	b.workers.policies.Add(func(t *batch) {
		<-b.life.done
		for b.workers.policies.Add(func(*batch) {}) { // until Stop waits for this task
			time.Sleep(time.Millisecond)
		}
		t.addInternal(batchMessage{env: env, header: amqp.AppendHeaderPayload(nil, 1, &amqp.PropertyList{}), body: []byte("m"), ttl: -1}, []*queueRef{r})
		t.flush()
	})
	stop(t, b)
	stop(t, nodes[1])
	goleak.VerifyNone(t, before)
}
