package mirror

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Beside the plain load, messages pass from queue to queue in each way that the broker answers for:
//
//	publishers ─► rejecting ─ dead letter ─► expiring ─ dead letter ─► committing ─ transaction ─► arrived
const (
	rejecting  = "ha.rejecting"
	expiring   = "quorum.expiring"
	committing = "ha.committing"
	arrived    = "ha.arrived"
)

// startPipeline declares those queues, on different nodes, and starts their clients. Its ledger looks for lost and
// invented messages only: a client that publishes a message again makes a new one.
func (s *siege) startPipeline(ctx context.Context) *load {
	const letters = `"x-dead-letter-exchange":"","x-dead-letter-routing-key":`
	for i, q := range []struct{ name, arguments string }{
		{rejecting, letters + `"` + expiring + `"`},
		{expiring, letters + `"` + committing + `","x-queue-type":"quorum","x-message-ttl":10`},
		{committing, ""},
		{arrived, ""},
	} {
		s.ask(http.MethodPut, "/api/queues/%2F/"+q.name,
			fmt.Sprintf(`{"durable":true,"node":%q,"arguments":{%s}}`, s.nodes[i%len(s.nodes)].Name(), q.arguments))
	}
	l := &load{nodes: s.load.nodes, ledger: newLedger(s.t, false), queues: []string{rejecting}, backlog: 1000}
	l.start(ctx)
	l.consumer(rejecting, false, func(_ *amqp.Channel, d amqp.Delivery) error { return d.Reject(false) })
	l.consumer(committing, true, func(ch *amqp.Channel, d amqp.Delivery) error {
		if err := ch.Publish("", arrived, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: d.Body}); err != nil {
			return err
		}
		return d.Ack(false)
	})
	l.consumer(arrived, false, func(_ *amqp.Channel, d amqp.Delivery) error {
		l.ledger.got(string(d.Body), true)
		return d.Ack(false)
	})
	return l
}

// wholePipeline waits until those queues have all their copies.
func (s *siege) wholePipeline() {
	s.t.Helper()
	s.whole(len(s.nodes), rejecting, committing, arrived)
	s.eventually(expiring+" lacks a copy", func() bool {
		return strings.Count(s.ask(http.MethodGet, "/api/queues/%2F/"+expiring, ""), `"in_sync":true`) == len(s.nodes)
	})
}
