package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"

	"amqpd/amqp"
	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/exchange"
	"amqpd/message"
	"amqpd/queue"
	"amqpd/store"
)

// Agent acts in a virtual host on behalf of a user who has no connection: the
// management API's actions (management-api §6.5, §11). It does what the AMQP
// methods do, by the same code: permissions, checks of equivalence, limits and
// their order, and every error is an *amqp.Error with RabbitMQ's wording, or says
// why the cluster did not decide. An exclusive queue is another connection's to an agent.
//
// Methods do their whole work before they return: what is durable is on disk.
// An Agent is safe for many goroutines and holds nothing; it knows the user as
// they were when it was made, but permissions are those of the moment. Alarms
// do not hold it back.
type Agent struct {
	b     *Broker
	vhost *vhost
	user  auth.User
	who   Actor
}

// As returns an agent of who.User; the audit log names who. The error is 404, no such virtual host, or 403 for a user
// that is not there or has no permissions in it; or it wraps cluster.ErrNoLeader, where the node is Paused.
func (b *Broker) As(who Actor, vhost string) (*Agent, error) {
	if b.Paused() {
		return nil, ErrPaused
	}
	v := b.vhost(vhost)
	if v == nil {
		return nil, amqp.NotFound(0, "no vhost '%s'", vhost)
	}
	if who.Operator {
		return &Agent{b: b, vhost: v, user: auth.User{Name: who.User}, who: who}, nil
	}
	u, ok := directory{b.state}.User(who.User)
	if !ok {
		return nil, amqp.AccessRefused(0, "access to vhost '%s' refused for user '%s'", vhost, who.User)
	}
	if err := b.authorizer.AuthorizeVhost(u.Name, vhost); err != nil {
		return nil, v.refusal(0, err)
	}
	return &Agent{b: b, vhost: v, user: u, who: who}, nil
}

// on runs f on a channel of a connection that leads nowhere: what would be sent
// is dropped. f has a batch with the time set; what it gathered is flushed after
// f. An error that is not for clients is logged and becomes 541.
func (a *Agent) on(f func(ch *channel) error) error {
	t := a.b.borrow()
	defer a.b.giveBack(t)
	t.who = a.who
	c := &conn{b: a.b, log: a.b.log, name: "management of " + a.user.Name, user: a.user, vhost: a.vhost, batch: t, codec: discardCodec{}, protocol: a.who.Via, state: running, operates: a.who.Operator, agent: true}
	c.out.closed = true
	c.gone = make(chan struct{})
	c.routes.v = a.vhost
	ch := newChannel(c, 1)
	err := f(ch)
	t.flush()
	c.ending.Store(true)
	c.endRelays(nil)
	c.out.mu.Lock()
	ch.noteLocked(a.vhost)
	c.out.mu.Unlock()
	return a.forClients(refused(0, err))
}

// forClients makes err an *amqp.Error, nil, or why the cluster did not decide.
func (a *Agent) forClients(err error) error {
	var e *amqp.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &e):
		return e
	case undecided(err) != nil:
		return undecided(err)
	}
	a.b.log.Error("internal error in a management action", slog.Any("error", err),
		slog.String("user", a.user.Name), slog.String("vhost", a.vhost.name))
	return amqp.InternalError()
}

// DeclareQueue makes a queue or checks that the one there is is equivalent; see
// amqp.QueueDeclare, of which NoWait does not count, and Exclusive must not be
// set, because there is no connection to own it. created says that there was
// none before.
func (a *Agent) DeclareQueue(m amqp.QueueDeclare) (created bool, err error) {
	err = a.on(func(ch *channel) error {
		created = !m.Passive && a.vhost.queue(stripLines(m.Queue)) == nil
		return ch.queueDeclare(&m)
	})
	return created && err == nil, err
}

// DeleteQueue deletes a queue, on condition if asked for; one that is not there
// is fine.
func (a *Agent) DeleteQueue(name string, ifUnused, ifEmpty bool) error {
	return a.on(func(ch *channel) error {
		return ch.queueDelete(&amqp.QueueDelete{Queue: name, IfUnused: ifUnused, IfEmpty: ifEmpty})
	})
}

// PurgeQueue drops the ready messages of a queue and returns how many there
// were.
func (a *Agent) PurgeQueue(name string) (n int, err error) {
	err = a.on(func(ch *channel) error {
		q, err := ch.readable(amqp.MethodQueuePurge, name)
		if err == nil {
			n, err = ch.purge(q)
		}
		return err
	})
	return n, err
}

// DeclareExchange makes an exchange or checks that the one there is is
// equivalent; see amqp.ExchangeDeclare, of which NoWait does not count. created
// says that there was none before.
func (a *Agent) DeclareExchange(m amqp.ExchangeDeclare) (created bool, err error) {
	err = a.on(func(ch *channel) error {
		_, there := a.vhost.router.Exchange(stripLines(m.Exchange))
		created = !m.Passive && !there
		return ch.exchangeDeclare(&m)
	})
	return created && err == nil, err
}

