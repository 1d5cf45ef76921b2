package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"amqpd/amqp"
	"amqpd/broker/auth"
	"amqpd/broker/internal/defs"
	"amqpd/cluster/meta"
	"amqpd/policy"
)

// Actor identifies the requester of an action in the audit log.
type Actor struct {
	User string // "" before a login and for the node itself
	Peer string // address and port, or a program name; "" for the node itself
	Via  string // a protocol such as "amqp" or "http"; "socket" for local commands; "node" for automatic actions
	// Operator marks a local administrator. User is then a system user name, and permissions are not
	// checked.
	Operator bool

	caller *Caller // see For
}

// nodeActor is the actor of automatic actions, such as expiring a queue or loading definitions at
// start.
var nodeActor = Actor{Via: "node"}

// AuditEvent is one entry of the audit log. No field may contain a password, a password hash, or a
// value that might contain either.
type AuditEvent struct {
	Actor   Actor
	Action  string // "queue.delete", "login", ...
	Vhost   string // "" if no virtual host is involved
	Object  string // name of the affected object
	Detail  string // further information
	Refused string // reason for a refusal, or "" on success
}

// auditDetail limits the detail and the reason of an entry, in bytes, because a policy may be large.
// The other fields are names, which are cut too, because a rejected name may have any length.
const auditDetail = 1024

// Audit writes an entry to the audit log (Options.Audit). Every entry has the same fields, even if
// some are empty. It is safe for concurrent use.
func (b *Broker) Audit(e AuditEvent) { b.audit(slog.LevelInfo, e) }

func (b *Broker) audit(level slog.Level, e AuditEvent) {
	outcome := "done"
	if e.Refused != "" {
		outcome = "refused"
	}
	name := func(key, text string) slog.Attr { return slog.String(key, amqp.Cut(text, policy.MaxName)) }
	b.initial.Audit.LogAttrs(context.Background(), level, "audit",
		slog.String("action", e.Action), slog.String("outcome", outcome),
		name("user", e.Actor.User), name("peer", e.Actor.Peer), name("via", e.Actor.Via), name("vhost", e.Vhost), name("object", e.Object),
		slog.String("detail", amqp.Cut(e.Detail, auditDetail)), slog.String("reason", amqp.Cut(e.Refused, auditDetail)))
}

// auditChange logs a change of definitions that was applied. Changes to transient objects are logged
// at debug level, because clients create and delete reply queues by the thousand. names is a view that
// has the nodes that c refers to.
func (b *Broker) auditChange(who Actor, c meta.Command, names *meta.View, r *meta.Result) {
	switch c.(type) {
	case meta.DeleteQueues, meta.EndQueues:
		for _, q := range r.Removed.Queues {
			one := meta.Result{Removed: meta.Objects{Queues: []*meta.Queue{q}}}
			b.auditChange(who, meta.DeleteQueue{Vhost: q.Vhost, Name: q.Name}, names, &one)
		}
		return
	}
	level, changed := defs.AuditLevel(r)
	if !changed && len(r.Placed)+len(r.Nodes) > 0 { // automatic placement changes are frequent
		changed = true
		if who == nodeActor {
			level = slog.LevelDebug
		}
	}
	if _, byOperator := c.(meta.SetQueueArguments); byOperator {
		level = slog.LevelInfo
	}
	if !changed || !b.initial.Audit.Enabled(context.Background(), level) {
		return
	}
	for _, c := range defs.Flatten(c, r.Unchanged) {
		d := defs.Describe(c, names)
		if who == nodeActor && d.Vhost == "" && (meta.IsFindingRecord(d.Object) || strings.HasPrefix(d.Object, meta.ImportRecordPrefix)) { // a mute and a hold have entries of their own
			continue
		}
		b.audit(level, AuditEvent{Actor: who, Action: d.Action, Vhost: d.Vhost, Object: d.Object, Detail: d.Detail})
	}
}

// oneIf returns 1 for true and 0 for false.
func oneIf(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// AuditRefusedLogin records a login that failed with err. The claimed user name is taken from err,
// which never contains a password.
func (b *Broker) AuditRefusedLogin(who Actor, detail string, err error) {
	e := AuditEvent{Actor: who, Action: "login", Detail: detail, Refused: err.Error()}
	var refused *auth.LoginError
	if errors.As(err, &refused) {
		e.Actor.User, e.Object, e.Refused = refused.User, refused.User, refused.Err.Error()
	}
	b.Audit(e)
}

// auditPurge records that n messages were purged from q, at debug level if q is transient.
func (b *Broker) auditPurge(who Actor, q *queueRef, n int) {
	level := slog.LevelDebug
	if q.durable {
		level = slog.LevelInfo
	}
	b.audit(level, AuditEvent{
		Actor: who, Action: "queue.purge", Vhost: q.vhost.name, Object: q.name, Detail: fmt.Sprintf("messages=%d", n),
	})
}

// operatorCommand is the command, such as amqpd consume, for which a connection acts without a login.
type operatorCommand struct {
	who  Actor
	last AuditEvent // the connection's last entry, which is not repeated
}

// auditCommand records that an operator's command begins to use a queue or an exchange. It does nothing for other connections.
func (c *conn) auditCommand(action, object, detail string) {
	command := c.login.command
	if command == nil {
		return
	}
	event := AuditEvent{Actor: command.who, Action: action, Vhost: c.vhost.name, Object: object, Detail: detail}
	if event != command.last {
		command.last = event
		c.b.Audit(event)
	}
}

// auditPublish is auditCommand for a publish. It is called when a route is resolved, and not for each message.
func (c *conn) auditPublish(p *amqp.Publish) {
	switch {
	case c.login.command == nil:
	case len(p.Exchange) == 0:
		c.auditCommand("message.publish", string(p.RoutingKey), "to=queue")
	default:
		c.auditCommand("message.publish", string(p.Exchange), "to=exchange")
	}
}

// actor returns the connection's identity for the audit log.
func (c *conn) actor() Actor {
	if c.login.command != nil {
		return c.login.command.who
	}
	return Actor{User: c.login.user.Name, Peer: c.nc.RemoteAddr().String(), Via: c.protocol}
}
