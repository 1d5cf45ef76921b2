package broker

import (
	"slices"
	"testing"

	"amqpd/amqp"
)

// operator returns an agent of the user guest.
func operator(t *testing.T, b *Broker) *Agent {
	a, err := b.As(Actor{User: "guest", Via: "http"}, "/")
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// A pause and the actions on single messages outlast every kind of failure.
func TestOperate_ThroughFailures(t *testing.T) {
	t.Parallel()
	for name, start := range failures {
		t.Run(name, func(t *testing.T) {
			leader, serving, fail := start(t)
			k, a, args := dial(t, leader).guest(), operator(t, leader), fields("x-prepared-messages", true, "x-delayed-delivery", true)
			k.durable(1, "q", args)
			if leader != serving {
				inSync(t, leader, "q", 3)
			}
			k.consume(1, "q", true)
			if err := a.PauseQueue("q", true); err != nil {
				t.Fatal(err)
			}
			k.burst("q", interval(0, 2), persistentOnly)
			k.burst("q", interval(2, 5), keyed("x-prepare"))
			k.burst("q", interval(5, 8), keyed("n", "x-delay", hour))
			k.bye()
			page, err := a.Browse(BrowseQuery{Queue: "q", Limit: 10})
			if err != nil || len(page.Messages) != 8 {
				t.Fatalf("%d messages: %v", len(page.Messages), err)
			}
			seqs := func(numbers ...int) (list []uint64) {
				for _, i := range numbers {
					list = append(list, page.Messages[i].Seq)
				}
				return list
			}
			for action, of := range map[MessageAction]struct{ fit, unfit []uint64 }{
				"delete": {seqs(0, 5), []uint64{0, 1 << 60}}, "commit": {seqs(2), seqs(1, 7)},
				"rollback": {seqs(3), seqs(1, 7)}, "deliver": {seqs(6), seqs(1, 4)},
			} {
				if done, err := a.ActOnMessages("q", action, slices.Concat(of.unfit, of.fit)); err != nil || !slices.Equal(done, of.fit) {
					t.Errorf("%s: %v, want %v: %v", action, done, of.fit, err)
				}
			}

			b := fail()
			k = dial(t, b).guest()
			k.durable(1, "q", args)
			k.wantDrained()
			wantNacked(t, k.burst("q", []int{3}, keyed("x-commit")), []int{3})
			k.consume(1, "q", true)
			call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
			if err := operator(t, b).PauseQueue("q", false); err != nil {
				t.Fatal(err)
			}
			k.wantDeliveries([]int{1, 2, 6})
			k.wantPurged(2)
			if err := b.Verify(); err != nil {
				t.Error(err)
			}
		})
	}
}
