package differential

import (
	"context"
	"errors"
	"fmt"

	amqp10 "github.com/Azure/go-amqp"

	"amqpd/test/internal/must"
)

// overAMQP10 runs f in a new AMQP 1.0 session, and records whether it was refused.
func (s *session) overAMQP10(f func(context.Context, *amqp10.Session) error) {
	ctx, cancel := context.WithTimeout(context.Background(), must.Timeout)
	defer cancel()
	if s.native == nil {
		options := &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest"), HostName: "vhost:" + s.vhost}
		conn, err := amqp10.Dial(ctx, "amqp://"+s.clients[worker1].addr, options)
		if s.failed(err) {
			return
		}
		s.native = conn
	}
	links, err := s.native.NewSession(ctx, nil)
	if s.failed(err) {
		return
	}
	defer links.Close(ctx)
	err = f(ctx, links)
	refusal, refused := errors.AsType[*amqp10.Error](err)
	if refused {
		s.saw("AMQP 1.0", string(refusal.Condition))
		return
	}
	s.failed(err)
}

// transfer sends a message, and records its outcome.
func (s *session) transfer(address string, m *amqp10.Message) {
	s.overAMQP10(func(ctx context.Context, links *amqp10.Session) error {
		sender, err := links.NewSender(ctx, address, nil)
		if err != nil {
			return err
		}
		receipt, err := sender.SendWithReceipt(ctx, m, nil)
		if err != nil {
			return err
		}
		outcome, err := receipt.Wait(ctx)
		s.saw("AMQP 1.0", fmt.Sprintf("%T", outcome))
		return err
	})
}

// receive takes the next message of a queue, and gives it an outcome. With an unknown one it only detaches.
func (s *session) receive(queue, outcome string) {
	s.overAMQP10(func(ctx context.Context, links *amqp10.Session) error {
		receiver, err := links.NewReceiver(ctx, "/queues/"+queue, &amqp10.ReceiverOptions{Credit: -1})
		if err != nil {
			return err
		}
		defer receiver.Close(ctx)
		s.failed(receiver.IssueCredit(1))
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return err
		}
		s.received("AMQP 1.0", queue, object{
			"body": string(m.GetData()), "colour": m.ApplicationProperties["colour"],
			"durable": m.Header.Durable, "priority": m.Header.Priority, "ttl": m.Header.TTL,
			"redelivered": !m.Header.FirstAcquirer, "delivery-count": m.Header.DeliveryCount,
			"exchange": m.Annotations["x-exchange"], "key": m.Annotations["x-routing-key"],
			"x-first-death-reason": m.Annotations["x-first-death-reason"],
		})
		switch outcome {
		case "accepted":
			return receiver.AcceptMessage(ctx, m)
		case "rejected":
			return receiver.RejectMessage(ctx, m, nil)
		case "released":
			return receiver.ReleaseMessage(ctx, m)
		case "failed", "undeliverable":
			return receiver.ModifyMessage(ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true, UndeliverableHere: outcome != "failed"})
		}
		return nil
	})
}
