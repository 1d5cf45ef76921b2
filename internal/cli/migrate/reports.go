package migrate

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/operation"
	"amqpd/internal/plumbing/terminal"
)

// This file makes sure, before anything is changed, that both brokers report what a migration relies on. The HTTP API leaves
// out a field that it cannot or may not fill in, and such a field must not pass for 0 or for an empty list.

// statisticsTimeout is how long the source may take to report a new queue. It allows for a busy or a slowly collecting RabbitMQ.
const statisticsTimeout = 3 * statisticsAge

// statisticsSettings names the two settings that turn off RabbitMQ's statistics. Its API does not tell which one is set.
const statisticsSettings = "management_agent.disable_metrics_collector or management.disable_stats"

// checkReports fails if a broker's API withholds fields that the move needs.
//
// A source without statistics hides its listeners, the lengths of its streams and the dead letters that wait, also with
// enable_queue_totals. A target needs no statistics, because the mover asks its queues over AMQP. But if such a target has
// enable_queue_totals, RabbitMQ 3.10.8 and 4.2.5 export its definitions without any queue or binding to a queue.
func (m *migration) checkReports(ctx context.Context) error {
	for _, n := range []*nodeclient.Client{m.source, m.target} {
		role := "source"
		if n == m.target {
			role = "target"
		}
		var overview struct {
			NoStatistics bool `json:"disable_stats"`
			QueueTotals  bool `json:"enable_queue_totals"`
			Listeners    []endpoint
		}
		err := n.Do(ctx, http.MethodGet, "/api/overview", nil, &overview)
		switch {
		case err != nil:
			return fmt.Errorf("the %s: %w", role, err)
		case overview.NoStatistics && n == m.source:
			return operation.Fail(operation.ExitUnavailable, "this command cannot verify that the streams and queues arrive whole, because "+
				"the source has %s; nothing was changed.\nSet both to false on its nodes, and restart them. "+
				"A restart loses transient messages and queues; to keep those, use a shovel instead.", statisticsSettings)
		case overview.NoStatistics && overview.QueueTotals:
			return operation.Fail(operation.ExitUnavailable, "the target has management.enable_queue_totals and no statistics, so its definitions show no queues "+
				"or bindings, and this command cannot verify them; nothing was changed.\nSet that to false on its nodes, or turn the statistics on.")
		case overview.NoStatistics:
			m.warn("the target has its statistics turned off (%s), so its listeners, its plugins and the policies and replicas of its queues "+
				"are not checked", statisticsSettings)
		case overview.Listeners == nil:
			return operation.Fail(operation.ExitUnavailable, "the %s does not show its listeners to this user, who needs the tag administrator; nothing was changed", role)
		}
	}
	return nil
}

// liveQueues begins the route with which RabbitMQ asks its queues instead of its statistics. The columns follow.
const liveQueues = "/api/queues?disable_stats=true&enable_queue_totals=true&columns="

// findDownQueues corrects the states in a RabbitMQ's inventory. The statistics of a quorum queue that has stopped still say
// "running", or have no state at all, and over AMQP such a queue looks like a deleted one.
func (v *inventory) findDownQueues(ctx context.Context, n *nodeclient.Client) error {
	doubtful := false
	for _, q := range v.queues {
		doubtful = doubtful || q.Type == "quorum" || q.lacksStatistics
	}
	if !v.rabbitMQ || !doubtful {
		return nil
	}
	var live []*listedQueue
	err := n.Do(ctx, http.MethodGet, liveQueues+"vhost,name,state", nil, &live)
	for _, q := range live {
		if listed := v.queues[q.key()]; listed != nil && q.isDown() {
			listed.State = q.State
		}
	}
	return err
}

// unreported returns the queues that are to be read and have no statistics. It leaves out those that are newer than
// the inventory first, because clients that keep declaring queues would otherwise hold up the command for ever.
func (v *inventory) unreported(first *inventory) (keys []queueKey) {
	for key, q := range v.queues {
		if q.lacksStatistics && first.queues[key] != nil && unreadable(q) == nil && !isCheckpoint(key.name) {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, queueKey.compare)
	return keys
}

// unreportedError explains the result of unreported.
func (v *inventory) unreportedError(keys []queueKey) error {
	advice := "Check that the nodes of those queues run, and run the command again."
	if v.rabbitMQ {
		advice = "RabbitMQ reports a queue up to two times collect_statistics_interval after its start; wait that long, or lower that setting."
	}
	return operation.Fail(operation.ExitUnavailable, "the source has no statistics of %s, such as %s, so this command cannot tell whether all messages would arrive; "+
		"nothing was changed.\n%s", terminal.Counted(int64(len(keys)), "queue"), keys[0], advice)
}
