package bench

import (
	"cmp"
	"encoding/binary"
	"errors"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/amqpclient/client10"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
)

// settledCredit is the credit of a link whose deliveries need no acknowledgement.
const settledCredit = 20_000

func (c *conn) logIn10(uri *amqp091.URI) (err error) {
	c.session, err = client10.Open(c.nc, client10.Options{User: uri.Username, Password: uri.Password, Hostname: "vhost:" + uri.Vhost, Name: "amqpd bench"})
	if err == nil && c.session.Peer.IdleTimeout > 0 {
		c.keepAlive(time.Duration(c.session.Peer.IdleTimeout) * time.Millisecond / 2)
	}
	return err
}

// keepAlive sends heartbeats until the connection ends. A client of AMQP 1.0 cannot decline them.
func (c *conn) keepAlive(interval time.Duration) {
	time.AfterFunc(interval, func() {
		if _, err := c.nc.Write([]byte(frame.Heartbeat)); err == nil {
			c.keepAlive(interval)
		}
	})
}

func (c *conn) attach(kind frame.Kind, address string, settled bool) (*client10.Link, error) {
	_ = c.nc.SetDeadline(time.Now().Add(replyTimeout))
	defer func() { _ = c.nc.SetDeadline(time.Time{}) }()
	return c.session.Attach("", frame.Terminus{Kind: kind, Address: address}, settled)
}

// read10 passes frames to the session until the connection ends. It calls idle before each read.
func (c *conn) read10(idle func()) (err error) {
	for f, size := new(frame.Frame), 0; err == nil; {
		switch size, err = f.Parse(c.buf[c.at:], client10.FrameMax); {
		case err != nil:
		case size > len(c.buf)-c.at:
			idle()
			err = c.fill()
		default:
			c.at += size
			err = c.session.Handle(f)
		}
	}
	return err
}

func (t *topology) address(key int) string {
	if t.exchange() == "" {
		return "/queues/" + t.key(key)
	}
	return "/exchanges/" + t.exchange() + "/" + t.key(key)
}

// prepare10 encodes the messages, and attaches their link. With several keys, each message has its address. Only the
// transfers are encoded later, because each has an ID of its own.
func (p *producer) prepare10(keys []int, body []byte) (err error) {
	r, target := p.run, ""
	if len(keys) == 1 {
		target = r.address(keys[0])
	}
	for i := 0; p.needsMessage(i, keys); i++ {
		p.frames = amqp10.AppendComposite(p.frames, amqp10.SectionHeader, r.Persistent)
		if target == "" {
			p.frames = amqp10.AppendComposite(p.frames, amqp10.SectionProperties, nil, nil, r.address(keys[i%len(keys)]))
		}
		p.frames = amqp10.Append(amqp10.AppendDescriptor(p.frames, amqp10.SectionData), body)
		p.stamps, p.ends = append(p.stamps, len(p.frames)-len(body)), append(p.ends, len(p.frames))
	}
	p.link, err = p.attach(frame.KindTarget, target, r.Confirm == 0)
	p.session.Wait = func() error {
		if _, open := <-p.read; !open {
			return errClosed
		}
		return nil
	}
	return err
}

// write10 sends the messages in frames[start:end], of which the first has the given index.
func (p *producer) write10(i, start, end int) error {
	for ; start < end; start, i = p.ends[i], i+1 {
		if err := p.link.Send(p.frames[start:p.ends[i]]); err != nil {
			return err
		}
	}
	return p.session.Flush()
}

func (p *producer) readOutcomes(latency *recorder) error {
	p.session.Answered = func(first, last uint64, outcome frame.Kind, _ *frame.Error) {
		p.settle(latency, p.readAt, int64(first)-1, int64(last), outcome == frame.KindAccepted)
	}
	return p.read10(func() { signal(p.read) })
}

// subscribe10 attaches a link to each queue, and gives it credit.
func (c *consumer) subscribe10(queues []int) error {
	for _, queue := range queues {
		l, err := c.attach(frame.KindSource, "/queues/"+c.run.queue(queue), c.run.Prefetch == 0)
		if err != nil {
			return err
		}
		c.granted = append(c.granted, uint64(cmp.Or(c.run.Prefetch, settledCredit)))
		if err := c.session.Write(l.AppendGrant(nil, c.granted[l.Handle])); err != nil {
			return err
		}
	}
	return nil
}

// consume10 accepts perAck deliveries at a time, and renews a link's credit by a tenth at a time.
func (c *consumer) consume10(latency *recorder, perAck uint64) error {
	r := c.run
	perGrant := uint64(max(cmp.Or(r.Prefetch, settledCredit)/10, 1))
	var out []byte
	var first uint32 // the ID of the first delivery that is not accepted
	c.session.Delivered = func(l *client10.Link, id uint32, message []byte) error {
		if len(message) < r.Size {
			return errors.New("the broker delivered a foreign message")
		}
		if r.Rate > 0 {
			r.record(latency, time.Duration(binary.BigEndian.Uint64(message[len(message)-r.Size:])), c.readAt)
		}
		n := uint64(c.delivered.Add(1))
		if (n-1)%perAck == 0 {
			first = id
		}
		out = out[:0]
		if r.Prefetch > 0 && n%perAck == 0 {
			out = client10.AppendAccepted(out, first, id)
		}
		c.granted[l.Handle]++
		if total := c.granted[l.Handle]; total%perGrant == 0 {
			out = l.AppendGrant(out, total)
		}
		if len(out) == 0 {
			return nil
		}
		return c.session.Write(out)
	}
	return c.read10(func() {})
}
