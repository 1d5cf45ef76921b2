package differential

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// backlogClient plays one backlog program, in a virtual host of its own.
type backlogClient struct {
	nodes    []*node.Node
	rabbitMQ bool
	vhost    string
	played   int // steps

	conns []*amqp091.Connection
	// In a cluster the source, the targets and the worker are on three nodes.
	atSource, atTargets, worker *amqp091.Channel
	lastHeld                    uint64 // a delivery tag of worker
}

func (c *backlogClient) connect() error {
	for i, channel := range []**amqp091.Channel{&c.atSource, &c.atTargets, &c.worker} {
		conn, err := amqp091.Dial("amqp://guest:guest@" + c.nodes[i%len(c.nodes)].Addr + "/" + c.vhost)
		if err != nil {
			return err
		}
		c.conns = append(c.conns, conn)
		*channel, err = conn.Channel()
		if err != nil {
			return err
		}
	}
	return c.atSource.Confirm(false)
}

// disconnect does not wait for the broker, which could finish its work meanwhile.
func (c *backlogClient) disconnect() {
	for _, conn := range c.conns {
		conn.CloseDeadline(time.Now())
	}
}

// play returns the answer to a step, or its error.
func (c *backlogClient) play(s backlogStep) string {
	late := time.AfterFunc(must.Timeout, c.disconnect)
	defer late.Stop()
	answer, err := s.play(c)
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprint(answer)
}

// publish sends the source a copy of m for each of the numbers, and waits for the confirms.
func (c *backlogClient) publish(numbers span, m amqp091.Publishing) error {
	var confirms []*amqp091.DeferredConfirmation
	for n := numbers.from; n < numbers.to; n++ {
		m.MessageId = strconv.Itoa(n)
		confirm, err := c.atSource.PublishWithDeferredConfirm("", source, false, false, m)
		if err != nil {
			return err
		}
		confirms = append(confirms, confirm)
	}
	for _, confirm := range confirms {
		if !confirm.Wait() {
			return errors.New("a publish was not confirmed")
		}
	}
	return nil
}

// hold has the worker receive n messages of the source, and cancels its consumer.
func (c *backlogClient) hold(n int) error {
	if err := c.worker.Qos(n, 0, false); err != nil {
		return err
	}
	deliveries, err := c.worker.Consume(source, "holder", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for range n {
		c.lastHeld = (<-deliveries).DeliveryTag
	}
	return c.worker.Cancel("holder", false)
}

// setPolicy replaces the policy of the source. An empty definition removes it.
func (c *backlogClient) setPolicy(definition object) error {
	method, body := "PUT", text(object{"pattern": "^" + source + "$", "apply-to": "queues", "definition": definition})
	if len(definition) == 0 {
		method, body = "DELETE", ""
	}
	status, answer := c.nodes[0].Request(method, "/api/policies/"+c.vhost+"/p", body)
	if status/100 != 2 {
		return fmt.Errorf("%d %s", status, answer)
	}
	return nil
}

// drain consumes all that a queue has now, and describes it. A marker behind the messages shows where they end.
func (c *backlogClient) drain(queue string) (contents, error) {
	const marker = "end"
	published := c.atTargets.Publish("", queue, false, false, amqp091.Publishing{MessageId: marker})
	deliveries, err := c.atTargets.Consume(queue, "", true, false, false, false, nil)
	if err := cmp.Or(published, err); err != nil {
		return nil, err
	}
	var found contents
	for d := range deliveries {
		if d.MessageId == marker {
			return found, nil
		}
		n, err := strconv.Atoi(d.MessageId)
		if err != nil {
			return nil, err
		}
		reason, _ := d.Headers["x-first-death-reason"].(string)
		found = found.with(span{n, n + 1, reason})
	}
	return nil, fmt.Errorf("the consumer has ended after %s", found)
}

// span is the messages whose numbers are at least from and below to. Dead letters have a reason.
type span struct {
	from, to int
	reason   string
}

func (s span) count() int { return s.to - s.from }

func (s span) String() string {
	return strings.TrimSpace(fmt.Sprintf("%d-%d %s", s.from, s.to-1, s.reason))
}

// contents is the messages of a queue, in order.
type contents []span

func (c contents) with(s span) contents {
	last := len(c) - 1
	switch {
	case s.count() == 0:
	case last >= 0 && c[last].to == s.from && c[last].reason == s.reason:
		c[last].to = s.to
	default:
		c = append(c, s)
	}
	return c
}
