package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/api/audit"
	"amqpd/internal/auth"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Actor identifies the requester of an action in the audit log.
type Actor struct {
	User string // "" before a login and for the node itself
	Peer string // address and port, or a program name; "" for the node itself
	Via  string // a protocol such as "amqp" or "http"; "socket" for local commands; "node" for automatic actions
	// Operator marks a local administrator. User is then a system user name, and permissions are not
	// checked.
	Operator bool
	// Operation is what the action is one step of, if anything.
	Operation Operation
	// Request is the same for all changes that one request makes, so that those changes form one removal in the bin. Request may be "".
	Request string
	// Destroys is the number of messages that the requester has counted in a virtual host that it deletes. The broker itself
	// knows only those of its own node.
	Destroys *int64

	caller *Caller // see For
	group  *Group  // see In
}

// nodeActor is the actor of automatic actions, such as expiring a queue or loading definitions at
// start.
var nodeActor = Actor{Via: "node"}

func (a Actor) isNode() bool { return a.Via == nodeActor.Via && a.Peer == "" }

// AuditEvent is one entry of the audit log. No field may contain a password, a password hash, or a
// value that might contain either.
type AuditEvent struct {
	Actor   Actor
	Action  string // "queue.delete", "login", ...
	Vhost   string // "" if no virtual host is involved
	Object  string // name of the affected object
	Detail  string // further information
	Refused string // reason for a refusal, or "" on success
	Facts   audit.Facts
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
	if level >= slog.LevelInfo && e.Refused == "" {
		b.auditOperation(e.Actor)
		e.Facts.Operation = e.Actor.Operation.Kind
	}
	name := func(key, text string) slog.Attr { return slog.String(key, amqp.Cut(text, policy.MaxName)) }
	b.initial.Audit.LogAttrs(audit.WithFacts(context.Background(), &e.Facts), level, "audit",
		slog.String("action", e.Action), slog.String("outcome", outcome),
		name("user", e.Actor.User), name("peer", e.Actor.Peer), name("via", e.Actor.Via), name("vhost", e.Vhost), name("object", e.Object),
		slog.String("detail", amqp.Cut(e.Detail, auditDetail)), slog.String("reason", amqp.Cut(e.Refused, auditDetail)))
}

// auditChange logs a change of definitions that was applied. Changes to transient objects are logged
// at debug level, because clients create and delete reply queues by the thousand. names is a view that
// has the nodes that c refers to. The queues in todo must still have their messages.
func (b *Broker) auditChange(who Actor, c meta.Command, names *meta.View, r *meta.Result, todo *followUp) {
	switch c.(type) {
	case meta.DeleteQueue, meta.DeleteQueues, meta.EndQueues:
		lost := todo.lostMessages()
		for _, q := range r.Removed.Queues {
			b.auditDeletion(who, q, lost, cmp.Or(todo.removals[deleted{"queue.delete", q.Vhost, q.Name}], todo.change))
		}
		return
	}
	level, changed := defs.AuditLevel(r)
	if !changed && len(r.Placed)+len(r.Nodes) > 0 { // automatic placement changes are frequent
		changed = true
		if who.isNode() {
			level = slog.LevelDebug
		}
	}
	deletesByHand := who.isByHand() && len(r.Removed.Exchanges)+len(r.Removed.Queues) > 0
	if deletesByHand || slices.ContainsFunc(defs.Flatten(c, nil), setsArguments) {
		level = slog.LevelInfo
	}
	if !changed || !b.initial.Audit.Enabled(context.Background(), level) {
		return
	}
	for _, c := range defs.Flatten(c, r.Unchanged) {
		d := defs.Describe(c, names)
		if who.isNode() && d.Vhost == "" && (meta.IsFindingRecord(d.Object) || strings.HasPrefix(d.Object, meta.ImportRecordPrefix)) { // a mute and a hold have entries of their own
			continue
		}
		e := AuditEvent{Actor: who, Action: d.Action, Vhost: d.Vhost, Object: d.Object, Detail: d.Detail, Facts: defs.FactsOf(c)}
		e.Facts.Removal = cmp.Or(todo.removals[deleted{d.Action, d.Vhost, d.Object}], todo.change)
		if _, deletes := c.(meta.DeleteVhost); deletes {
			e.Facts.Messages = who.Destroys
		}
		b.audit(level, e)
	}
}

