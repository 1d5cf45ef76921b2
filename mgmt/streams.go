package mgmt

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

func (q *queueRow) isStream() bool { return q.def.Kind == policy.Stream.String() }

// ofStream wraps a field that only a stream has, and only while its leader answers.
func ofStream(get func(*broker.StreamState) value) func(*queueRow) value {
	return func(q *queueRow) value {
		if !q.isStream() || !q.now().known {
			return missing
		}
		return get(cmp.Or(q.now().Stream, &broker.StreamState{})) // a peer reports no queue that was never used
	}
}

// streamFields are the fields of a stream in /api/queues. The offsets and times are amqpd extensions.
var streamFields = jsonshape.Of[*queueRow]{
	{"segments", ofStream(func(s *broker.StreamState) value { return integer(s.Segments) })},
	{"readers", func(q *queueRow) value {
		return ofStream(func(s *broker.StreamState) value {
			readers := map[string]int{}
			for _, node := range q.replicas().Names(nodes.Online) {
				readers[node] = 0
			}
			maps.Copy(readers, s.Readers)
			return of(integers(readers))
		})(q)
	}},
	{"first_offset", ofStream(func(s *broker.StreamState) value { return integer(s.FirstOffset) })},
	{"next_offset", ofStream(func(s *broker.StreamState) value { return integer(s.NextOffset) })},
	{"first_timestamp", ofStream(func(s *broker.StreamState) value { return timeOrNull(s.FirstTime) })},
	{"last_timestamp", ofStream(func(s *broker.StreamState) value { return timeOrNull(s.LastTime) })},
}

// nullForStream is a field that RabbitMQ lists for a stream, without a value.
func nullForStream(q *queueRow) value {
	if q.isStream() {
		return null
	}
	return missing
}

func timeOrNull(unixMillis int64) value {
	if unixMillis == 0 {
		return null
	}
	return integer(unixMillis)
}

// integers returns a map as an object, sorted by key.
func integers[N jsonshape.Integer](values map[string]N) (o object) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		o = append(o, m(key, integer(values[key])))
	}
	return o
}

// stream returns the path's queue, which must be a stream.
func (c *call) stream() (*meta.Queue, error) {
	q, err := c.queue()
	if err == nil && q.Kind != policy.Stream.String() {
		return nil, badRequest("queue '%s' in vhost '%s' "+api.NotStream, q.Name, q.Vhost)
	}
	return q, err
}

// onStreamLeader runs a handler on the node that leads the path's stream, with that stream's state.
func onStreamLeader(handle func(*call, *broker.StreamState) error) handler {
	return func(c *call) error {
		q, err := c.stream()
		if err != nil {
			return err
		}
		return c.onNamed(c.s.nodes.NodeOf(q), func(c *call) error {
			v, leads := c.s.broker.Queue(q.Vhost, q.Name)
			if !leads || v.Stream == nil {
				return unavailable("stream '" + q.Name + "' in vhost '" + q.Vhost + "' has no leader")
			}
			return handle(c, v.Stream)
		})
	}
}

// lagTime is how long a response may read from disk to find out how old unread messages are.
const lagTime = time.Second

var groupShape = jsonshape.Of[*broker.StreamGroup]{
	{"name", func(g *broker.StreamGroup) value { return str(g.Name) }},
	{"offset", func(g *broker.StreamGroup) value { return ifStored(g, integer(g.Offset)) }},
	{"lag", func(g *broker.StreamGroup) value { return ifStored(g, integer(g.Lag)) }},
	{"lag_seconds", func(g *broker.StreamGroup) value {
		if g.Behind < 0 {
			return null
		}
		return ifStored(g, jsonshape.Float(float64(g.Behind.Milliseconds())/1000))
	}},
	{"members", func(g *broker.StreamGroup) value { return integer(g.Members) }},
	{"active_node", func(g *broker.StreamGroup) value { return jsonshape.StringOrNull(g.Active) }},
	{"partition_index", func(g *broker.StreamGroup) value { return integer(g.Partition) }},
}

func ifStored(g *broker.StreamGroup, v value) value {
	if !g.Stored {
		return null
	}
	return v
}

