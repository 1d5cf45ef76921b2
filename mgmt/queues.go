package mgmt

import (
	"encoding/json"
	"slices"
	"time"

	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/mgmt/nodes"
	"amqpd/policy"
)

// queueRow is a row of the queues (management-api §8.7). The queue itself is
// looked at when the first of its figures is asked for, so of 50,000 queues only
// those of the page are, unless the list is sorted by a figure.
type queueRow struct {
	def    *meta.Queue
	answer *queueAnswer
	seen   *queueNow    // nil: not looked at yet
	placed nodes.Copies // likewise
}

// queueAnswer is what the rows of one answer have in common.
type queueAnswer struct {
	all     *nodes.All
	sampler *sampler
	windows windows
	heads   *nodes.Heads
}

func (c *call) queueAnswer(w windows, want nodes.Want) *queueAnswer {
	all := c.all(want)
	return &queueAnswer{all: all, sampler: c.s.sampler, windows: w, heads: all.Heads()}
}

// queueNow is a queue at one moment, with its place in the sampler.
type queueNow struct {
	broker.QueueView
	known bool // there are figures: its node is there
	read  readout
}

// now is the queue as it is.
func (q *queueRow) now() *queueNow {
	if q.seen != nil {
		return q.seen
	}
	a := q.answer
	v, known := a.all.Queue(q.def)
	q.seen = &queueNow{v, known, readoutOf(a.sampler, &a.sampler.queues, q.def.ID, retainBasic, a.windows.on(a.all, v.Node))}
	return q.seen
}

func (q *queueRow) length(f figure) measured {
	v := q.now()
	n := v.Ready
	switch f {
	case figUnacked:
		n = v.Unacked
	case figMessages:
		n = v.Messages()
	}
	return v.read.figure(f, int64(n), v.read.lengths)
}

// node is the name of the node that has the queue.
func (q *queueRow) node() string { return q.answer.all.NodeOf(q.def) }

func (q *queueRow) isQuorum() bool { return q.def.Kind == "quorum" }

// classic is v for a classic queue, which alone has it.
func classic(get func(*queueRow) value) func(*queueRow) value {
	return func(q *queueRow) value {
		if q.isQuorum() {
			return missing
		}
		return get(q)
	}
}

// quorum is v for a quorum queue, which alone has it.
func quorum(get func(*queueRow) value) func(*queueRow) value {
	return func(q *queueRow) value {
		if !q.isQuorum() {
			return missing
		}
		return get(q)
	}
}

// knownQueue leaves fields out for a queue whose node is not there to say them.
func knownQueue(s shape[*queueRow]) shape[*queueRow] {
	for i, f := range s {
		s[i].get = func(q *queueRow) value {
			if !q.now().known {
				return missing
			}
			return f.get(q)
		}
	}
	return s
}

var queueDefinition = shape[*queueRow]{
	{"name", func(q *queueRow) value { return str(q.def.Name) }},
	{"vhost", func(q *queueRow) value { return str(q.def.Vhost) }},
	{"type", func(q *queueRow) value { return str(q.def.Kind) }},
	{"durable", func(q *queueRow) value { return flag(q.def.Durable) }},
	{"auto_delete", func(q *queueRow) value { return flag(q.def.AutoDelete) }},
	{"exclusive", func(q *queueRow) value { return flag(q.def.Exclusive) }},
	{"arguments", func(q *queueRow) value { return table(q.def.Arguments) }},
	{"leader", quorum(func(q *queueRow) value { return str(q.node()) })},
	{"members", quorum(func(q *queueRow) value { return strs(q.copies().Names(nodes.AnyCopy)) })},
	{"online", quorum(func(q *queueRow) value { return strs(q.copies().Names(nodes.Online)) })},
}

var queueLengths = knownQueue(shape[*queueRow]{
	{"messages", func(q *queueRow) value { return whole(q.now().Messages()) }},
	{"messages_ready", func(q *queueRow) value { return whole(q.now().Ready) }},
	{"messages_unacknowledged", func(q *queueRow) value { return whole(q.now().Unacked) }},
})

