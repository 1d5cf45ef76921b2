package replication

import (
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// keptQueue holds a fixed set of messages that are never acknowledged, so that the test can compare
// its replicas.
const (
	keptQueue = "ha.kept"
	kept      = 1000
	keptSize  = 1 << 10 // in bytes
	keptMark  = "kept message "
)

func keptBody(i int) string {
	text := fmt.Sprint(keptMark, i, " ")
	return text + strings.Repeat("x", keptSize-len(text))
}

// fillKept publishes the messages of keptQueue.
func (s *scenario) fillKept() {
	s.t.Helper()
	c := s.load.dial(s.t.Context())
	defer c.Close()
	ch, err := c.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	for i := range kept {
		c, err := ch.PublishWithDeferredConfirm("", keptQueue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(keptBody(i))})
		if err != nil || i == kept-1 && !c.Wait() {
			s.t.Fatalf("message %d was not confirmed: %v", i, err)
		}
	}
}

// compareReplicas makes each node in turn the leader of keptQueue, and checks that it has all
// messages.
func (s *scenario) compareReplicas() {
	s.t.Helper()
	s.awaitInSync(len(s.Nodes), keptQueue)
	for _, n := range s.Nodes {
		s.moveLead(keptQueue, n.Name())
		must.Eventually(s.t, "a consumer reads "+keptQueue, func() bool { return s.checkReplica(n.Name()) })
	}
}

// checkReplica compares the messages in keptQueue with those published. It returns false if the
// connection was lost.
func (s *scenario) checkReplica(leader string) bool {
	c := s.load.dial(s.t.Context())
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		return false
	}
	deliveries, err := ch.Consume(keptQueue, "", false, false, false, false, nil)
	if err != nil {
		return false
	}
	complete, err := checkKept(deliveries)
	if err != nil {
		s.t.Errorf("the replica on %s: %v", leader, err)
	}
	return complete
}

// checkKept checks that each message of keptQueue is delivered once, and that those without the
// redelivered flag are in order. A damaged message may arrive later, with the flag. complete is false
// if the deliveries end early.
func checkKept(deliveries <-chan amqp.Delivery) (complete bool, err error) {
	seen, last := map[string]bool{}, -1
	for range kept {
		d, ok := receive(deliveries)
		if !ok {
			return false, nil
		}
		i := -1
		_, _ = fmt.Sscanf(string(d.Body), keptMark+"%d ", &i)
		if i < 0 || i >= kept || string(d.Body) != keptBody(i) || seen[string(d.Body)] {
			return true, fmt.Errorf("unexpected message %.30q after %d others", d.Body, len(seen))
		}
		if seen[string(d.Body)] = true; d.Redelivered {
			continue
		}
		if i < last {
			return true, fmt.Errorf("message %d arrived after %d without the redelivered flag", i, last)
		}
		last = i
	}
	return true, nil
}
