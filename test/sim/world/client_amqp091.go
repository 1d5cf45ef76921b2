package world

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cluster/meta"
)

// onChannel turns work for a channel into work for a socket.
func onChannel(work func(*amqp.Channel) error) func(net.Conn) error { return inVhost("/", work) }

// onChannelOfNode is onChannel for work that must know its node.
func (w *World) onChannelOfNode(work func(*node, *amqp.Channel) error) func(net.Conn) error {
	return func(socket net.Conn) error {
		at := slices.IndexFunc(w.nodes, func(n *node) bool { return n.address(portAMQP) == socket.RemoteAddr().String() })
		return onChannel(func(ch *amqp.Channel) error { return work(w.nodes[at], ch) })(socket)
	}
}

func inVhost(vhost string, work func(*amqp.Channel) error) func(net.Conn) error {
	return func(socket net.Conn) error {
		c, err := openVhost(socket, vhost)
		if err != nil {
			return err
		}
		ch, err := c.Channel()
		if err != nil {
			return err
		}
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		err = work(ch)
		if len(closed) > 0 {
			return <-closed
		}
		return err
	}
}

func openAMQP(socket net.Conn) (*amqp.Connection, error) { return openVhost(socket, "/") }

func openVhost(socket net.Conn, vhost string) (*amqp.Connection, error) {
	return amqp.Open(socket, amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}, Vhost: vhost, Locale: "en_US", Heartbeat: 10 * time.Second,
	})
}

// confirming is onChannel with publisher confirms.
func confirming(work func(*amqp.Channel) error) func(net.Conn) error {
	return onChannel(func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		return work(ch)
	})
}

const contentType = "text/plain"

// priority returns 0 if the flow has none.
func (t *traffic) priority(m *message) uint8 {
	if t.arguments["x-max-priority"] == nil {
		return 0
	}
	return uint8(1 + m.Number%3)
}

func (t *traffic) publishing(m *message) amqp.Publishing {
	m.hasProperties = true
	p := amqp.Publishing{
		DeliveryMode: amqp.Persistent, CorrelationId: strconv.Itoa(m.Number), ContentType: contentType, Priority: t.priority(m),
		Headers: amqp.Table{"flow": t.name}, Body: m.body(),
	}
	if t.headers != nil {
		maps.Copy(p.Headers, t.headers(m))
	}
	if t.expiration != nil {
		p.Expiration = t.expiration(m)
	}
	if m.transient {
		p.DeliveryMode = amqp.Transient
	}
	return p
}

// filler returns a message that belongs to no flow.
func filler(headers amqp.Table) amqp.Publishing {
	return amqp.Publishing{DeliveryMode: amqp.Persistent, Headers: headers}
}

// checkProperties compares a delivery with what was published. Headers that begin with x- are the broker's to change.
func (t *traffic) checkProperties(m *message, d amqp.Delivery) {
	if !m.hasProperties {
		return
	}
	p := t.publishing(m)
	same := d.DeliveryMode == p.DeliveryMode && d.CorrelationId == p.CorrelationId && d.ContentType == p.ContentType && d.Priority == p.Priority
	same = same && d.Expiration == p.Expiration
	same = same && (t.moves || t.forks || d.Exchange == t.exchange && d.RoutingKey == t.name)
	for name, value := range p.Headers {
		same = same && (strings.HasPrefix(name, "x-") || d.Headers[name] == value)
	}
	if !same || !bytes.Equal(d.Body, p.Body) {
		t.w.violate("messages arrive as they were sent", "%v has other properties: %+v", m, d)
	}
}

// publishAndWait returns nil if the message is confirmed.
func (t *traffic) publishAndWait(ch *amqp.Channel, p amqp.Publishing) error {
	confirm, err := ch.PublishWithDeferredConfirm(t.exchange, t.name, true, false, p)
	if err == nil && !confirm.Wait() {
		return errors.New("not confirmed")
	}
	return err
}

