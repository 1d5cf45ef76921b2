package mgmt

import (
	"context"
	"strings"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
	"amqpd/mgmt/findings"
	"amqpd/mgmt/nodes"
)

// attendance remembers which queues have had a consumer, because a queue's own counts start anew with each leader.
type attendance struct {
	queueRecord
	cursor nodes.Cursor
}

func newAttendance(s *Server) *attendance {
	a := &attendance{queueRecord: queueRecord{s: s, stored: (*meta.View).Attended, store: (*meta.View).RecordAttended}}
	a.publish(s.broker.Definitions(), nil)
	return a
}

func (a *attendance) watch() { a.start(func(context.Context) { a.round() }, a.round) }

func (a *attendance) round() {
	var added []uint64
	a.cursor = a.s.nodes.VisitQueues(a.cursor, func(q *broker.QueueSample) bool {
		isSession := strings.HasPrefix(q.Name, protocol.SessionQueuePrefix) // no rule needs these, and they can be many
		if !isSession && findings.ShowsConsumer(&q.QueueCounts) && !a.has(q.ID) {
			added = append(added, q.ID)
		}
		return true
	})
	a.update(added)
}
