package mgmt

import (
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// getReplicaHealth handles the paths below /api/health/checks/replica-contents. It passes only if every replica is
// known to have its leader's messages.
func getReplicaHealth(c *call) error {
	queues, err := c.queuesOfPath()
	if err != nil {
		return err
	}
	ctx, cancel := c.withoutTimeouts()
	defer cancel()
	var report replicaReport
	for _, q := range queues {
		for _, r := range c.s.broker.CompareReplicas(ctx, q) {
			report.add(q, r)
		}
		if ctx.Err() != nil {
			return c.unhealthy("The comparison was interrupted")
		}
	}
	fields := obj(m("equal", integer(report.equal)), m("different", integer(report.different)), m("not_compared", integer(report.notCompared)),
		m("messages", integer(report.messages)), m("replicas", list(report.replicas...)))
	if report.lines == nil {
		return c.healthy(fields...)
	}
	summary := fmt.Sprintf("Replicas: %d different, %d not compared, %d equal\n", report.different, report.notCompared, report.equal)
	return c.unhealthy(summary+strings.Join(report.lines, "\n"), fields...)
}

// queuesOfPath returns the path's queue, or those of its virtual host, or all. Those of delayed exchanges count too.
func (c *call) queuesOfPath() ([]*meta.Queue, error) {
	if c.has("queue") {
		q, err := c.queue()
		return []*meta.Queue{q}, err
	}
	all := slices.Collect(c.view().QueuesByID())
	if !c.has("vhost") {
		return all, nil
	}
	_, err := c.vhost()
	return slices.DeleteFunc(all, func(q *meta.Queue) bool { return q.Vhost != c.path("vhost") }), err
}

// replicaReport counts replicas, and describes those that are not known to be equal.
type replicaReport struct {
	equal, different, notCompared int
	messages                      uint64
	replicas                      []value
	lines                         []string
}

func (p *replicaReport) add(q *meta.Queue, r broker.ReplicaComparison) {
	p.messages += r.Compared
	if !r.Differs && r.Incomplete == nil {
		p.equal++
		return
	}
	noun, name, kind := "queue", q.Name, q.Kind
	if q.DelaysFor != "" {
		noun, name, kind = "exchange", q.DelaysFor, "exchange"
	}
	line := fmt.Sprintf("%s '%s' in vhost '%s' on %s ", noun, name, q.Vhost, r.Node)
	fields := obj(m("virtual_host", str(q.Vhost)), m("name", str(name)), m("type", str(kind)), m("node", str(r.Node)), m("leader", str(r.Leader)))
	if r.Differs {
		p.different++
		line += fmt.Sprintf("differs: %d messages are only there, and %d only on the leader %s", r.OnReplica, r.OnLeader, r.Leader)
		fields = append(fields, m("result", str("different")), m("only_on_replica", integer(r.OnReplica)), m("only_on_leader", integer(r.OnLeader)))
	} else {
		p.notCompared++
		line += "was not compared"
		fields = append(fields, m("result", str("not_compared")))
	}
	if r.Differs && q.Kind == policy.Stream.String() {
		line += fmt.Sprintf(", from offset %d", r.Offset)
		fields = append(fields, m("offset", integer(r.Offset)))
	}
	if r.Differs && r.Incomplete != nil {
		line += ". There may be more"
	}
	if r.Incomplete != nil {
		line += ": " + r.Incomplete.Error()
		fields = append(fields, m("incomplete", str(r.Incomplete.Error())))
	}
	p.lines = append(p.lines, line)
	p.replicas = append(p.replicas, of(fields))
}

const replicaHealthPath = "/api/health/checks/replica-contents"

var replicaReportSchema = resourceSchema{
	name: "ReplicaComparison",
	shown: []input{
		{name: "status", kind: "string", doc: "With failed, the status code is 503, and replicas lists those that are not equal", choices: []string{"ok", "failed"}, required: true},
		{name: "equal", kind: "integer", doc: "The replicas that have their leader's messages"},
		{name: "different", kind: "integer", doc: "Those that have other messages"},
		{name: "not_compared", kind: "integer", doc: "Those of which neither is known"},
		{name: "messages", kind: "integer", doc: "The messages that were compared, once for each replica"},
	},
	get: []string{"GET " + replicaHealthPath, "GET " + replicaHealthPath + "/{vhost}", "GET " + replicaHealthPath + "/{vhost}/{queue}"},
}
