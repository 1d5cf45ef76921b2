package mover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// This file has what differs when the target is a RabbitMQ.

const (
	// headerExchange holds the exchange that a message was published to, because RabbitMQ delivers it with another.
	headerExchange = "x-amqpd-exchange"
	// headerType holds a type with which a stream of RabbitMQ would not take the message.
	headerType = "x-amqpd-type"
	// countTimeout is how long a queue's length may lag behind a commit.
	countTimeout = 2 * time.Second
	// annotationBytes is a generous allowance for what RabbitMQ stores with a message besides its properties.
	annotationBytes = 256
)

var errDropped = errors.New("the queue on the target has not kept all of the last batch, which therefore stays on the source; " +
	"check its limits and plugins there, and stop clients that use basic.get")

// bindExchange declares a fanout exchange that leads only to the queue. Through it a message keeps its routing key, by
// which it would be dead-lettered, and its CC header routes it nowhere else. The default exchange offers neither.
func (t *target) bindExchange() error {
	name := t.queue.Checkpoint()
	err := t.ExchangeDeclare(name, amqp.ExchangeFanout, true, false, false, false, nil)
	if err != nil {
		return t.explain(err)
	}
	return t.explain(t.QueueBind(t.queue.Name, "", name, false, nil))
}

// route returns the exchange, routing key and content with which to publish a delivery on the target.
func (t *target) route(d *amqp.Delivery) (exchange, key string, p amqp.Publishing) {
	if !t.rabbitMQ {
		return "", t.queue.Name, republished(d)
	}
	_, hasCC := d.Headers["CC"]
	_, hasBCC := d.Headers["BCC"]
	if d.Exchange == "" && d.RoutingKey == t.queue.Name && !hasCC && !hasBCC {
		return "", t.queue.Name, publishing(d, d.Headers)
	}
	headers := amqp.Table{headerExchange: d.Exchange} // the header of an earlier move wins
	maps.Copy(headers, d.Headers)
	return t.queue.Checkpoint(), d.RoutingKey, publishing(d, headers)
}

// makeStorable changes what makes RabbitMQ close the connection when it converts a message for a stream.
func makeStorable(d *amqp.Delivery) {
	withoutDecimals(d.Headers)
	// RabbitMQ 4 parses a body of this type, which must begin with a data, sequence or value section.
	head := string(d.Body[:min(3, len(d.Body))])
	if d.Type == "amqp-1.0" && head != "\x00\x53\x75" && head != "\x00\x53\x76" && head != "\x00\x53\x77" {
		d.Headers[headerType] = d.Type
		d.Type = ""
	}
}

// withoutDecimals returns a header's value with its decimals as strings. It changes tables and arrays in place.
func withoutDecimals(value any) any {
	switch v := value.(type) {
	case amqp.Decimal:
		divisor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(v.Scale)), nil)
		return new(big.Rat).SetFrac(big.NewInt(int64(v.Value)), divisor).FloatString(int(v.Scale))
	case amqp.Table:
		for key := range v {
			v[key] = withoutDecimals(v[key])
		}
	case []any:
		for i := range v {
			v[i] = withoutDecimals(v[i])
		}
	}
	return value
}

// weight returns at least the bytes that a delivery counts towards the target's max-length-bytes.
func (q *Queue) weight(d *amqp.Delivery) int {
	if !q.CountsProperties {
		return len(d.Body)
	}
	texts := fmt.Sprint(d.Exchange, d.RoutingKey, d.ContentType, d.ContentEncoding, d.CorrelationId, d.ReplyTo, d.Expiration,
		d.MessageId, d.Type, d.UserId, d.AppId)
	return len(d.Body) + len(texts) + 2*len(fmt.Sprintf("%#v", d.Headers)) + annotationBytes
}

// LeastWeight returns the least that a move counts towards FreeBytes for messages whose bodies have the given bytes in all.
func (q Queue) LeastWeight(messages, bytes int) int {
	return bytes + messages*q.weight(&amqp.Delivery{})
}

// checkArrival fails unless the target's queue still exists and has grown by a committed batch. RabbitMQ also commits
// messages that a queue drops. The length proves nothing while messages are consumed or can expire.
func (v *move) checkArrival(ctx context.Context, before amqp.Queue, batch []*amqp.Delivery) error {
	for _, d := range batch {
		v.queue.Expiring = v.queue.Expiring || d.Expiration != ""
	}
	for deadline := time.Now().Add(countTimeout); ; {
		after, err := v.target.inspect(v.queue.Name)
		switch {
		case err != nil:
			return err
		case after.Messages >= before.Messages+len(batch), v.queue.Expiring, before.Consumers+after.Consumers > 0:
			return nil
		case time.Now().After(deadline):
			return errDropped
		}
		err = pause(ctx, pollInterval)
		if err != nil {
			return err
		}
	}
}