// queueMirrors are the nodes with copies of a mirrored queue, which every list has.
var queueMirrors = shape[*queueRow]{
	{"slave_nodes", classic(func(q *queueRow) value { return q.mirrors(nodes.Running) })},
	{"synchronised_slave_nodes", classic(func(q *queueRow) value { return q.mirrors(nodes.Synced) })},
}

// queueNoStats is the list with disable_stats, queueTotals with
// enable_queue_totals besides (management-api §5.3).
var (
	queueNoStats = slices.Concat(queueDefinition, queueMirrors, shape[*queueRow]{
		{"node", classic(func(q *queueRow) value { return str(q.node()) })},
		{"state", func(q *queueRow) value { return str(q.stateOr("live")) }},
		{"policy", func(q *queueRow) value { return strOrMissing(q.now().Policy) }},
	})
	queueTotals = slices.Concat(queueDefinition.without("exclusive"), queueLengths, queueMirrors, shape[*queueRow]{
		{"exclusive", func(q *queueRow) value {
			if q.isQuorum() {
				return null
			}
			return flag(q.def.Exclusive)
		}},
		{"node", classic(func(q *queueRow) value { return str(q.node()) })},
		{"state", func(q *queueRow) value { return str(q.stateOr("running")) }},
		{"policy", func(q *queueRow) value { return strOrMissing(q.now().Policy) }},
	})
)

var queueShape = slices.Concat(queueDefinition, knownQueue(queueLengthFields()), queueMirrors, shape[*queueRow]{
	{"node", func(q *queueRow) value { return str(q.node()) }},
	{"copies", (*queueRow).copyDetails},
	{"state", func(q *queueRow) value { return str(q.stateOr("running")) }},
	{"sync_messages", classic(func(q *queueRow) value {
		if n, does := nodes.Syncing(&q.now().QueueView); does {
			return whole(n)
		}
		return missing
	})},
	{"policy", func(q *queueRow) value { return strOrNull(q.now().Policy) }},
	{"operator_policy", func(q *queueRow) value { return strOrNull(q.now().OperatorPolicy) }},
	{"effective_policy_definition", func(q *queueRow) value { return policyDefinition(q.now().EffectivePolicy) }},
}, knownQueue(shape[*queueRow]{
	{"message_stats", func(q *queueRow) value { return q.messageStats() }},
	{"consumers", func(q *queueRow) value { return whole(q.now().Consumers) }},
	{"consumer_capacity", (*queueRow).capacity},
	{"consumer_utilisation", (*queueRow).capacity},
	{"exclusive_consumer_tag", classic(func(q *queueRow) value { return strOrNull(q.now().ExclusiveTag) })},
	{"single_active_consumer_tag", classic(func(q *queueRow) value { return strOrNull(q.now().SingleActiveTag) })},
	{"single_active_consumer_ctag", quorum(func(q *queueRow) value { return strOrNull(q.now().SingleActiveTag) })},
	{"single_active_consumer_pid", quorum(func(*queueRow) value { return null })},
	{"head_message_timestamp", classic(func(q *queueRow) value {
		if at, has := q.answer.heads.Timestamp(q.def); has {
			return whole(at)
		}
		return null
	})},
	{"idle_since", classic(func(q *queueRow) value { return q.idleSince() })},
	{"memory", func(q *queueRow) value { return whole(q.now().Memory) }},
	{"message_bytes", func(q *queueRow) value { return whole(q.now().Bytes()) }},
	{"message_bytes_ready", func(q *queueRow) value { return whole(q.now().ReadyBytes) }},
	{"message_bytes_unacknowledged", func(q *queueRow) value { return whole(q.now().UnackedBytes) }},
	{"message_bytes_ram", func(q *queueRow) value { v := q.now(); return whole(v.ReadyBytes + v.UnackedBytes - v.PersistentBytes) }},
	{"message_bytes_persistent", func(q *queueRow) value { return whole(q.now().PersistentBytes) }},
	{"message_bytes_paged_out", classic(func(*queueRow) value { return whole(0) })},
	{"message_bytes_dlx", quorum(func(q *queueRow) value { return whole(q.now().LettersBytes) })},
	{"messages_ram", func(q *queueRow) value { v := q.now(); return whole(v.Ready + v.Unacked - v.Persistent) }},
	{"messages_persistent", func(q *queueRow) value { return whole(q.now().Persistent) }},
	{"messages_ready_ram", classic(func(q *queueRow) value { v := q.now(); return whole(max(v.Ready-v.Persistent, 0)) })},
	{"messages_unacknowledged_ram", classic(func(q *queueRow) value {
		v := q.now()
		return whole(v.Ready + v.Unacked - v.Persistent - max(v.Ready-v.Persistent, 0))
	})},
	{"messages_paged_out", classic(func(*queueRow) value { return whole(0) })},
	{"messages_dlx", quorum(func(q *queueRow) value { return whole(q.now().Letters) })},
	{"recoverable_slaves", classic(func(q *queueRow) value {
		if v := q.mirrors(nodes.Mirror); v.kind != kindMissing {
			return v
		}
		return null
	})},
	{"open_files", quorum(func(*queueRow) value { return of(obj()) })},
	{"owner_pid_details", func(q *queueRow) value { return q.owner() }},
	{"backing_queue_status", func(q *queueRow) value { return q.backing() }},
	{"reductions", func(*queueRow) value { return whole(0) }},
	{"reductions_details", func(q *queueRow) value { m := q.length(figNothing); return m.details() }},
	{"garbage_collection", func(*queueRow) value { return collector }},
}))

