package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/migrate/mover"
	"amqpd/internal/rabbitmq/generation"
)

var errStaysDeleted = errors.New("it was deleted on the target since the last import; --overwrite declares it again")

// job is a queue with messages to move or a checkpoint to clear.
type job struct {
	mover.Queue
	ready int // messages on the source
}

// plan returns the jobs of one pass, longest queue first, and records why it skips other queues. A
// queue that was skipped once is not tried again.
func (m *migration) plan(ctx context.Context) (jobs []job) {
	var keys []queueKey
	for key, q := range m.from.queues {
		if !m.isToMove(q) {
			continue
		}
		if err := unreadable(q); err != nil {
			m.leave(key, err)
			continue
		}
		keys = append(keys, key)
	}
	states, routes := m.surveyAll(ctx, keys), map[hop]*route{}
	for key, state := range states {
		j, err := m.planQueue(key, state)
		if j != nil {
			err = m.checkDeadLetters(ctx, key, states, routes)
		}
		switch {
		case err != nil:
			m.leave(key, err)
		case j != nil:
			jobs = append(jobs, *j)
		}
	}
	slices.SortFunc(jobs, func(a, b job) int {
		return cmp.Or(cmp.Compare(b.ready, a.ready), queueKey{a.Vhost, a.Name}.compare(queueKey{b.Vhost, b.Name}))
	})
	return jobs
}

// isToMove reports whether a queue of the source is to be emptied, and has not been skipped.
func (m *migration) isToMove(q *listedQueue) bool {
	return !isCheckpoint(q.Name) && !importer.IsRetired(q.Name) && q.Type != "stream" && m.left[q.key()] == nil
}

// surveyAll returns the state of queues on the source.
func (m *migration) surveyAll(ctx context.Context, keys []queueKey) map[queueKey]mover.State {
	names := map[string][]string{} // by virtual host
	for _, key := range keys {
		names[key.vhost] = append(names[key.vhost], key.name)
	}
	all := map[queueKey]mover.State{}
	for vhost, list := range names {
		states, err := m.survey(ctx, vhost, list)
		for i, name := range list {
			state := mover.State{Err: err}
			if err == nil {
				state = states[i]
			}
			all[queueKey{vhost, name}] = state
		}
	}
	return all
}

// checkDeadLetters returns why the target could lose the dead letters of a queue. routes has those that this pass has followed.
func (m *migration) checkDeadLetters(ctx context.Context, key queueKey, states map[queueKey]mover.State, routes map[hop]*route) error {
	first, exists := m.firstHop(key)
	if !exists {
		return nil
	}
	if routes[first] == nil {
		routes[first] = m.follow(first)
	}
	err := routes[first].err
	// The room on the route was checked when an unfinished move began. What it has moved must not count against the rest.
	unfinished := m.to.queues[queueKey{key.vhost, mover.Queue{Name: key.name}.Checkpoint()}] != nil
	if err == nil && !unfinished && m.from.settings(key).MessageTTL >= 0 && states[key].Ready > 0 {
		err = m.checkDestinations(ctx, key, routes[first], states)
	}
	if err != nil {
		return fmt.Errorf("its dead letters could be lost at %w", err)
	}
	return nil
}

// unreadable returns why a source queue cannot be consumed, or nil if it can be tried.
func unreadable(q *listedQueue) error {
	switch _, known := q.kind(); {
	case !known:
		return fmt.Errorf("amqpd has no queues of type %s; its messages stay on the source", q.Type)
	case q.Exclusive:
		return errors.New("it is exclusive to a client that is connected to the source, and ends with that connection")
	case q.isDown() || q.State == "paused":
		return fmt.Errorf("its state on the source is '%s'", q.State)
	}
	return nil
}

// planQueue returns the job for a queue, nil if there is nothing to do, or an error if moving it would
// be unsafe.
func (m *migration) planQueue(key queueKey, state mover.State) (*job, error) {
	from, to := m.from.queues[key], m.to.queues[key]
	limit, brake := m.from.settings(key).DeliveryLimit, m.from.settings(key).BrakeKey()
	j := &job{ready: state.Ready, Queue: mover.Queue{
		Vhost: key.vhost, Name: key.name, Octets: from.Bytes / max(1, from.Ready),
		AutoDelete: from.AutoDelete, Quorum: from.Type == "quorum", DeliveryLimit: limit >= 0, Grouped: from.Arguments["x-group-by"] != nil,
	}}
	// The consumer or held messages of an unfinished queue may belong to a run that died. Move waits
	// for that run's lock and checks again.
	checkpoint := queueKey{key.vhost, j.Checkpoint()}
	unfinished := m.to.queues[checkpoint] != nil
	switch {
	case state.Err != nil && (!unfinished || m.DryRun):
		return nil, state.Err
	case from.heldWithoutConsumer() && m.from.queues[queueKey{key.vhost, checkpoint.name + ".lock"}] == nil:
		return nil, heldError(from)
	case state.Ready == 0 && !unfinished && m.from.queues[checkpoint] == nil:
		return nil, nil
	case strings.HasPrefix(key.name, "amq."):
		return nil, errors.New("the source has chosen its name, which cannot be declared on another broker")
	case brake != "" && !m.from.rabbitMQ && state.Ready > 0:
		return nil, fmt.Errorf("its %s on the source would hold back the move; remove that from its policy, "+
			"or first move the messages to a queue without it", brake)
	case to == nil && m.imported.StaysDeleted(key.planned()):
		return nil, errStaysDeleted
	case limit >= 0 && limit < defaultDeliveryLimit && !m.mover.Persist && state.Ready > 0:
		return nil, fmt.Errorf("its delivery limit is %d: if this command failed or were killed, the source would drop a message "+
			"that is on its last delivery; --ignore-delivery-limit accepts that risk, for one message at a time", limit)
	}
	if err := cmp.Or(m.checkQueue(key), m.checkCheckpoint(checkpoint)); err != nil {
		return nil, err
	}
	j.MaxLength, j.FreeBytes = m.to.lengthLimits(key)
	j.Expiring = m.to.settings(key).MessageTTL >= 0
	j.CountsProperties = m.back && to.Type == "quorum" && m.to.generation.Number >= generation.V4
	return j, nil
}
