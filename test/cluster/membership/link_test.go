package membership

import (
	"context"
	"errors"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// The link between two nodes silently fails with data in flight in both directions. Both nodes still
// reach the leader, so neither is fenced. Clients must not have to wait for TCP's timeout of about 15
// minutes.
func TestLinkBetweenTwoNodesFailsSilently(t *testing.T) {
	t.Parallel() // the test mostly waits
	network, err := node.NewNetwork(t, 3)
	if err != nil {
		t.Skipf("links cannot be cut: %v", err)
	}
	nodes := amqpd.StartClusterOn(t, network.Hosts, "--loopback-users", "none").Nodes
	awaitVotes(t, nodes)
	leader := leaderOf(t, nodes)
	home, far := (leader+1)%3, (leader+2)%3

	local, publisher, consumer := nodes[home].Channel(), nodes[far].Channel(), nodes[far].Channel()
	_, err = local.QueueDeclare("q", true, false, false, false, nil)
	must.OK(t, err)
	deliveries, err := consumer.Consume("q", "", false, false, false, false, nil)
	must.OK(t, err)
	publish(t, nodes[far], "q", "held")
	<-deliveries
	must.OK(t, publisher.Confirm(false))

	network.Cut(home, far)
	network.Cut(far, home)
	ctx, cancel := context.WithTimeout(t.Context(), 3*node.Patience)
	defer cancel()
	publish(t, nodes[home], "q", "on its way")
	confirm, err := publisher.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{})
	must.OK(t, err)
	answer := make(chan error, 1)
	go func() { _, err := consumer.QueueDeclarePassive("q", true, false, false, false, nil); answer <- err }()

	if ack, err := confirm.WaitContext(ctx); ack || err != nil {
		t.Errorf("a publish was not nacked: confirmed %t, %v", ack, err)
	}
	select {
	case err = <-answer:
	case <-ctx.Done():
	}
	if refusal := (*amqp.Error)(nil); !errors.As(err, &refusal) || refusal.Code != amqp.NotFound {
		t.Errorf("a declare is answered with %v", err)
	}
	if q, err := local.QueueDeclarePassive("q", true, false, false, false, nil); err != nil || q.Messages != 2 {
		t.Errorf("%d of the consumer's 2 messages are back, %v", q.Messages, err)
	}
	network.Mend()
}
