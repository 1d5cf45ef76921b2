package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/amqpclient"
)

// The backlog of an exchange link is its queue upstream. A queue is outdated if it has the name of this
// cluster before a rename, or the arguments of the upstream before a change. The link empties such a queue
// before it deletes it. Meanwhile another queue collects the new messages. To change arguments that happens twice,
// because the name must stay: from the backlog to an interim queue, and from there to the new backlog.

const (
	// quietTime is how long an outdated queue must have been empty and unused before it is deleted.
	quietTime = 500 * time.Millisecond
	// cleanupTimeout limits the one attempt to delete a removed link's queue upstream, which may be busy with
	// thousands of these. The link cannot start again meanwhile, so one that was not running gives up sooner.
	cleanupTimeout, downCleanupTimeout = 30 * time.Second, 5 * time.Second
)

// backlogName returns the name of the link's queue upstream for a name of this cluster. It is RabbitMQ's, so
// that a cluster with the same name takes over the backlog of a RabbitMQ. It leaves out what is the same on
// both sides. fits is false if the name of an exchange cannot be derived from it.
func (l *exchangeLink) backlogName(up *amqpclient.Conn, cluster string) (name string, fits bool) {
	name = "federation: " + l.remote + " -> " + cluster
	if up.URI().Vhost != l.owner.Vhost {
		name += ":" + l.owner.Vhost + ":" + l.local
	} else if l.local != l.remote {
		name += ":" + l.local
	}
	return name, len(helperName(name, "A")) <= amqp.MaxShortString
}

// helperName returns the name of one of the two exchanges in front of a backlog.
func helperName(backlog, letter string) string { return backlog + " " + letter }

// deleteHelpers deletes the exchanges in front of a backlog.
func (l *exchangeLink) deleteHelpers(ctx context.Context, up *amqpclient.Conn, backlog string) error {
	return l.call(ctx, up, &amqp.ExchangeDelete{Exchange: helperName(backlog, "A")}, &amqp.ExchangeDelete{Exchange: helperName(backlog, "B")})
}

// interimName returns the name of the queue that stands in for a backlog while that is replaced.
func interimName(backlog string) string { return backlog + " ~" }

// declareQueue declares a queue with the upstream's settings.
func (l *exchangeLink) declareQueue(ctx context.Context, up *amqpclient.Conn, name string) error {
	arguments := amqp.Table{text(argPurpose, "federation"), text("x-queue-type", l.queueType)}
	if l.expires > 0 {
		arguments = arguments.With("x-expires", amqp.Long(l.expires))
	}
	if l.messageTTL >= 0 {
		arguments = arguments.With("x-message-ttl", amqp.Long(l.messageTTL))
	}
	return l.call(ctx, up, &amqp.QueueDeclare{Queue: name, Durable: true, Arguments: arguments})
}

// declareBacklog makes sure that the link has a queue to collect new messages, and sets collector. It returns the
// queue that this one replaces, or "".
func (l *exchangeLink) declareBacklog(ctx context.Context, up *amqpclient.Conn) (replaced string, err error) {
	interim := interimName(l.backlog)
	l.collector = l.backlog
	switch err := l.declareQueue(ctx, up, l.backlog); {
	case err == nil:
	case !hasCause(err, amqp.CauseInequivalent):
		return "", err
	case l.keepResources:
		l.warn(fmt.Errorf("the link's queue upstream has other settings, and is kept, because resource-cleanup-mode is never: %w", err))
	default:
		failure := l.declareQueue(ctx, up, interim)
		if failure == nil || hasCause(failure, amqp.CauseInequivalent) {
			l.warn(fmt.Errorf("the link's queue upstream has other settings, and is replaced once it is empty: %w", err))
			l.collector = interim
			return l.backlog, nil
		}
		l.warn(fmt.Errorf("the link's queue upstream has other settings, and is kept, because no second one can be declared: %w", failure))
	}
	if up.Call(ctx, &amqp.QueueDeclare{Queue: interim, Passive: true}, nil) == nil {
		return interim, nil
	}
	return "", up.Err()
}

