package broker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"amqpd/broker/internal/tenant"
	"amqpd/protocol"
)

// metering is a connection's state under the quotas of its virtual host and user.
type metering struct {
	meter      *tenant.Meter // nil if none applies
	generation uint64        // of the quotas when meter was set
	blocked    atomic.Bool   // see tenant.Hold
}

// errClosedInHold ends the wait for a quota when a posted function has closed the connection.
var errClosedInHold = errors.New("the connection is closing")

// awaitQuotas stops reading from a publisher until its quotas allow the next message.
func (c *conn) awaitQuotas(hold func(tenant.Hold) error) error {
	m := &c.metering
	if g := c.b.tenants.Generation(); g != m.generation && !c.origin.relayed {
		m.meter, m.generation = c.b.tenants.Meter(m.meter, c.vhost.name, c.login.user.Name), g
	}
	if m.meter == nil {
		return nil
	}
	err := m.meter.Admit(hold, c.isWorker)
	if m.blocked.Swap(false) {
		c.notifyUnblocked()
	}
	if errors.Is(err, errClosedInHold) {
		return nil
	}
	return err
}

// isWorker reports whether the client has deliveries to acknowledge, or is between two of them.
func (c *conn) isWorker() bool {
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	for _, ch := range c.channels {
		if ch.unacked.live > 0 || ch.counts[Deliver] > 0 && len(ch.consumers)+len(ch.remote) > 0 {
			return true
		}
	}
	return false
}

func (c *conn) holdForQuota(h tenant.Hold) error {
	if h.Blocked { // the input of a client that is only slowed is read even after it has disconnected
		c.metering.blocked.Store(true)
		c.notifyBlocked(h.Reason())
		defer c.watchPeer()()
	}
	c.endBatch()
	c.in.ReleaseClaim() // or the large messages of other tenants would wait too
	c.noteBlocked(h.Blocked)
	if err := c.hold(h.Ready); err != nil || c.state != closing {
		return err
	}
	return errClosedInHold
}

// chargeQuotas counts a publish of a connection that has a meter.
func (c *conn) chargeQuotas(messages, bytes int) {
	if c.metering.meter.Charge(messages, bytes) {
		return
	}
	if r, ok := c.codec.(protocol.Readmitter); ok {
		r.Readmit()
	}
}

// ErrQuota means that a quota of the virtual host or the user does not allow a publish now.
var ErrQuota = errors.New("the message was not published")

// AwaitQuotas counts a message against the quotas, before a call of Publish. It waits for a rate until ctx is done,
// and does not wait for a full virtual host. The error then wraps ErrQuota. A user who may not write to the exchange
// gets the error of Publish, and so cannot use up the rate of those who may.
func (a *Agent) AwaitQuotas(ctx context.Context, msg *Message) error {
	m := a.b.tenants.Meter(nil, a.vhost.name, a.user.Name)
	if m == nil {
		return nil
	}
	err := a.withChannel(func(ch *channel) error {
		_, err := ch.c.writable(msg.Exchange)
		return err
	})
	if err != nil {
		return err
	}
	defer m.Settle()
	err = m.Admit(func(h tenant.Hold) error {
		if !h.Blocked {
			select {
			case <-h.Ready:
				return nil
			case <-ctx.Done():
			}
		}
		return fmt.Errorf("%w: %s", ErrQuota, h.Reason())
	}, nil)
	if err == nil {
		m.Charge(1, len(msg.Body)+storedOverhead)
	}
	return err
}

// HeldByQuotas returns for how long a virtual host's quotas have held publishers on this node.
func (b *Broker) HeldByQuotas(vhost string) time.Duration { return b.tenants.Held(vhost) }

// tenantHost is the broker as a tenant.Host.
type tenantHost struct{ b *Broker }

func (h tenantHost) StoredBytes() map[string]int64 {
	h.b.updateQueueTotals()
	stored := map[string]int64{}
	for _, v := range h.b.allVhosts() {
		if n := v.diskUse(nil).Bytes(); n > 0 {
			stored[v.name] = n
		}
	}
	return stored
}