var trackingInputs = []input{
	{name: "monitored", kind: "boolean", doc: "Only the groups that have metrics, and no producers; not in RabbitMQ"},
	{name: "history", kind: "boolean", doc: "Add the last hour's lag of the groups that are furthest behind; not in RabbitMQ"},
}

// getTracking handles GET /api/stream/{vhost}/{queue}/tracking. RabbitMQ has only writers and offsets.
func getTracking(c *call, s *broker.StreamState) error {
	var t broker.StreamTracking
	if until := time.Now().Add(lagTime); c.query("monitored") == "true" {
		t.Groups = c.s.broker.MonitoredGroups(c.path("vhost"), c.path("queue"), until)
	} else {
		t, _ = c.s.broker.StreamTracking(c.path("vhost"), c.path("queue"), until)
	}
	var offsets object
	groups := make([]value, len(t.Groups))
	for i := range t.Groups {
		g := &t.Groups[i]
		if groups[i] = groupShape.Bind(g); g.Stored && g.Offset >= 0 {
			offsets = append(offsets, m(g.Name, integer(g.Offset)))
		}
	}
	return c.item(obj(m("writers", of(integers(t.Producers))), m("offsets", of(offsets)),
		m("first_offset", integer(s.FirstOffset)), m("next_offset", integer(s.NextOffset)), m("groups", list(groups...)),
		m("history", c.lagHistory(t.Groups))))
}

// putOffset handles PUT /api/stream/{vhost}/{queue}/offsets/{name}, an amqpd extension.
func putOffset(c *call) error {
	q, err := c.stream()
	if err != nil {
		return err
	}
	a, b, err := c.agentAndBody()
	if err != nil {
		return err
	}
	start, err := b.streamStart()
	if err != nil {
		return err
	}
	_, err = a.ResetGroup(q.Name, c.path("name"), start)
	return c.done(err)
}

// streamStart returns the place in a stream that a body names.
func (b body) streamStart() (start protocol.Start, err error) {
	if b.has("offset") == b.has("timestamp") {
		return start, badRequest("Specify either offset or timestamp")
	}
	key, kind := "offset", protocol.StartOffset
	var word string
	switch _ = json.Unmarshal(b[key], &word); {
	case word == "first":
		return protocol.Start{Kind: protocol.StartFirst}, nil
	case word == "next":
		return protocol.Start{Kind: protocol.StartNext}, nil
	case b.has("timestamp"):
		key, kind = "timestamp", protocol.StartTime
	}
	at, err := b.integer(key, 0)
	if err != nil || at < 0 {
		return start, badRequest(`%s must be an integer of at least 0; offset may also be "first" or "next"`, key)
	}
	return protocol.Start{Kind: kind, At: uint64(at)}, nil
}

// maxStreamPage is the largest page of a stream, in messages.
const maxStreamPage = 500

var streamBrowseInputs = slices.Concat([]input{
	{name: "offset", kind: "string", doc: "The offset of the first message, such as the cursor of the previous page; first, the default; or last, for the newest page"},
	{name: "timestamp", kind: "integer", doc: "Instead of offset: a time in Unix milliseconds"},
	{name: "limit", kind: "integer", doc: "Messages per page, up to 500; default 50"},
	{name: "truncate", kind: "integer", doc: "Maximum bytes of each body; default 50000"},
	{name: "encoding", kind: "string", doc: "The encoding of bodies", choices: []string{"auto", "base64"}},
	contentHeaderInput,
}, filterInputs)

