package broker

import (
	"errors"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

// A batch has the same effects as its commands: cached permissions are dropped.
func TestBatch_CountsAsItsCommands(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	before := b.access.epoch.Load()
	put(t, b, meta.Batch{Commands: []meta.Command{
		meta.PutUser{User: meta.User{Name: "u"}},
		meta.PutPermission{Permission: meta.Permission{User: "u", Vhost: "/"}},
	}})
	if b.access.epoch.Load() == before {
		t.Error("what users might do before is still remembered")
	}
}

// held is an agreement that commits or fails a proposal when the test says so.
type held struct {
	agreement
	asked   chan struct{} // signalled when a queue delete waits for verdict
	verdict chan error
}

var errRefused = errors.New("no majority")

func (h *held) propose(p proposal) (followUp, error) {
	switch p.command.(type) {
	case meta.DeleteQueue, meta.DeleteQueues, meta.EndQueues:
		h.asked <- struct{}{}
		if err := <-h.verdict; err != nil {
			return followUp{}, err
		}
	}
	return h.agreement.propose(p)
}

func hold(b *Broker) *held {
	h := &held{agreement: b.definitions.agreement, asked: make(chan struct{}), verdict: make(chan error)}
	b.definitions.agreement = h
	return h
}

// While a conditional delete is pending, only operations that could break its condition wait. They
// continue if the delete fails.
func TestDeletionUnderWay(t *testing.T) {
	t.Parallel()
	message := Message{RoutingKey: "q", Body: []byte("m")}
	for _, row := range []struct {
		name              string
		ifUnused, ifEmpty bool
		waits, goesOn     func(a *Agent) error
	}{
		{"if-empty", false, true, func(a *Agent) error {
			p, err := a.Publish(message)
			if !p.Routed {
				return errQueueGone
			}
			return err
		}, func(a *Agent) error {
			_, err := a.DeclareQueue(amqp.QueueDeclare{Queue: "q", Passive: true})
			return err
		}},
		{"declare", true, false, func(a *Agent) error {
			old := a.b.queue("/", "q")
			_, err := a.DeclareQueue(amqp.QueueDeclare{Queue: "q"})
			if err == nil && (old == nil || old.isGone()) { // it has made a new queue
				return errQueueGone
			}
			return err
		}, func(a *Agent) error { _, err := a.Publish(message); return err }},
		{"if-unused", true, false, func(a *Agent) error {
			return a.withChannel(func(ch *channel) error {
				q, err := ch.queue(amqp.MethodBasicConsume, "q")
				if err != nil {
					return err
				}
				return ch.subscribe(q.here(), &amqp.BasicConsume{ConsumerTag: "c", NoWait: true}, 0)
			})
		}, func(a *Agent) error { _, err := a.Publish(message); return err }},
	} {
		for _, refusal := range []error{nil, errRefused} {
			b := open(t, Options{})
			agent, err := b.As(Actor{User: "guest", Via: "http"}, "/")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := agent.DeclareQueue(amqp.QueueDeclare{Queue: "q"}); err != nil {
				t.Fatal(err)
			}
			h := hold(b)
			deleted, spoiled := make(chan error, 1), make(chan error, 1)
			go func() { deleted <- agent.DeleteQueue("q", row.ifUnused, row.ifEmpty) }()
			<-h.asked
			go func() { spoiled <- row.waits(agent) }()
			if err := row.goesOn(agent); err != nil {
				t.Errorf("%s: while the deletion is decided: %v", row.name, err)
			}
			select {
			case err := <-spoiled:
				t.Errorf("%s: it did not wait, and got %v", row.name, err)
			default:
			}
			h.verdict <- refusal
			if err := <-deleted; (err == nil) != (refusal == nil) {
				t.Errorf("%s: deletion got %v, the decision was %v", row.name, err, refusal)
			}
			if err := <-spoiled; (err == nil) != (refusal != nil) {
				t.Errorf("%s: with the decision %v it got %v", row.name, refusal, err)
			}
			b.definitions.agreement = h.agreement
		}
	}
}
