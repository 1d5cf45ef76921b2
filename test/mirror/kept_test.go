package mirror

import (
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Messages that nobody takes lie in a queue of their own, so that each copy can be looked at.
const (
	keptQueue = "ha.kept"
	kept      = 1000
	keptSize  = 1 << 10 // [bytes]
	keptMark  = "kept message "
)

func keptBody(i int) string {
	text := fmt.Sprint(keptMark, i, " ")
	return text + strings.Repeat("x", keptSize-len(text))
}

// keep publishes them.
func (s *siege) keep() {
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

// equal has each node lead the queue in its turn, which must have the same messages every time.
func (s *siege) equal() {
	s.t.Helper()
	s.whole(len(s.nodes), keptQueue)
	for _, n := range s.nodes {
		s.moveLead(keptQueue, n.Name())
		s.eventually("nobody can look at "+keptQueue, func() bool { return s.look(n.Name()) })
	}
}

// look holds the messages of the queue against those that were published; false: its connection was lost.
func (s *siege) look(leader string) bool {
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
	there, err := keptIn(deliveries)
	if err != nil {
		s.t.Errorf("the copy of %s: %v", leader, err)
	}
	return there
}

// keptIn holds what comes against what was published: each message comes once, and those without the
// mark in their order. What is damaged may come later, marked. whole is false if the deliveries end.
func keptIn(deliveries <-chan amqp.Delivery) (whole bool, err error) {
	seen, last := map[string]bool{}, -1
	for range kept {
		d, ok := receive(deliveries)
		if !ok {
			return false, nil
		}
		i := -1
		_, _ = fmt.Sscanf(string(d.Body), keptMark+"%d ", &i)
		if i < 0 || i >= kept || string(d.Body) != keptBody(i) || seen[string(d.Body)] {
			return true, fmt.Errorf("%.30q comes, behind %d others", d.Body, len(seen))
		}
		if seen[string(d.Body)] = true; d.Redelivered {
			continue
		}
		if i < last {
			return true, fmt.Errorf("message %d comes behind %d, without the mark", i, last)
		}
		last = i
	}
	return true, nil
}
