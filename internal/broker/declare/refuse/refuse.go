package refuse

import (
	"errors"
	"fmt"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Resource names a queue or exchange in RabbitMQ's wording, for error texts.
func Resource(kind, vhost, name string) string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", kind, name, vhost)
}

// VhostDeleted returns the 320 for a connection whose virtual host was deleted (amqp-behaviour §1.8).
func VhostDeleted(name string) *amqp.Error {
	return amqp.ConnectionForced("vhost '%s' is deleted", name)
}

// QueueLimit returns the 406 for a declare that exceeds a virtual host's queue limit (amqp-behaviour
// §4.1).
func QueueLimit(id amqp.MethodID, vhost, name string, limit int64) *amqp.Error {
	return amqp.PreconditionFailed(id, "cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached", name, vhost, limit).Because(amqp.CauseLimit)
}

// Definitions converts an error of package meta to the error for the client, and returns other
// errors unchanged. Handlers check before they propose, but another client may get in between. The
// client then gets the error that the check would have given.
func Definitions(id amqp.MethodID, err error) error {
	e, is := errors.AsType[*meta.Error](err)
	if !is {
		return err
	}
	switch e.Err {
	case meta.ErrNotFound:
		if e.Kind == "vhost" { // the connection is about to be closed with the same error
			return VhostDeleted(e.Name)
		}
		return amqp.NotFound(id, "no %s", e.Object())
	case meta.ErrExists:
		return amqp.PreconditionFailed(id, "%s already exists", e.Object()).Because(amqp.CauseCondition)
	case meta.ErrInUse:
		return amqp.PreconditionFailed(id, "%s in use", e.Object()).Because(amqp.CauseCondition)
	case meta.ErrLimit:
		return QueueLimit(id, e.Vhost, e.Name, e.Limit)
	case meta.ErrReserved:
		return amqp.AccessRefused(id, "operation not permitted on %s", e.Object())
	case meta.ErrChanged:
		return amqp.PreconditionFailed(id, "%s was changed concurrently", e.Object()).Because(amqp.CauseCondition)
	case meta.ErrInvalid: // for example, arguments that are nested too deeply
		return amqp.PreconditionFailed(id, "%s", e.Error())
	}
	return err
}

// Argument converts an invalid argument to the error for the client.
func Argument(id amqp.MethodID, ae *policy.ArgumentError, resource string) *amqp.Error {
	if ae.Code == amqp.CodeInternalError {
		return amqp.InternalError()
	}
	return amqp.NewError(ae.Code, id, "%s", ae.Text(resource)).Because(amqp.CauseArgument)
}

// GeneratedName returns an error if the queue type in args cannot be server-named.
func GeneratedName(id amqp.MethodID, args amqp.Table) *amqp.Error {
	kind, err := policy.KindOf(args)
	if err == nil && kind != policy.Classic {
		return amqp.PreconditionFailed(id, "Cannot declare a server-named queue for type %s", kind.ModuleName())
	}
	return nil
}

// Kind returns the client's error for an invalid queue type.
func Kind(id amqp.MethodID, err error, resource string) *amqp.Error {
	var ae *policy.ArgumentError
	if errors.As(err, &ae) {
		return Argument(id, ae, resource)
	}
	return amqp.InternalError()
}

// KindProperties rejects the properties that only classic queues can have.
func KindProperties(id amqp.MethodID, kind policy.Kind, m *amqp.QueueDeclare, resource string) *amqp.Error {
	if kind == policy.Classic {
		return nil
	}
	for _, p := range []struct {
		name string
		bad  bool
	}{{"auto-delete", m.AutoDelete}, {"exclusive-owner", m.Exclusive}, {"non-durable", !m.Durable}} {
		if p.bad {
			return amqp.PreconditionFailed(id, "invalid property '%s' for %s", p.name, resource)
		}
	}
	return nil
}
