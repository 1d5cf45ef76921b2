package bench

import (
	"bufio"
	"net"
	"strings"

	"amqpd/amqp"
)

// floorClient is a client's connection to a floor. Failed writes are ignored, because the client reports them.
type floorClient struct {
	*floor
	conn    net.Conn
	commits chan []byte // their replies

	channels               int
	transacted, confirming bool
	published              uint64
	delivery, acked        map[uint16][]byte // by channel; a committed acknowledgement is followed by a delivery
}

func (f *floor) serve(conn net.Conn) {
	defer conn.Close()
	c := &floorClient{floor: f, conn: conn, commits: make(chan []byte, 64), delivery: map[uint16][]byte{}, acked: map[uint16][]byte{}}
	defer close(c.commits)
	go c.commitTogether()
	in := bufio.NewReaderSize(conn, 1<<16)
	_, _ = in.Discard(8)
	c.write(amqp.ConnectionStart{VersionMinor: 9, Mechanisms: "PLAIN", Locales: "en_US"}.Append(nil, 0))
	frames := bufio.NewScanner(in)
	var frame amqp.Frame
	frames.Split(func(b []byte, _ bool) (n int, token []byte, err error) {
		frame, n, err = amqp.ParseFrame(b, 1<<15)
		if n == 0 {
			return 0, nil, nil
		}
		return n, b[:n], err
	})
	for frames.Scan() {
		if frame.Type == amqp.FrameMethod {
			id, args := amqp.SplitMethod(frame.Payload)
			c.method(frame.Channel, id, args)
		}
	}
}

func (c *floorClient) write(frames []byte) { _, _ = c.conn.Write(frames) }

func (c *floorClient) method(ch uint16, id amqp.MethodID, args []byte) {
	switch id {
	case amqp.MethodConnectionTuneOk:
	case amqp.MethodConnectionStartOk:
		c.write(amqp.ConnectionTune{}.Append(nil, 0))
	case amqp.MethodBasicPublish:
		c.publish(ch, args)
	case amqp.MethodBasicConsume:
		c.consume(ch, args)
	case amqp.MethodBasicAck:
		c.acked[ch] = c.delivery[ch]
		if !c.transacted {
			c.atLeader(tellAck)
		}
	case amqp.MethodTxCommit:
		replies := append(amqp.TxCommitOk{}.Append(nil, ch), c.acked[ch]...)
		if c.channels > 1 {
			c.commits <- replies
			return
		}
		c.commit()
		c.write(replies)
	default:
		c.perform(id)
		c.write(amqp.NewMethod(id+1).Append(nil, ch)) // a reply has the next number
	}
}

// perform does the work of a method whose reply is empty.
func (c *floorClient) perform(id amqp.MethodID) {
	switch id {
	case amqp.MethodChannelOpen:
		c.channels++
	case amqp.MethodTxSelect:
		c.transacted = true
	case amqp.MethodConfirmSelect:
		c.confirming = true
	case amqp.MethodQueueBind, amqp.MethodQueueUnbind:
		c.atLeader(askDefine)
	case amqp.MethodQueueDeclare, amqp.MethodBasicCancel: // of a temporary queue, which a single node does not store
		if c.count > 1 {
			c.atLeader(askDefine)
		}
	}
}

// consumerOf returns the consumer of a queue. Queues of replies belong to consumer 1.
func consumerOf(queue string) byte {
	switch {
	case strings.HasSuffix(queue, servedAtFirst):
		return 0
	case strings.HasSuffix(queue, servedAtThird):
		return 2
	}
	return 1
}

func (c *floorClient) publish(ch uint16, args []byte) {
	if c.transacted {
		return
	}
	var m amqp.BasicPublish
	check(0, m.Parse(args))
	if strings.HasSuffix(m.RoutingKey, withPublishers) { // it has no consumer
		return
	}
	if !c.confirming {
		c.atLeader(consumerOf(m.RoutingKey))
		return
	}
	c.atLeader(consumerOf(m.RoutingKey), askSync)
	c.published++
	c.write(amqp.BasicAck{DeliveryTag: c.published}.Append(nil, ch))
}

func (c *floorClient) consume(ch uint16, args []byte) {
	var m amqp.BasicConsume
	check(0, m.Parse(args))
	method := amqp.BasicDeliver{ConsumerTag: m.ConsumerTag, DeliveryTag: 1}.Append(nil, ch)
	delivery := amqp.AppendHeaderFrame(method, ch, []byte{1: 60, 13: 0})
	c.delivery[ch] = delivery
	c.consumers[consumerOf(m.Queue)].Store(new(func() { c.write(delivery) }))
	c.write(amqp.BasicConsumeOk{ConsumerTag: m.ConsumerTag}.Append(nil, ch))
	if c.transacted {
		c.write(delivery)
	}
}

// commitTogether answers all waiting commits of the channels after one sync on each node.
func (c *floorClient) commitTogether() {
	for replies := range c.commits {
		for len(c.commits) > 0 {
			replies = append(replies, <-c.commits...)
		}
		c.commit()
		c.write(replies)
	}
}
