package differential

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/test/internal/must"
)

const frameMax = 131072

// client is an AMQP 0-9-1 connection with one channel. It reads only while it waits for a reply, so after a round trip
// it has recorded all that the broker sent before. I/O errors go to session.err, and turn further calls into no-ops.
type client struct {
	s        *session
	name     string
	addr     string
	confirms bool

	conn net.Conn
	in   *bufio.Reader
	channel
}

// channel is what a client forgets when its channel closes.
type channel struct {
	consumers   map[string]*amqp.BasicConsume // by tag
	held        []delivery                    // not yet settled
	uncommitted []delivery                    // settled in the open transaction
	transacted  bool
}

type delivery struct {
	queue string
	tag   uint64
}

func (c *client) connect() {
	conn, err := net.Dial("tcp", c.addr)
	if c.s.failed(err) {
		return
	}
	c.conn, c.in = conn, bufio.NewReader(conn)
	c.write([]byte("AMQP\x00\x00\x09\x01"))
	c.reply()
	properties := table(object{"capabilities": object{"consumer_cancel_notify": true, "basic.nack": true}})
	c.write((&amqp.ConnectionStartOk{ClientProperties: properties, Mechanism: "PLAIN", Response: "\x00guest\x00guest"}).Append(nil, 0))
	c.reply()
	c.write((&amqp.ConnectionTuneOk{ChannelMax: 1, FrameMax: frameMax}).Append(nil, 0))
	c.write((&amqp.ConnectionOpen{VirtualHost: c.s.vhost}).Append(nil, 0))
	c.reply()
	c.openChannel()
}

// disconnect closes the socket without a word.
func (c *client) disconnect() {
	if c.conn != nil {
		c.conn.Close()
	}
}

func (c *client) openChannel() {
	c.channel = channel{consumers: map[string]*amqp.BasicConsume{}}
	c.call(&amqp.ChannelOpen{})
	if c.confirms {
		c.call(&amqp.ConfirmSelect{})
	}
}

func (c *client) write(frames []byte) {
	if c.s.err != nil {
		return
	}
	c.conn.SetDeadline(time.Now().Add(must.Timeout))
	_, err := c.conn.Write(frames)
	c.s.failed(err)
}

func (c *client) send(m amqp.Method) { c.write(m.Append(nil, 1)) }

// call returns the reply to m, or nil if the broker has closed the channel instead.
func (c *client) call(m amqp.Method) amqp.Method {
	c.send(m)
	return c.reply()
}

// readFrame returns the next frame's payload, or nil after an error.
func (c *client) readFrame() []byte {
	if c.s.err != nil {
		return nil
	}
	header, err := c.in.Peek(amqp.FrameOverhead)
	if c.s.failed(err) {
		return nil
	}
	raw := make([]byte, amqp.FrameSize(header))
	_, err = io.ReadFull(c.in, raw)
	frame, _, malformed := amqp.ParseFrame(raw, frameMax)
	if c.s.failed(cmp.Or(err, malformed)) {
		return nil
	}
	return frame.Payload
}

// reply records what arrives until a method that answers the client. It replaces what the broker closes, and returns nil then.
func (c *client) reply() amqp.Method {
	for payload := c.readFrame(); payload != nil; payload = c.readFrame() {
		id, args := amqp.SplitMethod(payload)
		m := amqp.NewMethod(id)
		c.s.failed(m.Parse(args))
		switch m := m.(type) {
		case *amqp.BasicDeliver:
			consumer := c.consumers[m.ConsumerTag]
			if consumer == nil {
				c.s.failed(fmt.Errorf("a delivery for the unknown consumer %s", m.ConsumerTag))
				return nil
			}
			c.s.received(m.ConsumerTag, consumer.Queue, c.content(m.Exchange, m.RoutingKey, m.Redelivered))
			c.hold(consumer.Queue, m.DeliveryTag, consumer.NoAck)
		case *amqp.BasicReturn:
			c.s.received(c.name+" "+m.ReplyText, "", c.content(m.Exchange, m.RoutingKey, false))
		case *amqp.BasicCancel:
			c.s.saw(m.ConsumerTag, "cancelled")
			delete(c.consumers, m.ConsumerTag)
		case *amqp.ChannelClose:
			c.s.saw(c.name, fmt.Sprint("channel closed with ", m.ReplyCode))
			c.send(&amqp.ChannelCloseOk{})
			c.openChannel()
			return nil
		case *amqp.ConnectionClose:
			c.s.failed(fmt.Errorf("connection closed: %s", m.ReplyText))
		default:
			return m
		}
	}
	return nil
}