// DeleteExchange deletes an exchange, if asked for only when nothing is bound
// from it; one that is not there is fine.
func (a *Agent) DeleteExchange(name string, ifUnused bool) error {
	return a.on(func(ch *channel) error {
		return ch.exchangeDelete(&amqp.ExchangeDelete{Exchange: name, IfUnused: ifUnused})
	})
}

// Bind adds a binding; its Vhost does not count. One that is there already is
// fine.
func (a *Agent) Bind(b meta.Binding) error {
	return a.on(func(ch *channel) error { return ch.bind(bindMethods[b.DestinationType][0], b) })
}

// Unbind removes a binding; its Vhost does not count. One that is not there is
// fine.
func (a *Agent) Unbind(b meta.Binding) error {
	return a.on(func(ch *channel) error { return ch.unbind(bindMethods[b.DestinationType][1], b) })
}

// bindMethods are the methods that bind and unbind, by destination type.
var bindMethods = map[string][2]amqp.MethodID{
	"queue":    {amqp.MethodQueueBind, amqp.MethodQueueUnbind},
	"exchange": {amqp.MethodExchangeBind, amqp.MethodExchangeUnbind},
}

// Message is a message with bytes of its own.
type Message struct {
	Exchange    string // as it was published
	RoutingKey  string
	Properties  amqp.PropertyList
	Body        []byte
	Size        int // bytes of the whole body, of which Body may be the beginning
	Redelivered bool
	Left        int // messages that were ready behind it, "message_count"
}

// Publishing is what became of a message that an agent published.
type Publishing struct {
	Routed  bool // a queue got it
	Refused bool // basic.nack: a full queue turned it away, or
	Away    bool // the node of a queue is not there to take it
}

// Publish publishes a message to an exchange, mandatory and confirmed: when it
// returns, every queue has the message as safely as it keeps it. Size, Redelivered
// and Left do not count. Errors beyond those of As: 404 no exchange, 403 no
// permission or internal, 406 properties, and amqp.ErrLongString.
func (a *Agent) Publish(m Message) (p Publishing, err error) {
	envelope, err := amqp.AppendEnvelope(nil, m.Exchange, m.RoutingKey)
	if err != nil {
		return p, err
	}
	if err := m.Properties.Check(); err != nil {
		return p, err
	}
	if limit := int(a.b.tuned.Load().MaxMessageSize); len(m.Body) > limit {
		return p, amqp.PreconditionFailed(amqp.MethodBasicPublish,
			"message size %d is larger than configured max size %d", len(m.Body), limit)
	}
	header := amqp.AppendHeaderPayload(nil, uint64(len(m.Body)), &m.Properties)
	if err := a.b.inform(context.Background()); err != nil {
		return p, err
	}
	err = a.on(func(ch *channel) error {
		ch.confirms.selected = true
		publish := amqp.Publish{
			Exchange: []byte(m.Exchange), RoutingKey: []byte(m.RoutingKey), Envelope: envelope, Mandatory: true,
		}
		if err := ch.publish(&publish, header, m.Body); err != nil {
			return err
		}
		ch.c.batch.flush()
		a.b.awaitDurable(a.b.store.End())
		if others := ch.awaited(); others != nil && !a.b.awaitAnswers(others, ch.c.sentTo...) {
			p.Refused, p.Away = true, true // the nodes that have the queues did not say that they have it
			return nil
		}
		p = ch.onlyPublish()
		p.Away = ch.c.missed
		return nil
	})
	return p, err
}

// awaited is what other nodes are yet to say of the channel's only publish, nil if nothing.
func (ch *channel) awaited() *remoteAcks {
	o := &ch.c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(ch.confirms.pending) == 0 {
		return nil
	}
	return ch.confirms.pending[0].remote
}

// onlyPublish tells what became of the channel's only publish, which is durable.
func (ch *channel) onlyPublish() Publishing {
	o := &ch.c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	ch.confirms.emit(nil, ch.c.codec, ch.id, ch.c.b.store.Durable())
	return Publishing{Routed: ch.published.returned.Load() == 0, Refused: ch.confirms.refused > 0}
}

// Settlement is what is done with messages that were got.
type Settlement uint8

// The settlements: the end of a message, rejected and back in the queue, rejected for
// good, which dead-letters it where the queue says so, or back as from a client that has
// ended. In a quorum queue only the last one keeps the order.
const (
	SettleAck Settlement = iota
	SettleRequeue
	SettleDiscard
	SettleReturn
)

// settlements are package queue's.
var settlements = [...]queue.Settlement{SettleAck: queue.Ack, SettleRequeue: queue.Requeue, SettleDiscard: queue.Discard}

// gotOctets is about how many bytes of messages GetMessages returns at most.
const gotOctets = 64 << 20