// getStreamMessages handles GET /api/stream/{vhost}/{queue}/messages, an amqpd extension.
func getStreamMessages(c *call, s *broker.StreamState) error {
	limit, badLimit := c.queryNumber("limit", defaultBrowse)
	limit = min(max(limit, 1), maxStreamPage)
	truncate, badTruncate := c.queryNumber("truncate", defaultTruncate)
	start, badStart := c.browseStart(s, limit)
	encoding, badEncoding := c.bodyEncoding()
	filter, badFilter := c.filter()
	if err := cmp.Or(badLimit, badTruncate, badStart, badEncoding, badFilter); err != nil {
		return err
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	scanned, err := a.BrowseStream(c.path("queue"), start, filter, int(limit), int(min(truncate, policy.MaxLargeBody)))
	if err != nil {
		return readError(err)
	}
	page, cursor := scanned.Messages, null
	if scanned.Next < s.NextOffset {
		cursor = integer(scanned.Next)
	}
	head := obj(m("first_offset", integer(s.FirstOffset)), m("next_offset", integer(s.NextOffset)), m("cursor", cursor), m("examined", integer(scanned.Examined)))
	if c.wantsRawPage() {
		return c.respondRawPage(head, len(page), func(i int) (*broker.Message, bool) { return &page[i].Message, false })
	}
	return c.respondPage(head, len(page), func(i int) object {
		return c.withContentHeader(streamMessageObject(&page[i], encoding), &page[i].Properties, uint64(page[i].Size))
	})
}

// browseStart returns the place in a stream that the query names.
func (c *call) browseStart(s *broker.StreamState, limit uint64) (start protocol.Start, err error) {
	switch offset := c.query("offset"); {
	case c.query("timestamp") != "" && offset != "":
		err = badRequest("Specify either offset or timestamp")
	case c.query("timestamp") != "":
		start.Kind = protocol.StartTime
		start.At, err = c.queryNumber("timestamp", 0)
	case offset == "first" || offset == "":
		start.Kind = protocol.StartFirst
	case offset == "last":
		start = protocol.Start{Kind: protocol.StartOffset, At: max(s.NextOffset, limit) - limit}
	default:
		start.Kind = protocol.StartOffset
		start.At, err = c.queryNumber("offset", 0)
	}
	start.At = min(start.At, math.MaxInt64)
	return start, err
}

func streamMessageObject(msg *broker.StreamMessage, encoding string) object {
	payload, as := payloadText(msg.Body, encoding)
	return obj(m("offset", integer(msg.Offset)), m("timestamp", integer(msg.Time)), m("exchange", str(msg.Exchange)),
		m("routing_key", str(msg.RoutingKey)), m("properties", jsonshape.ObjectOrList(propertiesObject(&msg.Properties))),
		m("payload", str(payload)), m("payload_bytes", integer(msg.Size)), m("payload_encoding", str(as)))
}

// streamReplica is a row of GET /api/stream/{vhost}/{queue}/status.
type streamReplica struct {
	nodes.Copy
	state *broker.StreamReplica // nil if its node did not answer, or has no replica yet
}

func replicaState(get func(*broker.StreamReplica) int64) func(*streamReplica) value {
	return func(r *streamReplica) value {
		if r.state == nil {
			return null
		}
		return integer(get(r.state))
	}
}

// streamReplicaShape has the columns of rabbitmq-streams stream_status. An offset is that of a last
// message, or -1.
var streamReplicaShape = jsonshape.Of[*streamReplica]{
	{"role", func(r *streamReplica) value {
		if r.Leads {
			return str("writer")
		}
		return str("replica")
	}},
	{"node", func(r *streamReplica) value { return str(r.Node) }},
	{"running", func(r *streamReplica) value { return boolean(r.Alive) }},
	{"in_sync", func(r *streamReplica) value { return boolean(r.InSync) }},
	{"epoch", replicaState(func(s *broker.StreamReplica) int64 { return int64(s.Epoch) })},
	{"offset", replicaState(func(s *broker.StreamReplica) int64 { return int64(s.EndOffset) - 1 })},
	{"committed_offset", replicaState(func(s *broker.StreamReplica) int64 { return int64(s.NextOffset) - 1 })},
	{"first_offset", replicaState(func(s *broker.StreamReplica) int64 { return int64(s.FirstOffset) })},
	{"readers", replicaState(func(s *broker.StreamReplica) int64 { return int64(s.Readers) })},
	{"segments", replicaState(func(s *broker.StreamReplica) int64 { return int64(s.Segments) })},
}

// getStreamReplicas handles GET /api/stream/{vhost}/{queue}/status, an amqpd extension.
func getStreamReplicas(c *call) error {
	q, err := c.stream()
	if err != nil {
		return err
	}
	states := c.s.broker.StreamReplicas(q)
	var rows []*streamReplica
	for _, one := range c.s.nodes.Copies(q) {
		rows = append(rows, &streamReplica{one, states[one.Node]})
	}
	return items(c, streamReplicaShape, rows)
}
