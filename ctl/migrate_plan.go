package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/generation"
	"amqpd/migrate"
)

var errStaysDeleted = errors.New("it was deleted on the target since the last import; --overwrite declares it again")

// job is a queue with messages to move or a checkpoint to clear.
type job struct {
	migrate.Queue
	ready int // messages on the source
}

// plan returns the jobs of one pass, longest queue first, and records why it skips other queues. A
// queue that was skipped once is not tried again.
func (m *migration) plan(ctx context.Context) (jobs []job) {
	names := map[string][]string{} // by virtual host
	for key, q := range m.from.queues {
		if isCheckpoint(key.name) || isRetired(key.name) || q.Type == "stream" || m.left[key] != nil {
			continue
		}
		if err := unreadable(q); err != nil {
			m.leave(key, err)
			continue
		}
		names[key.vhost] = append(names[key.vhost], key.name)
	}
	for vhost, list := range names {
		states, err := m.survey(ctx, vhost, list)
		for i, name := range list {
			key, state := queueKey{vhost, name}, migrate.State{Err: err}
			if err == nil {
				state = states[i]
			}
			switch j, err := m.planQueue(key, state); {
			case err != nil:
				m.leave(key, err)
			case j != nil:
				jobs = append(jobs, *j)
			}
		}
	}
	slices.SortFunc(jobs, func(a, b job) int {
		return cmp.Or(cmp.Compare(b.ready, a.ready), queueKey{a.Vhost, a.Name}.compare(queueKey{b.Vhost, b.Name}))
	})
	return jobs
}

// unreadable returns why a source queue cannot be consumed, or nil if it can be tried.
func unreadable(q *listedQueue) error {
	switch _, known := q.kind(); {
	case !known:
		return fmt.Errorf("amqpd has no queues of type %s; its messages stay on the source", q.Type)
	case q.Exclusive:
		return errors.New("it is exclusive to a client that is connected to the source, and ends with that connection")
	case slices.Contains([]string{"down", "crashed", "stopped", "minority", "paused"}, q.State):
		return fmt.Errorf("its state on the source is '%s'", q.State)
	}
	return nil
}

// planQueue returns the job for a queue, nil if there is nothing to do, or an error if moving it would
// be unsafe.
func (m *migration) planQueue(key queueKey, state migrate.State) (*job, error) {
	from, to := m.from.queues[key], m.to.queues[key]
	limit := m.from.deliveryLimit(from)
	j := &job{ready: state.Ready, Queue: migrate.Queue{
		Vhost: key.vhost, Name: key.name, Octets: from.Bytes / max(1, from.Ready),
		AutoDelete: from.AutoDelete, Quorum: from.Type == "quorum", DeliveryLimit: limit != nil, Grouped: from.Arguments["x-group-by"] != nil,
	}}
	// The consumer or held messages of an unfinished queue may belong to a run that died. Move waits
	// for that run's lock and checks again.
	checkpoint := queueKey{key.vhost, j.Checkpoint()}
	unfinished := m.to.queues[checkpoint] != nil
	switch {
	case state.Err != nil && (!unfinished || m.flag("dry-run")):
		return nil, state.Err
	case from.heldWithoutConsumer() && m.from.queues[queueKey{key.vhost, checkpoint.name + ".lock"}] == nil:
		return nil, fmt.Errorf("a client holds %d of its messages on the source; stop it first", from.Unacknowledged)
	case state.Ready == 0 && !unfinished && m.from.queues[checkpoint] == nil:
		return nil, nil
	case strings.HasPrefix(key.name, "amq."):
		return nil, errors.New("the source has chosen its name, which cannot be declared on another broker")
	case to == nil && m.imported.StaysDeleted(key.planned()):
		return nil, errStaysDeleted
	case to == nil:
		return nil, errors.New("the target has no such queue")
	case m.back && unfit(from, to) != nil:
		return nil, unfit(from, to)
	case limit != nil && *limit < defaultDeliveryLimit && !m.mover.Persist && state.Ready > 0:
		return nil, fmt.Errorf("its delivery limit is %d: if this command failed or were killed, the source would drop a message "+
			"that is on its last delivery; --ignore-delivery-limit accepts that risk, for one message at a time", *limit)
	}
	for _, key := range []string{"message-ttl", "expires"} {
		is := m.to.limit(to, key)
		if isLower(is, m.from.limit(from, key)) {
			return nil, fmt.Errorf("the target would drop its messages sooner than the source: %s is %d ms there", key, *is)
		}
	}
	j.MaxLength, j.FreeBytes = m.to.limit(to, "max-length"), m.to.limit(to, "max-length-bytes")
	overflow := m.to.values(to, "overflow")
	if j.MaxLength != nil && to.Type == "quorum" && len(overflow) > 0 && overflow[len(overflow)-1] == "reject-publish" {
		*j.MaxLength++ // such a queue rejects only once it is over its limit (amqp-behaviour §4.5)
	}
	if j.FreeBytes != nil && !m.back { // RabbitMQ's statistics lag, so there the mover asks storedBytes
		*j.FreeBytes -= to.Bytes
	}
	j.Expiring = m.to.limit(to, "message-ttl") != nil
	j.CountsProperties = m.back && to.Type == "quorum" && m.to.generation.Number >= generation.V4
	return j, nil
}