func setsArguments(c meta.Command) bool {
	_, sets := c.(meta.SetQueueArguments)
	return sets
}

// lostMessages counts the messages that end with the queues that a change has deleted on this node, by queue ID.
func (todo *followUp) lostMessages() map[uint64]int64 {
	lost := map[uint64]int64{}
	var counts QueueCounts
	for _, q := range slices.Concat(todo.queues, todo.retired) {
		q.mu.Lock()
		q.countsLocked(&counts)
		q.mu.Unlock()
		lost[q.id] = int64(counts.Messages() - counts.Letters) // a retired queue still delivers its dead letters
	}
	return lost
}

// auditDeletion records the deletion of a queue, at debug level if the queue is transient and no person has deleted it.
func (b *Broker) auditDeletion(who Actor, q *meta.Queue, lost map[uint64]int64, removal string) {
	level := slog.LevelDebug
	if q.Durable || (who.isByHand() && !q.Exclusive) { // an exclusive queue ends with the command that has declared it
		level = slog.LevelInfo
	}
	e := AuditEvent{Actor: who, Action: "queue.delete", Vhost: q.Vhost, Object: q.Name, Facts: audit.Facts{Removal: removal}}
	if n, isCounted := lost[q.ID]; isCounted {
		e.Facts.Messages = &n
	}
	if b.initial.Audit.Enabled(context.Background(), level) {
		b.audit(level, e)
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

// auditPurge records that n messages were purged from q, at debug level if q is transient and no person has purged it.
func (b *Broker) auditPurge(who Actor, q *queueRef, n int, removal string) {
	level := slog.LevelDebug
	if q.durable || who.isByHand() {
		level = slog.LevelInfo
	}
	b.audit(level, AuditEvent{
		Actor: who, Action: "queue.purge", Vhost: q.vhost.name, Object: q.name, Detail: fmt.Sprintf("messages=%d", n),
		Facts: audit.Facts{Messages: new(int64(n)), Removal: removal},
	})
}

// operatorCommand is the command, such as amqpd consume, for which a connection acts without a login.
type operatorCommand struct {
	who  Actor
	last [3]string // the action, object and detail of the connection's last entry, which is not repeated
}

// auditCommand records that an operator's command begins to use a queue or an exchange. It does nothing for other connections.
func (c *conn) auditCommand(action, object, detail string, facts audit.Facts) {
	command := c.login.command
	if entry := [3]string{action, object, detail}; command != nil && entry != command.last {
		command.last = entry
		c.b.Audit(AuditEvent{Actor: command.who, Action: action, Vhost: c.vhost.name, Object: object, Detail: detail, Facts: facts})
	}
}

// auditConsume is auditCommand for a consumer or a basic.get.
func (c *conn) auditConsume(queue string) {
	c.auditCommand("message.consume", queue, "", audit.Facts{})
}

// auditPublish is auditCommand for a publish. It is called when a route is resolved, and not for each message.
func (c *conn) auditPublish(p *amqp.Publish) {
	switch {
	case c.login.command == nil:
	case len(p.Exchange) == 0:
		c.auditCommand("message.publish", string(p.RoutingKey), "to=queue", audit.Facts{Target: "queue"})
	default:
		c.auditCommand("message.publish", string(p.Exchange), "to=exchange", audit.Facts{Target: "exchange"})
	}
}

// actor returns the connection's identity for the audit log.
func (c *conn) actor() Actor {
	if c.login.command != nil {
		return c.login.command.who
	}
	return Actor{User: c.login.user.Name, Peer: c.nc.RemoteAddr().String(), Via: c.protocol}
}
