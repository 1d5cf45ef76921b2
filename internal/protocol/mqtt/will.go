package mqtt

import (
	"bytes"
	"time"

	"amqpd/internal/protocol"
)

// will is the message that is published if the connection ends without a normal DISCONNECT. It owns its bytes.
type will struct {
	incoming
}

func (c *conn) readWill(r *reader, flags byte) *will {
	w := &will{incoming{qos: (flags & connectWillQoS) >> 3, retain: flags&connectWillRetain != 0}}
	w.props = c.properties(r, inWill)
	w.props.raw, w.topic, w.payload = bytes.Clone(w.props.raw), bytes.Clone(r.text()), bytes.Clone(r.binary())
	if err := w.check(); err != nil {
		r.fail(err)
	}
	return w
}

// admitWill refuses a will that the virtual host has no room for. w may be nil.
func (c *conn) admitWill(w *will) error {
	if w == nil {
		return nil
	}
	if quota := protocol.SizeQuotaOf(c.broker); quota != nil {
		return quota.AdmitWill(len(w.topic) + len(w.props.raw) + len(w.payload))
	}
	return nil
}

// sendWill publishes the will, or leaves it to the broker if it has a delay and the session lasts.
func (c *conn) sendWill() error {
	w := c.will
	if w == nil {
		return nil
	}
	delay := time.Duration(min(w.props.get(propWillDelay).number, c.session.expiry)) * time.Second
	if w.props.has(propMessageExpiry) {
		w.expires = protocol.Now().Add(delay + w.lifetime())
	}
	c.in.scratch = nil // the reader may be in the middle of a Decode
	p, header := c.encode(&w.incoming)
	table, r := c.broker.Table(), c.retainedForm(&w.incoming, p, header)
	if !w.retain {
		r.Topic = ""
	}
	if delay > 0 {
		return table.DelayWill(r, delay)
	}
	ch, err := c.channel(plainChannel)
	if err != nil { // a limit on channels is reached, and the table needs none
		if err := table.DelayWill(r, 0); err != nil {
			return err
		}
		return table.EndWill(true)
	}
	var unretained error
	if w.retain {
		unretained = table.Retain(r)
	}
	if err := ch.Publish(p, header, w.payload); err != nil {
		return err
	}
	return unretained
}
