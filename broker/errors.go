package broker

import (
	"errors"
	"fmt"

	"amqpd/amqp"
	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/policy"
)

// errQueueGone: the queue was deleted between its look-up and its use.
var errQueueGone = errors.New("queue is gone")

// resource names a queue or exchange as error texts do.
func resource(kind, vhost, name string) string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", kind, name, vhost)
}

// noQueue is 404 for a queue that is not there.
func (c *conn) noQueue(id amqp.MethodID, name string) *amqp.Error {
	return amqp.NotFound(id, "no %s", resource("queue", c.vhost.name, name))
}

// noExchange is 404 for an exchange that is not there.
func (c *conn) noExchange(id amqp.MethodID, name string) *amqp.Error {
	return amqp.NotFound(id, "no %s", resource("exchange", c.vhost.name, name))
}

// vhostDeleted is 320 for a connection whose virtual host is gone (amqp-behaviour §1.8).
func vhostDeleted(name string) *amqp.Error {
	return amqp.ConnectionForced("vhost '%s' is deleted", name)
}

// queueLimit is 406 for a queue that would be one too many (amqp-behaviour §4.1).
func queueLimit(id amqp.MethodID, vhost, name string, limit int64) *amqp.Error {
	return amqp.PreconditionFailed(id, "cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached", name, vhost, limit)
}

// refused turns an error of the definitions into what the client sees. A handler
// looks before it changes something, but another client may have been faster; the
// answer is the one that looking would have given. Other errors stay as they are.
func refused(id amqp.MethodID, err error) error {
	var e *meta.Error
	if !errors.As(err, &e) {
		return err
	}
	switch e.Err {
	case meta.ErrNotFound:
		if e.Kind == "vhost" { // the connection is about to be told the same
			return vhostDeleted(e.Name)
		}
		return amqp.NotFound(id, "no %s", e.Object())
	case meta.ErrExists:
		return amqp.PreconditionFailed(id, "%s already exists", e.Object())
	case meta.ErrInUse:
		return amqp.PreconditionFailed(id, "%s in use", e.Object())
	case meta.ErrLimit:
		return queueLimit(id, e.Vhost, e.Name, e.Limit)
	case meta.ErrReserved:
		return amqp.AccessRefused(id, "operation not permitted on %s", e.Object())
	case meta.ErrChanged:
		return amqp.PreconditionFailed(id, "%s was changed by somebody else meanwhile", e.Object())
	case meta.ErrInvalid: // such as arguments that nest too deep
		return amqp.PreconditionFailed(id, "%s", e.Error())
	}
	return err
}

// locked is 405 for another connection's exclusive queue (amqp-behaviour §4.6).
func locked(id amqp.MethodID, q *queueRef) *amqp.Error {
	return amqp.ResourceLocked(id, "cannot obtain exclusive access to locked %s. It could be originally declared on "+
		"another connection or the exclusive property value does not match that of the original declaration.", q.resource())
}

// argumentError is what the client sees of a bad argument.
func argumentError(id amqp.MethodID, ae *policy.ArgumentError, resource string) *amqp.Error {
	if ae.Code == amqp.CodeInternalError {
		return amqp.InternalError()
	}
	return amqp.NewError(ae.Code, id, "%s", ae.Text(resource))
}

// undecided is why the cluster did not decide on a change, nil if err says something else.
func undecided(err error) error {
	for _, why := range []error{cluster.ErrNoLeader, cluster.ErrUnknown} {
		if errors.Is(err, why) {
			return why
		}
	}
	return nil
}
