package federation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/amqpclient"
	"amqpd/internal/broker"
	"amqpd/internal/plumbing/pki"
)

// errAgain ends a session that has not failed. The next one begins at once.
var errAgain = errors.New("the link reconnects")

// base is what both kinds of link have.
type base struct {
	*config
	b        *broker.Broker
	owner    *broker.LinkRun
	log      *slog.Logger
	dialer   amqpclient.Dialer
	counters amqpclient.Counters
	current  atomic.Pointer[session] // nil unless the link is running
	logged   string                  // the error or state that was logged last, so that retries do not fill the log
}

// session is a pair of connections.
type session struct {
	up, down *amqpclient.Conn
	downName string           // as this node lists that connection
	pump     *amqpclient.Pump // nil until base.pumpWhile
}

func newBase(b *broker.Broker, log *slog.Logger, secure pki.Options, run *broker.LinkRun) *base {
	c := run.Config.(*config)
	l := &base{
		config: c, b: b, owner: run,
		log:    log.With("vhost", run.Vhost, run.Details["type"], c.local, "upstream", c.name),
		dialer: amqpclient.Dialer{Name: fmt.Sprintf("Federation link (upstream: %s, policy: %s)", c.name, c.policy), Local: b.DialLocal, TLS: secure},
	}
	run.Describe(l.describe)
	return l
}

func (l *base) describe(status *broker.LinkStatus) {
	var pump *amqpclient.Pump
	if s := l.current.Load(); s != nil {
		pump, status.Details["uri"], status.Details["local_connection"] = s.pump, s.up.URI().String(), s.downName
	}
	l.counters.Report(pump, status.Counters, status.Details)
}

// keepConnected runs one session after another until ctx ends.
func (l *base) keepConnected(ctx context.Context, serve func(context.Context, *session) error) {
	if l.refusal != nil {
		l.fail(l.refusal)
		return
	}
	for {
		err := l.connect(ctx, serve)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errAgain) {
			continue
		}
		l.fail(err)
		select {
		case <-time.After(l.reconnectDelay):
		case <-ctx.Done():
			return
		}
	}
}

func (l *base) connect(ctx context.Context, serve func(context.Context, *session) error) error {
	up, err := l.dialer.DialAny(ctx, l.uris)
	if err != nil {
		return err
	}
	defer up.Close()
	s, dialer := &session{up: up}, l.dialer
	dialer.Local = func(user string) (net.Conn, error) {
		nc, err := l.b.DialLocal(user)
		if err == nil {
			s.downName = nc.LocalAddr().String() + " -> " + nc.RemoteAddr().String()
		}
		return nc, err
	}
	if s.down, err = dialer.Dial(ctx, amqpclient.URI{Vhost: l.owner.Vhost}); err != nil {
		return err
	}
	defer func() { s.down.Close() }()
	defer l.current.Store(nil)
	return serve(ctx, s)
}

func (l *base) fail(err error) {
	l.owner.SetState(StateError, err)
	if err.Error() != l.logged {
		l.logged = err.Error()
		l.log.Warn("federation link is down", "error", err)
	}
}

// warn reports a fault that does not end the session.
func (l *base) warn(err error) {
	l.owner.SetState("", err)
	l.log.Warn("federation link has a problem", "error", err)
}

// running reports that a session is set up.
func (l *base) running(s *session) {
	l.current.Store(s)
	l.owner.SetState(StateRunning, nil)
	if l.logged != StateRunning {
		l.logged = StateRunning
		l.log.Info("federation link is running", "uri", s.up.URI())
	}
}

// pumpWhile runs a pump with the upstream's settings for as long as steer runs. steer's context ends when
// the pump fails. It returns the error of the one that ended first.
func (l *base) pumpWhile(ctx context.Context, s *session, o amqpclient.Options, steer func(context.Context) error) (err error) {
	o.AckMode, o.Prefetch, o.Counters, o.MayAcknowledge = l.ackMode, l.prefetch, &l.counters, l.owner.MayAcknowledge
	o.Redial = func(ctx context.Context, cause error) (*amqpclient.Conn, error) { return l.redial(ctx, s, cause) }
	if s.pump, err = amqpclient.NewPump(ctx, s.up, s.down, o); err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		end(s.pump.Run(ctx))
	}()
	end(steer(ctx))
	<-stopped
	return context.Cause(ctx)
}

// redial implements amqpclient.Options.Redial.
func (l *base) redial(ctx context.Context, s *session, cause error) (*amqpclient.Conn, error) {
	l.owner.SetState(StateError, cause)
	select {
	case <-time.After(l.reconnectDelay):
	case <-ctx.Done():
		return nil, cause
	}
	down, err := l.dialer.Dial(ctx, amqpclient.URI{Vhost: l.owner.Vhost})
	if err == nil {
		s.down = down
		l.owner.SetState(StateRunning, nil)
	}
	return down, err
}

// ensure declares something upstream unless it exists, so that the settings of an existing one do not matter.
func ensure(ctx context.Context, up *amqpclient.Conn, passive, declare amqp.Method) error {
	err := up.Call(ctx, passive, nil)
	if amqpclient.IsNotFound(err) {
		return up.Call(ctx, declare, nil)
	}
	return err
}

// checkUserID removes a message's user_id, unless the upstream is trusted to have validated it.
func (l *base) checkUserID(m *amqpclient.Message) {
	if !l.trustUserID {
		m.Properties().Flags &^= amqp.FlagUserID
	}
}

// editHeaders changes a message's headers the slow way, which allocates.
func editHeaders(m *amqpclient.Message, edit func(amqp.Table) amqp.Table) {
	p := m.Properties()
	var headers amqp.Table
	if headers.UnmarshalBinary(p.Headers) == nil {
		p.Headers = encode(edit(headers))
	}
}

// encode returns the fields of a table without its length.
func encode(t amqp.Table) []byte {
	fields, _ := t.MarshalBinary() // it cannot fail
	return fields
}

func text(key, value string) amqp.Field { return amqp.Field{Key: key, Value: amqp.LongStr(value)} }
