package amqp10

import (
	"fmt"
	"os"
	"slices"
	"testing"

	azure "github.com/Azure/go-amqp"
	"golang.org/x/sync/errgroup"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

type load struct {
	name, kind       string
	size             int
	durable, settled bool
}

// TestRates prints the CPU time per message of amqpd and RabbitMQ, as the medians of three runs in turn.
func TestRates(t *testing.T) {
	server := os.Getenv("RABBITMQ_SERVER")
	if server == "" {
		t.Skip("a measurement; RABBITMQ_SERVER names RabbitMQ's start script")
	}
	brokers := [2]*node.Node{amqpd.Start(t, flags...), node.StartRabbitMQAt(t, server, t.TempDir())}
	fmt.Println("| load | amqpd | RabbitMQ | times better |\n| --- | --- | --- | --- |")
	for _, l := range []load{
		{"classic, pre-settled, 16 B", "classic", 16, false, true}, {"classic, accepted, 16 B", "classic", 16, false, false},
		{"classic, durable, 1 KB", "classic", 1000, true, false}, {"quorum, 16 B", "quorum", 16, true, false}, {"stream, 16 B", "stream", 16, true, false},
	} {
		var times [2][]float64
		for run := range 6 {
			times[run%2] = append(times[run%2], l.measure(t, brokers[run%2]))
			slices.Sort(times[run%2])
		}
		fmt.Printf("| %s | %.1f µs | %.0f µs | %.1f |\n", l.name, times[0][1], times[1][1], times[1][1]/times[0][1])
	}
}

// measure returns the broker's CPU time per message in µs, with one publisher and one consumer that accepts each message.
func (l load) measure(t *testing.T, n *node.Node) float64 {
	const count, inFlight = 20_000, 1000
	q, mode := newName(), azure.SenderSettleModeUnsettled
	_, err := n.Channel().QueueDeclare(q, true, false, false, false, map[string]any{"x-queue-type": l.kind})
	must.OK(t, err)
	if l.settled {
		mode = azure.SenderSettleModeSettled
	}
	clients, ctx := errgroup.WithContext(t.Context())
	r, err := azureSession(t, n).NewReceiver(ctx, "/queues/"+q, &azure.ReceiverOptions{Credit: inFlight, RequestedSenderSettleMode: &mode})
	must.OK(t, err)
	s, err := azureSession(t, n).NewSender(ctx, "/queues/"+q, &azure.SenderOptions{SettlementMode: &mode})
	must.OK(t, err)
	before := n.CPU()
	clients.Go(func() (err error) {
		var receipts [inFlight]azure.SendReceipt
		m := &azure.Message{Header: &azure.MessageHeader{Durable: l.durable}, Data: [][]byte{make([]byte, l.size)}}
		for i := 0; i < count && err == nil; i++ {
			if l.settled {
				err = s.Send(ctx, m, nil)
				continue
			}
			if i >= inFlight {
				_, _ = receipts[i%inFlight].Wait(ctx) // the next send has the same error
			}
			receipts[i%inFlight], err = s.SendWithReceipt(ctx, m, nil)
		}
		return err
	})
	clients.Go(func() (err error) {
		for i := 0; i < count && err == nil; i++ {
			var m *azure.Message
			if m, err = r.Receive(ctx, nil); err == nil {
				err = r.AcceptMessage(ctx, m)
			}
		}
		return err
	})
	must.OK(t, clients.Wait())
	return float64((n.CPU() - before).Microseconds()) / count
}
