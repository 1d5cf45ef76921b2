package replication

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
)

// Alongside the plain load, a pipeline passes messages between queues in every way that the broker
// guarantees to be safe:
//
//	publishers ─► rejecting ─ dead letter ─► expiring ─ dead letter ─► committing ─ transaction ─► arrived
const (
	rejecting  = "ha.rejecting"
	expiring   = "quorum.expiring"
	committing = "ha.committing"
	arrived    = "ha.arrived"
)

// startPipeline declares the pipeline's queues on different nodes and starts their clients. Its ledger
// checks only for lost and invented messages, because republishing creates a new message.
func (s *scenario) startPipeline(ctx context.Context) *load {
	const deadLetterTo = `"x-dead-letter-exchange":"","x-dead-letter-routing-key":`
	for i, q := range []struct{ name, arguments string }{
		{rejecting, deadLetterTo + `"` + expiring + `"`},
		{expiring, deadLetterTo + `"` + committing + `","x-queue-type":"quorum","x-message-ttl":10`},
		{committing, ""},
		{arrived, ""},
	} {
		s.ask(http.MethodPut, "/api/queues/%2F/"+q.name,
			fmt.Sprintf(`{"durable":true,"node":%q,"arguments":{%s}}`, s.Nodes[i%len(s.Nodes)].Name(), q.arguments))
	}
	l := &load{t: s.t, nodes: s.load.nodes, ledger: ledger.New(s.t.Errorf, 0), queues: []string{rejecting}, backlog: 1000, rate: s.load.rate}
	l.start(ctx)
	l.consumer(rejecting, false, func(_ *amqp.Channel, d amqp.Delivery) error { return d.Reject(false) })
	l.consumer(committing, true, func(ch *amqp.Channel, d amqp.Delivery) error {
		if err := ch.Publish("", arrived, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: d.Body}); err != nil {
			return err
		}
		return d.Ack(false)
	})
	l.consumer(arrived, false, func(_ *amqp.Channel, d amqp.Delivery) error {
		l.ledger.Settled(ledger.Parse(rejecting, string(d.Body)))
		return d.Ack(false)
	})
	return l
}

// awaitPipelineInSync waits until all replicas of the pipeline's and the shop's queues are in sync.
func (s *scenario) awaitPipelineInSync() {
	s.t.Helper()
	s.awaitInSync(len(s.Nodes), rejecting, committing, arrived)
	s.awaitQuorumInSync(expiring)
	s.awaitShopInSync()
}

// awaitQuorumInSync waits until a quorum queue has a replica in sync on every node.
func (s *scenario) awaitQuorumInSync(queue string) {
	s.t.Helper()
	must.Eventually(s.t, queue+" has all replicas", func() bool {
		return strings.Count(s.ask(http.MethodGet, "/api/queues/%2F/"+queue, ""), `"in_sync":true`) == len(s.Nodes)
	})
}