// divert makes the link's exchanges feed the collector in place of a queue that it replaces.
func (l *exchangeLink) divert(ctx context.Context, up *amqpclient.Conn, replaced string) error {
	for _, name := range []string{l.exchangeName("A"), l.exchangeName("B")} {
		err := l.call(ctx, up, &amqp.QueueBind{Queue: l.collector, Exchange: name}, &amqp.QueueUnbind{Queue: replaced, Exchange: name})
		if err != nil && !amqpclient.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// formerBacklogs returns the queues that the link still has under earlier names of the cluster. One that has
// a consumer belongs to another cluster with that name.
func (l *exchangeLink) formerBacklogs(ctx context.Context, up *amqpclient.Conn) (queues []string, err error) {
	l.formerNames = slices.DeleteFunc(l.formerNames, func(cluster string) bool {
		name, fits := l.backlogName(up, cluster)
		if !fits || cluster == l.cluster {
			return true
		}
		var q amqp.QueueDeclareOk
		switch failure := up.Call(ctx, &amqp.QueueDeclare{Queue: name, Passive: true}, &q); {
		case amqpclient.IsNotFound(failure) || q.ConsumerCount > 0:
			return true
		case failure != nil:
			err = failure
		}
		queues = append(queues, name)
		return false
	})
	return queues, err
}

// retire deletes an outdated queue that the link consumes, and ends the session, unless the queue is in use.
// forwarded is the link's counter as of quietTime ago.
func (l *exchangeLink) retire(ctx context.Context, s *session, queue string, forwarded uint64) error {
	// The collecting queue has no consumer, and must not expire.
	if err := s.up.Call(ctx, &amqp.QueueDeclare{Queue: l.collector, Passive: true}, nil); err != nil || s.pump.Pending() > 0 {
		return err
	}
	inUse := func() (bool, error) {
		var q amqp.QueueDeclareOk
		err := s.up.Call(ctx, &amqp.QueueDeclare{Queue: queue, Passive: true}, &q)
		return q.MessageCount > 0 || q.ConsumerCount > 1 || s.pump.Pending() > 0 || l.counters.Forwarded.Load() != forwarded, err
	}
	used, err := inUse()
	if err != nil || used {
		return err
	}
	if err := s.pump.Cancel(ctx); err != nil {
		return err
	}
	used, err = inUse() // if-empty does not see a message that was delivered just before the cancel
	if err == nil && !used {
		err = l.deleteIfEmpty(ctx, s.up, queue)
	}
	return cmp.Or(err, errAgain)
}

// deleteIfEmpty deletes an outdated queue, or leaves it to the next session. RabbitMQ refuses if-empty for a quorum
// queue, and a delete without it could take a late message along, so that queue is left to an operator.
func (l *exchangeLink) deleteIfEmpty(ctx context.Context, up *amqpclient.Conn, queue string) error {
	err := l.deleteQueue(ctx, up, queue, true)
	refusal, refused := errors.AsType[*amqp.Error](err)
	switch {
	case refused && refusal.Code == amqp.CodeNotImplemented:
		l.left = append(l.left, queue)
		l.log.Warn("the upstream refuses if-empty for an outdated queue of a federation link: it is empty and unbound, and can be deleted by hand",
			"queue", queue)
	case !hasCause(err, amqp.CauseCondition):
		return err
	}
	return nil
}

// chooseSource returns the queue for a session to consume: the first outdated one that is not left, or else the collector.
func (l *exchangeLink) chooseSource(former []string, replaced string) string {
	outdated := append(slices.Clone(former), replaced)
	l.left = slices.DeleteFunc(l.left, func(queue string) bool { return !slices.Contains(outdated, queue) })
	for _, queue := range outdated {
		if queue != "" && !slices.Contains(l.left, queue) {
			return queue
		}
	}
	return l.collector
}

// checkLeft ends the session if a queue that was left has a late message, or is gone, which frees its name.
func (l *exchangeLink) checkLeft(ctx context.Context, up *amqpclient.Conn) error {
	for i, queue := range l.left {
		var q amqp.QueueDeclareOk
		err := up.Call(ctx, &amqp.QueueDeclare{Queue: queue, Passive: true}, &q)
		if err != nil || q.MessageCount > 0 {
			l.left = slices.Delete(l.left, i, i+1)
			return cmp.Or(err, errAgain)
		}
	}
	return nil
}

// deleteQueue deletes a queue upstream, and warns if it had messages.
func (l *exchangeLink) deleteQueue(ctx context.Context, up *amqpclient.Conn, queue string, ifEmpty bool) error {
	err := l.owner.Gate(ctx)
	if err != nil {
		return err
	}
	var deleted amqp.QueueDeleteOk
	err = up.Call(ctx, &amqp.QueueDelete{Queue: queue, IfEmpty: ifEmpty}, &deleted)
	if deleted.MessageCount > 0 {
		l.log.Warn("deleted the queue of a federation link from its upstream, with its messages", "queue", queue, "messages", deleted.MessageCount)
	}
	return err
}

// cleanUp deletes the link's queues and exchanges upstream, and nothing else.
func (l *exchangeLink) cleanUp(ctx context.Context) error {
	timeout := cleanupTimeout
	if l.logged != StateRunning {
		timeout = downCleanupTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	up, err := l.dialer.DialAny(ctx, l.uris)
	if err != nil {
		return err
	}
	defer up.Close()
	queues, err := l.formerBacklogs(ctx, up)
	if err != nil {
		return err
	}
	if name, fits := l.backlogName(up, l.cluster); fits {
		queues = append(queues, name)
	}
	for _, name := range queues {
		if err := l.deleteHelpers(ctx, up, name); err != nil {
			return err
		}
		err = cmp.Or(l.deleteQueue(ctx, up, name, false), l.deleteQueue(ctx, up, interimName(name), false))
		if err != nil {
			return err
		}
	}
	return nil
}

func hasCause(err error, cause amqp.Cause) bool {
	e, refused := errors.AsType[*amqp.Error](err)
	return refused && e.Cause == cause
}

// refusedFor reports whether a broker has refused a method with a reason that contains the given words.
func refusedFor(err error, words string) bool {
	var refusal *amqp.Error
	return errors.As(err, &refusal) && strings.Contains(refusal.Text, words)
}