// content reads a message. Its headers and properties become fields alike.
func (c *client) content(exchange, key string, redelivered bool) object {
	header, err := amqp.ParseHeader(c.readFrame())
	c.s.failed(err)
	p, err := amqp.ParseProperties(header.Flags, header.Props)
	c.s.failed(err)
	headers, err := amqp.ParseTable(p.Headers)
	c.s.failed(err)
	m := objectOf(headers)
	m["body"], m["redelivered"] = string(c.readFrame()), redelivered
	m["exchange"], m["key"] = exchange, key
	m["mode"], m["priority"], m["expiration"] = p.DeliveryMode, p.Priority, string(p.Expiration)
	return m
}

// hold keeps held sorted by queue first, because deliveries from different queues may arrive in any order.
func (c *client) hold(queue string, tag uint64, noAck bool) {
	if noAck {
		return
	}
	c.held = append(c.held, delivery{queue, tag})
	slices.SortFunc(c.held, func(a, b delivery) int { return cmp.Or(cmp.Compare(a.queue, b.queue), cmp.Compare(a.tag, b.tag)) })
}

func (c *client) publish(m *amqp.BasicPublish, p *amqp.PropertyList, body string) {
	frames := amqp.AppendHeaderFrame(m.Append(nil, 1), 1, amqp.AppendHeaderPayload(nil, uint64(len(body)), p))
	c.write(amqp.AppendBodyFrames(frames, 1, []byte(body), frameMax))
	if c.confirms {
		c.s.saw("confirm", fmt.Sprintf("%T", c.reply()))
	}
}

// get reports whether the queue had a message.
func (c *client) get(queue string, noAck bool) bool {
	ok, is := c.call(&amqp.BasicGet{Queue: queue, NoAck: noAck}).(*amqp.BasicGetOk)
	if !is {
		return false
	}
	m := c.content(ok.Exchange, ok.RoutingKey, ok.Redelivered)
	m["left"] = ok.MessageCount
	c.s.received("get", queue, m)
	c.hold(queue, ok.DeliveryTag, noAck)
	return true
}

// settle sends the method for the nth held message, and if possible and wanted for those before it.
func (c *client) settle(n int, multiple bool, method func(tag uint64, multiple bool) amqp.Method) {
	if len(c.held) == 0 {
		return
	}
	last := n % len(c.held)
	first := last
	multiple = multiple && c.held[0].queue == c.held[len(c.held)-1].queue
	if multiple {
		first = 0
	}
	c.send(method(c.held[last].tag, multiple))
	if c.transacted {
		c.uncommitted = append(c.uncommitted, c.held[first:last+1]...)
	}
	c.held = slices.Delete(c.held, first, last+1)
}

// consumesFrom returns the lowest tag of the client's consumers on a queue, or "".
func (c *client) consumesFrom(queue string) string {
	for _, tag := range slices.Sorted(maps.Keys(c.consumers)) {
		if c.consumers[tag].Queue == queue {
			return tag
		}
	}
	return ""
}

// uses reports whether the client consumes from a queue or holds messages of it.
func (c *client) uses(queue string) bool {
	holds := slices.ContainsFunc(slices.Concat(c.held, c.uncommitted), func(d delivery) bool { return d.queue == queue })
	return holds || c.consumesFrom(queue) != ""
}