func queueLengthFields() shape[*queueRow] {
	var fields shape[*queueRow]
	for _, f := range []figure{figMessages, figReady, figUnacked} {
		fields = append(fields, figureFields(f, func(q *queueRow) measured { return q.length(f) })...)
	}
	return fields
}

// singleQueueShape adds what only a single queue has.
var singleQueueShape = append(queueShape[:len(queueShape):len(queueShape)], shape[*queueRow]{
	{"consumer_details", func(q *queueRow) value {
		return consumerDetails(q.answer.all.QueueConsumers(q.def.Vhost, q.def.Name))
	}},
	{"deliveries", func(*queueRow) value { return list() }},
	{"incoming", func(*queueRow) value { return list() }},
}...)

func (q *queueRow) messageStats() value {
	v := q.now()
	return v.read.messageStats(&v.Stats, groupPublish, groupDeliver)
}

// stateOr says what is wrong with the queue, or well: idle_since tells whether it is idle.
func (q *queueRow) stateOr(well string) string {
	switch minority := q.answer.all.Minority(q.def); {
	case q.now().State == "down" && !(minority && q.isQuorum()):
		return "down"
	case minority:
		return "minority" // it confirms nothing
	}
	if _, does := nodes.Syncing(&q.now().QueueView); does && !q.isQuorum() {
		return "syncing"
	}
	return well
}

// copies says where the queue has copies.
func (q *queueRow) copies() nodes.Copies {
	if q.placed == nil {
		q.placed = q.answer.all.Copies(q.def)
	}
	return q.placed
}

// mirrors are names of nodes, missing for a queue that is not mirrored. One that is may have none.
func (q *queueRow) mirrors(which func(*nodes.Copy) bool) value {
	if c := q.copies(); len(c) > 1 || mirrored(&q.now().QueueView) {
		return strs(c.Names(which))
	}
	return missing
}

// mirrored tells whether a policy asks for copies of a classic queue, be it for one alone.
func mirrored(v *broker.QueueView) bool {
	_, asked := v.EffectivePolicy["ha-mode"]
	return asked && !v.Exclusive
}

// copyDetails are amqpd's own: each copy with what it lacks, for a queue that has several.
func (q *queueRow) copyDetails() value {
	copies := q.copies()
	if len(copies) < 2 {
		return missing
	}
	shown := make([]value, len(copies))
	for i, c := range copies {
		behind, syncing := missing, missing
		if p, known := nodes.Progress(&q.now().QueueView, c.Node); known {
			behind, syncing = whole(p.Behind), flag(p.Syncing)
		}
		shown[i] = of(obj(m("node", str(c.Node)), m("leader", flag(c.Leads)), m("running", flag(c.Alive)),
			m("in_sync", flag(c.InSync)), m("wanted", flag(c.Wanted)), m("messages_behind", behind), m("syncing", syncing)))
	}
	return list(shown...)
}

