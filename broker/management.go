package broker

import (
	"cmp"
	"errors"
	"fmt"
	"net"

	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/exchange"
)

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