// pipeline is the usual publisher, which does not wait for its confirms.
func (t *traffic) pipeline(ch *amqp.Channel) error {
	for m := range t.outgoing() {
		confirm, err := ch.PublishWithDeferredConfirm(t.exchange, t.name, false, false, t.publishing(m))
		if err != nil {
			return err
		}
		go func() { t.answer(m, confirm.Wait()) }()
	}
	return nil
}

func (t *traffic) publishAMQP091(socket net.Conn) error {
	if rand.N(3) > 0 {
		return confirming(t.pipeline)(socket)
	}
	return onChannel(func(ch *amqp.Channel) error {
		return inTurn(ch.Tx, func() error {
			return t.inBatches(func(batch []*message) error { return t.publishInTransaction(ch, batch) })
		})
	})(socket)
}

func (t *traffic) publishInTransaction(ch *amqp.Channel, batch []*message) error {
	return t.transact(batch, func(commit bool) (err error) {
		for _, m := range batch {
			err = errors.Join(err, ch.Publish(t.exchange, t.name, false, false, t.publishing(m)))
		}
		if commit {
			return errors.Join(err, ch.TxCommit())
		}
		return errors.Join(err, ch.TxRollback())
	})
}

// probe reports whether a new connection to the node gets a message confirmed.
func (t *traffic) probe(n *node) bool {
	m := t.newMessage("probe at " + t.w.now().String())
	err := n.visit(portAMQP, 3*time.Second, confirming(func(ch *amqp.Channel) error { return t.publishAndWait(ch, t.publishing(m)) }))
	t.answer(m, err == nil)
	return err == nil
}

// receive passes a queue's deliveries to handle, until that fails or the consumer ends.
func receive(ch *amqp.Channel, queue string, arguments amqp.Table, handle func(amqp.Delivery) error) error {
	if err := ch.Qos(20, 0, false); err != nil {
		return err
	}
	deliveries, err := ch.Consume(queue, "consumer", false, false, false, false, arguments)
	if err != nil {
		return err
	}
	for d := range deliveries {
		if err := handle(d); err != nil {
			return err
		}
	}
	return nil
}

// consume starts a consumer. It requeues the messages for which accept, unless it is nil, returns false.
func (t *traffic) consume(queue string, arguments amqp.Table, accept func(*message, amqp.Delivery) bool) {
	work := onChannel(func(ch *amqp.Channel) error {
		return receive(ch, queue, arguments, func(d amqp.Delivery) error {
			m := t.deliver(d.Body, d.Redelivered)
			t.checkProperties(m, d)
			if accept != nil && !accept(m, d) {
				return t.requeue(m, d)
			}
			t.accept(m)
			return d.Ack(false)
		})
	})
	go func() {
		t.awaitOpening()
		t.w.client("consumer of "+queue, portAMQP, work)
	}()
}

// requeue returns a delivery. Generation 4.3 counts basic.nack apart from basic.reject, so it gets both.
func (t *traffic) requeue(m *message, d amqp.Delivery) error {
	if t.w.plan.generation == "4.3" && m.Number%2 == 0 {
		return d.Nack(false, true)
	}
	return d.Reject(true)
}

// readRecovered consumes messages that a node has set aside. They may be of any flow, and may be repeats.
func (w *World) readRecovered(q *meta.Queue) {
	var arguments amqp.Table
	if q.Kind == "stream" {
		arguments = amqp.Table{"x-stream-offset": "first"}
	}
	w.report.Events["recovered queues"]++
	w.client("reader of "+q.Name, portAMQP, onChannel(func(ch *amqp.Channel) error {
		return receive(ch, q.Name, arguments, func(d amqp.Delivery) error {
			if len(d.Body) > 0 && string(d.Body) != tenantFiller {
				m := w.identify(d.Body)
				if !m.arrived && (!meta.Recovered(q) || !w.confirmedInForcedEra(m)) {
					m.arrived, m.delivered = true, w.now() // a publish that was resent to the new leader may still arrive there
				}
			}
			return d.Ack(false)
		})
	}))
}
