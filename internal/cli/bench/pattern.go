package bench

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"amqpd/amqp"
)

// In a pattern, a producer sends one message at a time. What it then waits for counts as the confirm.
const (
	patternRPC     = "rpc"     // the consumer's reply
	patternTx      = "tx"      // the commit
	patternConnect = "connect" // the end of a connection that was opened for the message
)

// replyQueue is the pseudo queue of RabbitMQ's direct reply-to.
const replyQueue = "amq.rabbitmq.reply-to"

// CheckPattern is the part of Check that tells whether the scenario's pattern goes with its other settings.
func (s *Scenario) CheckPattern() error {
	switch {
	case s.Pattern != "" && (s.Protocol != protocol091 || s.Confirm != 1):
		return fmt.Errorf("the scenario %s needs --protocol amqp091 and --confirm 1", s.Name)
	case s.Pattern == patternRPC && (s.Consumers == 0 || s.Exchange == "fanout" || s.QueueType == "stream"):
		return fmt.Errorf("the scenario %s needs one reply to each request: a consumer, and neither a fanout nor a stream", s.Name)
	}
	return nil
}

// askForAnswers makes the broker send what the producer waits for.
func (p *producer) askForAnswers() error {
	switch {
	case p.run.Confirm == 0:
		return nil
	case p.run.Pattern == patternRPC:
		return p.call(amqp.BasicConsume{Queue: replyQueue, NoAck: true}, amqp.MethodBasicConsumeOk)
	case p.run.Pattern == patternTx:
		return p.call(amqp.TxSelect{}, amqp.MethodTxSelectOk)
	}
	return p.call(amqp.ConfirmSelect{}, amqp.MethodConfirmSelectOk)
}

// reply answers the request that has the given content header, with an empty message.
func (c *consumer) reply(header []byte) error {
	h, err := amqp.ParseHeader(header)
	if err != nil {
		return err
	}
	request, err := amqp.ParseProperties(h.Flags, h.Props)
	if err != nil {
		return err
	}
	frames := amqp.BasicPublish{RoutingKey: string(request.ReplyTo)}.Append(nil, channel)
	_, err = c.nc.Write(amqp.AppendHeaderFrame(frames, channel, amqp.AppendHeaderPayload(nil, 0, new(amqp.PropertyList))))
	return err
}

// publishApart sends a message as a web request does: it connects, checks the queue, awaits the confirm and closes.
func (p *producer) publishApart(ctx context.Context, frames []byte) error {
	r := p.run
	c, err := r.broker.dial(ctx, r.broker.ProducersAt, protocol091)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = c.nc.Close() })()
	taken, err := c.publishConfirmed(r.queue(0), frames)
	if c.blocked {
		r.blocked.Store(true)
	}
	c.skipTimeWait()
	c.close()
	if err != nil {
		return err
	}
	latency := recorder{to: &r.confirmLatency}
	p.settle(&latency, time.Now(), 0, p.sent.Load(), taken)
	latency.flush()
	return nil
}

// publishConfirmed publishes the first message of a connection, and reports whether the broker took it.
func (c *conn) publishConfirmed(queue string, frames []byte) (taken bool, err error) {
	if err := c.call(amqp.QueueDeclare{Queue: queue, Passive: true}, amqp.MethodQueueDeclareOk); err != nil {
		return false, err
	}
	if err := c.call(amqp.ConfirmSelect{}, amqp.MethodConfirmSelectOk); err != nil {
		return false, err
	}
	_, err = c.nc.Write(frames)
	var id amqp.MethodID
	for err == nil && id != amqp.MethodBasicAck && id != amqp.MethodBasicNack {
		_, id, _, err = c.next()
	}
	return id == amqp.MethodBasicAck, err
}

// skipTimeWait frees the local port as soon as the socket closes. Otherwise a run would use up all ports in seconds.
func (c *conn) skipTimeWait() {
	nc := c.nc
	if secure, is := nc.(*tls.Conn); is {
		nc = secure.NetConn()
	}
	if tcp, is := nc.(*net.TCPConn); is {
		_ = tcp.SetLinger(0)
	}
}
