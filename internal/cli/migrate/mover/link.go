package mover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/amqpdial"
)

const (
	heartbeat   = 10 * time.Second
	dialTimeout = 30 * time.Second
	// lockTimeout outlasts the three heartbeat intervals in which a broker notices a dead connection.
	lockTimeout  = 4 * heartbeat
	pollInterval = 50 * time.Millisecond
	closeTimeout = 5 * time.Second
)

// classic declares a classic queue regardless of the virtual host's default type.
var classic = amqp.Table{"x-queue-type": "classic"}

// proxyHeader is the header of the PROXY protocol for a connection that has not come through a load balancer.
const proxyHeader = "PROXY UNKNOWN\r\n"

// broker says how to connect to the source or the target.
type broker struct {
	role    string // "source" or "target"
	url     string
	proxied bool // the listener requires a PROXY header
}

func (m *Mover) sourceBroker() broker { return broker{"source", m.Source, m.SourceProxied} }
func (m *Mover) targetBroker() broker { return broker{"target", m.Target, m.TargetProxied} }

// link is a connection to the source or the target, with one channel.
type link struct {
	*amqp.Channel
	role    string // "source" or "target"
	conn    *amqp.Connection
	closed  chan *amqp.Error // why the broker closed the channel
	unwatch func() bool
}

// dial connects to a virtual host. The socket is closed when ctx ends, which fails every blocked call.
func dial(ctx context.Context, b broker, vhost string) (*link, error) {
	l := &link{role: b.role, unwatch: func() bool { return false }}
	connect := func(network, address string) (net.Conn, error) {
		socket, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		l.unwatch = context.AfterFunc(ctx, func() { _ = socket.Close() })
		err = socket.SetDeadline(time.Now().Add(dialTimeout)) // the client clears it after the handshake
		if err == nil && b.proxied {
			_, err = socket.Write([]byte(proxyHeader))
		}
		if err != nil {
			_ = socket.Close()
			return nil, err
		}
		return socket, nil
	}
	var err error
	l.conn, err = amqpdial.Dial(b.url, amqp.Config{
		Vhost: vhost, Heartbeat: heartbeat, Dial: connect,
		Properties: amqp.Table{"product": "amqpd migrate", "connection_name": "amqpd migrate", "amqpd.moved": true},
	}, nil)
	if err != nil {
		return nil, l.explain(err)
	}
	if err := l.reopen(); err != nil {
		l.close()
		return nil, l.explain(err)
	}
	return l, nil
}

// ErrLogin means that a broker refuses a user name or password.
var ErrLogin = errors.New("the user name or password is refused")

// CheckLogin logs in to a broker, whose role is "source" or "target". The user needs no access to any virtual host.
func CheckLogin(ctx context.Context, role, url string) error {
	l, err := dial(ctx, broker{role: role, url: url}, "/")
	switch {
	case err == nil:
		l.close()
	case errors.Is(err, amqp.ErrCredentials):
		return ErrLogin
	case errors.Is(err, amqp.ErrVhost), hasCode(err, amqp.NotAllowed):
		return nil
	}
	return err
}

// reopen replaces the channel, which a broker closes when it refuses a command.
func (l *link) reopen() error {
	ch, err := l.conn.Channel()
	if err == nil {
		l.Channel, l.closed = ch, ch.NotifyClose(make(chan *amqp.Error, 1))
	}
	return err
}

// close closes the connection. It closes the channel first, so that the broker has requeued
// unacknowledged messages before it releases the lock.
func (l *link) close() {
	timeout := time.AfterFunc(closeTimeout, func() { _ = l.conn.CloseDeadline(time.Now()) })
	defer timeout.Stop()
	if l.Channel != nil {
		_ = l.Close()
	}
	_ = l.conn.CloseDeadline(time.Now().Add(closeTimeout))
	l.unwatch()
}

// explain adds the node's role to an error, and replaces amqp.ErrClosed with the broker's reason.
func (l *link) explain(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, amqp.ErrClosed) && l.closed != nil {
		select {
		case reason := <-l.closed:
			if reason != nil {
				err = reason
			}
		case <-time.After(closeTimeout):
		}
	}
	if amqpdial.IsUnreadable(err) {
		err = amqpdial.ErrUnreadableHeaders
	}
	return fmt.Errorf("the %s: %w", l.role, err)
}

// hasCode reports whether err is a broker's error with the given reply code.
func hasCode(err error, code int) bool {
	refusal := (*amqp.Error)(nil)
	return errors.As(err, &refusal) && refusal.Code == code
}

// inspect returns the number of ready messages and consumers. It also renews the queue's x-expires.
func (l *link) inspect(name string) (amqp.Queue, error) {
	q, err := l.QueueDeclarePassive(name, false, false, false, false, nil)
	return q, l.explain(err)
}

// exists reports whether a queue exists. It may replace the channel.
func (l *link) exists(name string) (bool, error) {
	_, err := l.inspect(name)
	if hasCode(err, amqp.NotFound) {
		return false, l.explain(l.reopen())
	}
	return err == nil, err
}

// lock declares an exclusive queue, and waits while another connection has it. The queue gets a
// consumer, on a channel of its own, so that no policy can make it expire.
func (l *link) lock(ctx context.Context, name string) error {
	for deadline := time.Now().Add(lockTimeout); ; {
		ch, err := l.conn.Channel()
		if err == nil {
			_, err = ch.QueueDeclare(name, false, false, true, false, classic)
		}
		if err == nil {
			_, err = ch.Consume(name, "", true, false, false, false, nil)
		}
		switch {
		case !hasCode(err, amqp.ResourceLocked):
			return l.explain(err)
		case time.Now().After(deadline):
			return l.explain(errors.New("another run of amqpd migrate is moving this queue"))
		}
		if err := pause(ctx, 4*pollInterval); err != nil {
			return err
		}
	}
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