// idleSince is left out while something happens to the queue.
func (q *queueRow) idleSince() value {
	v := q.now()
	if v.LastActive.IsZero() || time.Since(v.LastActive) < idleAfter {
		return missing
	}
	return idleSince(v.LastActive)
}

// idleAfter is how long nothing happens to what is called idle.
const idleAfter = 10 * time.Second

// owner is the connection of an exclusive queue.
func (q *queueRow) owner() value {
	switch v := q.now(); {
	case !q.def.Exclusive:
		return missing
	case v.Owner == nil:
		return list()
	default:
		return connectionDetails(v.Owner)
	}
}

// capacity is 0, and no fraction, without consumers: strict readers take it so.
func (q *queueRow) capacity() value {
	if q.now().Consumers == 0 {
		return whole(0)
	}
	return fraction(q.now().Capacity)
}

// backing shows what RabbitMQ tells of a classic queue's inside. RabbitMQ keeps
// messages in five queues; here they lie in one, which stands for its last. Rates are
// those of message_stats.
func (q *queueRow) backing() value {
	if q.isQuorum() {
		return missing
	}
	v := q.now()
	rate := func(counters ...broker.Counter) value {
		sum := 0.0
		for _, c := range counters {
			m := v.read.figure(figure(c), int64(v.Stats[c]), nil)
			sum += m.rate
		}
		return fraction(sum)
	}
	mode := "default"
	if text, ok := q.def.Arguments.Get("x-queue-mode"); ok {
		if s, ok := text.Str(); ok {
			mode = s
		}
	}
	nothing := list(str("delta"), str("undefined"), whole(0), whole(0), str("undefined"))
	return of(obj(m("mode", str(mode)), m("version", whole(1)), m("len", whole(v.Ready)),
		m("q1", whole(0)), m("q2", whole(0)), m("delta", nothing), m("q3", whole(0)), m("q4", whole(v.Ready)),
		m("target_ram_count", str("infinity")), m("next_seq_id", whole(v.NextSeq)), m("next_deliver_seq_id", whole(v.HeadSeq)),
		m("avg_ingress_rate", rate(broker.Publish)),
		m("avg_egress_rate", rate(broker.Deliver, broker.DeliverNoAck, broker.Get, broker.GetNoAck)),
		m("avg_ack_ingress_rate", rate(broker.Deliver, broker.Get)), m("avg_ack_egress_rate", rate(broker.Ack))))
}

// policyDefinition is the object of a policy's keys, {} without any.
func policyDefinition(d policy.Definition) value {
	if len(d) == 0 {
		return of(obj())
	}
	text, err := json.Marshal(d)
	if err != nil { // decoded from JSON once
		return of(obj())
	}
	return of(jsonText(text))
}

// queueShapeOf is full or, where the query asks for definitions only, what is
// left of it.
func (c *call) queueShapeOf(full shape[*queueRow]) shape[*queueRow] {
	switch {
	case !c.disableStats():
		return full
	case c.query("enable_queue_totals") == "true":
		return queueTotals
	}
	return queueNoStats
}

// getQueues answers GET /api/queues, and of one virtual host with its name
// behind it.
func getQueues(c *call) error {
	vhosts, err := c.visibleVhosts()
	if err != nil {
		return err
	}
	w, err := c.windows(listRangeFault)
	if err != nil {
		return err
	}
	n := 0
	for _, v := range vhosts {
		n += c.view().QueueCount(v.Name)
	}
	answer := c.queueAnswer(w, 0)
	rows, all := make([]*queueRow, 0, n), make([]queueRow, 0, n)
	for _, v := range vhosts {
		for def := range c.view().Queues(v.Name) {
			all = append(all, queueRow{def: def, answer: answer})
			rows = append(rows, &all[len(all)-1])
		}
	}
	return paged(c, c.queueShapeOf(queueShape), rows, func(q *queueRow) string { return q.def.Name })
}

// getQueue answers GET /api/queues/{vhost}/{queue}.
func getQueue(c *call) error {
	w, err := c.windows(rangeFault)
	if err != nil {
		return err
	}
	def, err := c.queue()
	if err != nil {
		return err
	}
	answer := c.queueAnswer(w, nodes.Clients)
	return single(c, c.queueShapeOf(singleQueueShape), &queueRow{def: def, answer: answer})
}
