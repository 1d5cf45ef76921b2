package replication

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/faults"
	"amqpd/test/node"
)

// TestMoves checks that clients on all nodes get correct replies to every queue method while replicas
// and leaders move around the cluster.
func TestMoves(t *testing.T) {
	s := &scenario{Cluster: faults.OnLoopback[server](t, 3), t: t}
	nodes := amqpd.StartCluster(t, 3).Nodes
	for i, n := range nodes {
		s.Nodes = append(s.Nodes, amqpdServer{n, fmt.Sprint("amqpd@n", i+1)})
	}
	s.putPolicy(mirrorAll)
	var rounds atomic.Int64
	var clients sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer clients.Wait()
	defer stop()
	var queues []string
	for i := range 2 * len(nodes) {
		ch, queue := nodes[i%len(nodes)].Channel(), fmt.Sprint("ha.", i)
		_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
		if err = errors.Join(err, ch.Confirm(false)); err != nil {
			t.Fatal(err)
		}
		queues = append(queues, queue)
		clients.Go(func() {
			for ; ctx.Err() == nil; rounds.Add(1) {
				if err := useEveryMethod(ch, queue); err != nil {
					t.Errorf("%s: %v", queue, err)
					return
				}
			}
		})
	}
	for i := 0; i < int(node.Setting(t, "MIRROR_FAULTS", uint64(len(nodes)))) && !t.Failed(); i++ {
		s.putPolicy(fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, s.Nodes[i%3].Name(), s.Nodes[(i+1)%3].Name()))
		for _, queue := range queues {
			s.moveLead(queue, s.Nodes[(i+1)%3].Name())
		}
	}
	t.Logf("%d rounds of all methods", rounds.Load())
}

// useEveryMethod publishes one message, then counts, gets, consumes and purges it.
func useEveryMethod(ch *amqp.Channel, queue string) error {
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
	if err != nil || !confirm.Wait() {
		return err // after a nack there is nothing to check
	}
	if q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil); err != nil || q.Messages == 0 {
		return errors.Join(err, errors.New("a declare counts no message"))
	}
	d, ok, err := ch.Get(queue, false)
	if !ok {
		return errors.Join(err, errors.New("a get finds no message"))
	}
	if err = d.Reject(true); err != nil {
		return err
	}
	deliveries, err := ch.Consume(queue, "c", false, false, false, false, nil)
	if err != nil {
		return err
	}
	if _, ok = <-deliveries; !ok {
		return errors.New("the consumer is cancelled")
	}
	if err = errors.Join(ch.Cancel("c", false), ch.Nack(0, true, true)); err != nil {
		return err
	}
	_, err = ch.QueuePurge(queue, false)
	return err
}
