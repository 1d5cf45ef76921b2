package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/migrate/mover"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/policy"
)

// This file finds out how full the queues of the target are. RabbitMQ tells a queue's current length over AMQP, but its
// bytes only in statistics, which lag even behind the length in the same answer. The mover never relies on those.

// peerReportTimeout is how long a node of amqpd may take to learn the counts of a queue on another node.
const peerReportTimeout = 3 * time.Second

// unknownLength stands for the length of a queue that cannot be asked.
const unknownLength = math.MaxInt32

var errUnknownRoom = errors.New("it has messages and max-length-bytes on the target, which does not tell how much room is left; " +
	"consume them there, or remove that limit")

// lengthLimits returns the lowest max-length and max-length-bytes that a queue may have, or nil for none.
func (v *inventory) lengthLimits(key queueKey) (messages, bytes *int) {
	lower := func(lowest *int, limit int64) *int {
		if limit < 0 || (lowest != nil && int64(*lowest) <= limit) {
			return lowest
		}
		return new(int(min(limit, math.MaxInt)))
	}
	for _, s := range v.possibleSettings(key) {
		if s.MaxLength >= 0 && s.Kind == policy.Quorum && s.Overflow == policy.RejectPublish {
			s.MaxLength++ // such a queue rejects only once it is over its limit (amqp-behaviour §4.5)
		}
		messages = lower(messages, s.MaxLength)
		bytes = lower(bytes, s.MaxBytes)
	}
	return messages, bytes
}

// failsCommitWhenFull reports whether a queue guards its own limits. A quorum queue of RabbitMQ does not: a commit
// succeeds although the queue has rejected its messages.
func (v *inventory) failsCommitWhenFull(key queueKey) bool {
	return !slices.ContainsFunc(v.possibleSettings(key), func(s policy.Settings) bool {
		return s.Kind != policy.Classic || s.Overflow != policy.RejectPublish
	})
}

// storedBytes implements mover.Mover.StoredBytes.
func (m *migration) storedBytes(ctx context.Context, q mover.Queue, length int) (int, error) {
	if m.back && m.to.failsCommitWhenFull(queueKey{q.Vhost, q.Name}) {
		return 0, nil
	}
	if m.back {
		return 0, errUnknownRoom
	}
	// amqpd reads the length and the bytes together, and only those of another node can be old.
	const columns = "?columns=consumers,messages_ready,messages_unacknowledged,message_bytes_ready,stale"
	var now listedQueue
	current := false
	err := poll(ctx, peerReportTimeout, func() (bool, error) {
		now = listedQueue{}
		err := m.target.Do(ctx, http.MethodGet, nodeclient.Path("queues", q.Vhost, q.Name)+columns, nil, &now)
		current = !now.lacksStatistics && (m.targetNodes == 1 || (!now.Stale && now.Ready >= length))
		return current, err
	})
	if err == nil && !current {
		err = errUnknownRoom
	}
	return now.Bytes, err
}

// askTarget returns the number of ready messages in a queue of the target of --to, or unknownLength.
func (m *migration) askTarget(ctx context.Context, key queueKey) int {
	if m.mover.Target != "" && m.admit(ctx, key.vhost) != nil {
		return unknownLength
	}
	asker := mover.Mover{Source: cmp.Or(m.mover.Target, m.To)}
	states, err := asker.Survey(ctx, key.vhost, []string{key.name})
	if err != nil || (states[0].Err != nil && !errors.Is(states[0].Err, mover.ErrConsumers)) {
		return unknownLength
	}
	return states[0].Ready
}

// targetLength returns the number of ready messages that a queue has on the target before this pass.
func (m *migration) targetLength(ctx context.Context, key queueKey) int {
	q := m.to.queues[key]
	switch {
	case q.counted:
	case m.back:
		q.Ready = m.askTarget(ctx, key)
		q.counted = true
	case q.Stale || q.lacksStatistics:
		return unknownLength
	}
	return q.Ready
}