// GetMessages takes up to count messages from a queue as basic.get does, all of
// them first, then settles them. A crash in between gives them back. Bodies are
// cut off after maxBody bytes, unless that is below 0. It takes fewer messages
// where their bodies are more than should be held at a time, but one at least.
func (a *Agent) GetMessages(name string, count, maxBody int, how Settlement) (list []Message, err error) {
	err = a.on(func(ch *channel) error {
		r, err := ch.gettable(name)
		if err != nil {
			return err
		}
		q, err := r.only(amqp.MethodBasicGet)
		if err != nil {
			return err
		}
		t := ch.c.batch
		var taken []store.Range
		octets := 0
		for more := true; more && len(list) < count && octets < gotOctets; {
			more = q.get(t, false, func(d queue.Delivery, left int) bool {
				payload, ok := q.readGot(t, &d, false)
				if !ok {
					return false
				}
				taken = append(taken, store.Range{From: d.Seq, To: d.Seq})
				m := ownMessage(payload, maxBody)
				octets += len(payload) - m.Size + len(m.Body)
				m.Redelivered, m.Left = d.Redelivered, left
				if q.counts {
					m.Properties.Headers = m.Properties.Headers.With("x-delivery-count", amqp.Long(int64(d.Count)))
				}
				list = append(list, m)
				return true
			})
		}
		if how == SettleReturn {
			q.leave(t, &leaving{held: taken})
		} else {
			q.settle(t, []settled{{src: &source{queue: q}, ranges: taken}}, settlements[how])
		}
		t.publishLetters()
		return nil
	})
	return list, err
}

// ownMessage copies a stored message, of its body maxBody bytes if that is not
// below 0.
func ownMessage(payload []byte, maxBody int) Message {
	env, header, body := message.Split(payload)
	size := len(body)
	if maxBody >= 0 {
		body = body[:min(len(body), maxBody)]
	}
	body = slices.Clone(body)
	name, key, _ := amqp.SplitEnvelope(env)
	m := batchMessage{header: header}
	p := m.properties()
	list, _ := p.List()
	return Message{Exchange: string(name), RoutingKey: string(key), Properties: list, Body: body, Size: size}
}

// The part of a broker that the management API needs besides the figures: who
// asks, whether they may, and the definitions.

// NodeName is the node's name, as in "amqpd@host".
func (b *Broker) NodeName() string { return b.o.NodeName }

// ID is the node's own for ever, unlike its name.
func (b *Broker) ID() string { return b.id }

// NodeOf is the name of the node that has a queue.
func (b *Broker) NodeOf(q *meta.Queue) string {
	if n, _, _ := b.state.View().HomeOf(q.ID); n != nil {
		return n.Name
	}
	return b.o.NodeName
}

// MaxMessageSize is how many bytes the body of a message may have.
func (b *Broker) MaxMessageSize() uint32 { return b.tuned.Load().MaxMessageSize }

// ClusterName is the cluster's name as an operator set it, else the node's.
func (b *Broker) ClusterName() string { return b.textParameter(meta.ClusterName, b.o.NodeName) }

// Definitions is everything that is defined, as it is now; see meta.View on how
// long to hold it. Broker.Apply changes it.
func (b *Broker) Definitions() *meta.View { return b.state.View() }

// Login decides a login by password that did not come over AMQP. Passwords that
// were verified are remembered, addresses from which logins keep failing are
// slowed down. A nil peer counts as this machine. Errors: auth.ErrRefused,
// auth.ErrLoopbackOnly, auth.ErrThrottled, wrapped.
func (b *Broker) Login(user, password string, peer net.IP) (auth.User, error) {
	u, err := b.auth.LoginPassword(user, password, peer)
	b.logins.note("http", err)
	return u, err
}

// HashPassword hashes a password in the way named or, where that is "", in the
// node's (Options.PasswordHashing), and gives what the user's hashing_algorithm
// and password_hash are then. Errors: auth.ErrUnknownHashing, auth.ErrImportOnly,
// ErrWeakPassword, wrapped.
func (b *Broker) HashPassword(hashing, password string) (algorithm, hash string, err error) {
	if err := b.checkPassword(password); err != nil {
		return "", "", err
	}
	return auth.HashPassword(cmp.Or(hashing, b.tuned.Load().PasswordHashing), password)
}

// ErrWeakPassword says that Options.CheckPassword has refused a password.
var ErrWeakPassword = errors.New("the password is refused")

// checkPassword applies Options.CheckPassword.
func (b *Broker) checkPassword(password string) error {
	if check := b.tuned.Load().CheckPassword; check != nil {
		if err := check(password); err != nil {
			return fmt.Errorf("%w: %w", ErrWeakPassword, err)
		}
	}
	return nil
}

// DefaultQueueType is the type of durable queues that name none in a virtual host: its own
// default, else the node's, else "".
func (b *Broker) DefaultQueueType(vhost string) string {
	if d, ok := b.state.View().Vhost(vhost); ok && d.DefaultQueueType != "" {
		return d.DefaultQueueType
	}
	return b.tuned.Load().DefaultQueueType
}

// KnownExchangeType tells whether exchanges of a type can work here.
func (b *Broker) KnownExchangeType(name string) bool {
	_, ok := exchange.TypeNamed(name)
	return ok
}
