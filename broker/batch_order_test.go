package broker

import (
	"fmt"
	"testing"

	"amqpd/amqp"
)

// Messages that were gathered while their queue moved come in their order, wherever it was when each
// of them came.
func TestBatch_KeepsTheOrderWhileAQueueMoves(t *testing.T) {
	nodes := new(town).settle(t, 2)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	inSync(t, nodes[0], "q", len(nodes))
	env, err := amqp.AppendEnvelope(nil, "", "q")
	if err != nil {
		t.Fatal(err)
	}
	lead := func(b *Broker) {
		t.Helper()
		r := b.vhost("/").queue("q")
		eventually(t, "the node leads", func() bool {
			for _, now := range nodes {
				_ = now.MoveLead(Actor{}, r.def.Load(), b.NodeName())
			}
			return r.here() != nil
		})
	}
	const publisher = 0
	for i, to := range []*Broker{nodes[1], nodes[0]} { // away from the publisher's node, and back
		batch := newBatch(nodes[publisher])
		gather := func(n int) {
			body := []byte(fmt.Sprint(n))
			header := amqp.AppendHeaderPayload(nil, uint64(len(body)), persistent)
			batch.add(&batchMessage{ttl: -1, persistent: true, env: env, header: header, body: body}, []*queueRef{nodes[publisher].vhost("/").queue("q")})
		}
		gather(0)
		lead(to)
		gather(1)
		gather(2)
		batch.end()
		for n := range 3 {
			if d := k.awaitGet(1, "q"); d.body != fmt.Sprint(n) {
				t.Errorf("move %d: message %s comes, want %d", i+1, d.body, n)
			}
		}
	}
	k.bye()
}