// recount replaces RabbitMQ's statistics of the queues that an import could cost messages.
func (m *migration) recount(ctx context.Context, target *importplan.Target, definitions object) {
	listed := slices.Clone(target.Queues)
	for i := range target.Queues {
		target.Queues[i].Messages, target.Queues[i].Bytes = importplan.Unknown, importplan.Unknown
	}
	atRisk := map[importplan.Name]bool{}
	for _, d := range importplan.Make(target, definitions, importplan.Options{Overwrite: m.Overwrite}).Discards {
		atRisk[d.Name] = true
	}
	for i, q := range listed {
		if !atRisk[q.Name] {
			continue
		}
		ready := m.askTarget(ctx, queueKey{q.Vhost, q.Name.Name})
		if ready != unknownLength {
			target.Queues[i].Messages = max(int64(ready), q.Messages) // only the statistics have unacknowledged messages
		}
	}
}

// checkRoom returns how many of a job's messages fit on the target, and why the mover would leave the others.
func (m *migration) checkRoom(ctx context.Context, j job) (fitting int, err error) {
	key := queueKey{j.Vhost, j.Name}
	if m.to.queues[key].isDown() {
		return 0, fmt.Errorf("its state on the target is '%s'", m.to.queues[key].State)
	}
	if j.ready == 0 || (j.MaxLength == nil && j.FreeBytes == nil) {
		return j.ready, nil
	}
	length := m.targetLength(ctx, key)
	if m.back && j.FreeBytes != nil && length > 0 && !m.to.failsCommitWhenFull(key) {
		return 0, errUnknownRoom
	}
	fitting = j.ready
	if j.MaxLength != nil {
		fitting = min(fitting, max(0, *j.MaxLength-length))
	}
	bytes := j.LeastWeight(j.ready, m.from.queues[key].Bytes)
	if length > 0 {
		bytes += m.to.queues[key].Bytes
	}
	if fitting < j.ready || (j.FreeBytes != nil && bytes > *j.FreeBytes) {
		return fitting, errors.New("not all of its messages fit into the length limit of the queue on the target")
	}
	return fitting, nil
}

// checkDestinations fails if the messages of a delay queue could overflow a queue on their route, because of what the target
// holds already. states has the source's queues.
func (m *migration) checkDestinations(ctx context.Context, key queueKey, r *route, states map[queueKey]mover.State) error {
	for _, next := range slices.SortedFunc(maps.Keys(r.queues), queueKey.compare) {
		maxLength, maxBytes := m.to.lengthLimits(next)
		if next == key || m.to.queues[next].Type == "stream" || (maxLength == nil && maxBytes == nil) {
			continue
		}
		var held, arriving, bytes int64
		bytesKnown := !m.back
		for _, k := range []queueKey{key, next} {
			held += int64(m.targetLength(ctx, k))
			arriving += int64(states[k].Ready)
			bytes += int64(m.to.queues[k].Bytes) + int64(m.from.queues[k].Bytes)
			bytesKnown = bytesKnown && (states[k].Ready == 0 || m.from.queues[k].Bytes > 0)
		}
		tooMany := maxLength != nil && held+arriving > int64(*maxLength)
		tooLarge := maxBytes != nil && (!bytesKnown || bytes > int64(*maxBytes))
		if held > 0 && (tooMany || tooLarge) {
			return fmt.Errorf("queue '%s': with the messages that the target has already, they may exceed its length limit there; "+
				"consume those first, or raise that limit", next.name)
		}
	}
	return nil
}

// addQueueLimits notes the max-queues of the virtual hosts in definitions.
func (v *inventory) addQueueLimits(definitions object) {
	for _, item := range document.Items(definitions, "parameters") {
		limits, _ := item["value"].(map[string]any)
		limit, err := strconv.ParseInt(importer.Text(limits[meta.MaxQueues]), 10, 64)
		if item["component"] == meta.ComponentVhostLimits && err == nil {
			v.maxQueues[importer.Text(item["vhost"])] = limit
		}
	}
}

// checkQueueLimits names the virtual hosts in which max-queues leaves no room for the temporary queues of the jobs, of which
// each running job has perJob.
func (v *inventory) checkQueueLimits(role string, jobs []job, perJob int64) (lines []string) {
	queues, running := map[string]int64{}, map[string]int64{}
	for key := range v.queues {
		queues[key.vhost]++
	}
	for _, j := range jobs {
		running[j.Vhost] = min(movers, running[j.Vhost]+1)
	}
	for vhost, limit := range v.maxQueues {
		needed := queues[vhost] + perJob*running[vhost]
		if running[vhost] > 0 && limit >= 0 && limit < needed {
			lines = append(lines, fmt.Sprintf("vhost '%s': the move needs temporary queues; raise max-queues to %d on the %s", vhost, needed, role))
		}
	}
	return lines
}
