package refuse

import (
	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Redeclare returns the error for a declare that differs from the existing queue q, or nil (amqp-behaviour §4.2). typed is its
// arguments with the default queue type. With relaxed, a quorum queue may be declared as a classic one.
func Redeclare(q *meta.Queue, kind policy.Kind, m *amqp.QueueDeclare, typed amqp.Table, relaxed bool, resource func() string) error {
	const id = amqp.MethodQueueDeclare
	if kind == policy.Quorum && relaxed && namesClassic(m.Arguments) {
		if text := policy.InequivalentRelaxed(q.Arguments, m.Arguments); text != nil {
			return amqp.PreconditionFailed(id, "%s", text(resource())).Because(amqp.CauseInequivalent)
		}
		return nil
	}
	durable := m.Durable && !m.Exclusive
	for _, attribute := range []struct {
		name       string
		have, want bool
	}{{"durable", q.Durable, durable}, {"auto_delete", q.AutoDelete, m.AutoDelete}} {
		if attribute.have != attribute.want {
			return amqp.PreconditionFailed(id, "inequivalent arg '%s' for %s: received '%t' but current is '%t'",
				attribute.name, resource(), attribute.want, attribute.have).Because(amqp.CauseInequivalent)
		}
	}
	// A declare without a type matches a queue of the default type. It also matches a classic queue,
	// which may predate the default.
	args := m.Arguments
	if kind != policy.Classic {
		args = typed
	}
	if text := policy.Inequivalent(kind, q.Arguments, args); text != nil {
		return amqp.PreconditionFailed(id, "%s", text(resource())).Because(amqp.CauseInequivalent)
	}
	return nil
}

// namesClassic reports whether arguments ask for a classic queue or for no type.
func namesClassic(args amqp.Table) bool {
	kind, err := policy.KindOf(args)
	return err == nil && kind == policy.Classic
}
