package mgmt

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/rabbitmq/plugins"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
	"amqpd/mgmt/timeseries"
)

// node is one row of GET /api/nodes (management-api §8.2).
type node struct {
	nodes.Node
	c        *call
	read     timeseries.Reader
	readings []timeseries.Reading
}

// measure returns one of the node's metrics.
func (n *node) measure(f timeseries.Metric) timeseries.Measurement {
	return n.read.MeasureFrom(f, n.readings, n.read.Node)
}

// enabledPlugins lists the node's plugins. Those without a listener follow the settings of the node that answers.
func (n *node) enabledPlugins() value {
	var protocols []string
	for _, l := range n.Listeners {
		protocols = append(protocols, l.Protocol)
	}
	settings := map[string]string{}
	for _, s := range n.c.s.settings.Settings() {
		if slices.ContainsFunc(plugins.Switches, func(w plugins.Switch) bool { return w.Setting == s.Name }) {
			settings[s.Name] = s.Value
		}
	}
	return strs(plugins.Running(protocols, settings))
}

// nodeMetrics lists the node metrics that have a rate.
var nodeMetrics = []timeseries.Metric{
	timeseries.Memory, timeseries.Files, timeseries.Sockets, timeseries.Processes, timeseries.DiskFree, timeseries.Collections, timeseries.Collected,
	timeseries.Reads, timeseries.ReadBytes, timeseries.ReadAverage, timeseries.Writes, timeseries.WriteBytes, timeseries.WriteAverage, timeseries.Syncs, timeseries.SyncAverage, timeseries.SeekAverage,
	timeseries.ConnectionCreated, timeseries.ConnectionClosed, timeseries.ChannelCreated, timeseries.ChannelClosed,
	timeseries.QueueDeclared, timeseries.QueueCreated, timeseries.QueueDeleted,
}

// nodeZeroMetrics lists metrics of components that only RabbitMQ has.
var nodeZeroMetrics = []string{
	"context_switches", "io_seek_count", "io_reopen_count", "mnesia_ram_tx_count", "mnesia_disk_tx_count",
	"msg_store_read_count", "msg_store_write_count", "queue_index_read_count", "queue_index_write_count",
}

// nodeIdentity is the shape used with disable_stats.
var nodeIdentity = jsonshape.Of[*node]{
	{"name", func(n *node) value { return str(n.Name) }},
	{"type", func(*node) value { return str("disc") }},
	{"running", func(n *node) value { return boolean(n.Running) }},
}

// nodeShape is the full shape. A node that is down has only its identity and an empty list of links.
var nodeShape = slices.Concat(nodeIdentity, jsonshape.Of[*node]{{"cluster_links", (*node).links}}, omitIfNodeUnknown(slices.Concat(jsonshape.Of[*node]{
	{"partitions", func(n *node) value { return strs(n.Unheard) }},
	{"os_pid", func(n *node) value { return str(strconv.Itoa(n.OSPid)) }},
	{"uptime", func(n *node) value { return integer(n.Uptime.Milliseconds()) }},
	{"started", func(n *node) value { return unixMillis(n.Started) }},
	{"run_queue", func(*node) value { return integer(0) }},
	{"processors", func(n *node) value { return integer(n.Processors) }},
	{"clock_skew", func(n *node) value {
		if n.Skew() == 0 {
			return missing
		}
		return integer(n.Skew().Milliseconds())
	}},
	{"fd_total", func(n *node) value { return integer(n.FilesTotal) }},
	{"sockets_total", func(n *node) value { return integer(n.SocketsTotal) }},
	{"proc_total", func(*node) value { return integer(procTotal) }},
	{"mem_limit", func(n *node) value { return integer(n.MemoryLimit) }},
	{"mem_alarm", func(n *node) value { return boolean(n.MemoryAlarm) }},
	{"mem_calculation_strategy", func(*node) value { return str("rss") }},
	{"disk_free_limit", func(n *node) value { return integer(n.DiskLimit) }},
	{"disk_free_alarm", func(n *node) value { return boolean(n.DiskAlarm) }},
	{"rates_mode", func(*node) value { return str("basic") }},
	{"net_ticktime", func(n *node) value { return integer(int(cmp.Or(n.NetTickTime, time.Minute) / time.Second)) }},
	{"being_drained", func(n *node) value { return boolean(n.c.draining(n.ID)) }},
	{"db_dir", func(n *node) value { return str(n.DataDir) }},
	{"damaged_files", func(n *node) value { return integer(n.SetAside.Files) }},
	{"damaged_files_size", func(n *node) value { return integer(n.SetAside.Octets) }},
	{"config_files", func(*node) value { return list() }},
	{"log_files", func(*node) value { return list() }},
	{"enabled_plugins", (*node).enabledPlugins},
	{"exchange_types", func(n *node) value { return exchangeTypes(n.c.s.broker) }},
	{"auth_mechanisms", func(n *node) value { return mechanisms(n.c.s.broker) }},
	{"applications", (*node).applications},
	{"amqpd_version", func(n *node) value { return str(n.Version) }},
	{"rabbitmq_version", (*node).rabbitMQVersion},
	{"erlang_version", func(*node) value { return str(erlangVersion) }},
	{"erlang_full_version", func(n *node) value { return fullVersion(n.Version) }},
	{"contexts", func(n *node) value { return webContexts(n.Node) }},
	{"ra_open_file_metrics", func(*node) value { return of(obj()) }},
	{"metrics_gc_queue_length", func(*node) value { return of(obj()) }},
}, nodeMetricFields())))

// omitIfNodeUnknown wraps fields so that they are omitted for a node that has not reported its state.
func omitIfNodeUnknown(s jsonshape.Of[*node]) jsonshape.Of[*node] {
	for i, f := range s {
		s[i].Get = func(n *node) value {
			if !n.Known {
				return missing
			}
			return f.Get(n)
		}
	}
	return s
}

func nodeMetricFields() (fields jsonshape.Of[*node]) {
	for _, f := range nodeMetrics {
		fields = append(fields, timeseries.Fields(f, func(n *node) timeseries.Measurement { return n.measure(f) })...)
	}
	for _, key := range nodeZeroMetrics {
		fields = append(fields, timeseries.ZeroFields(key, func(n *node) timeseries.Measurement { return n.measure(timeseries.Zero) })...)
	}
	return fields
}

// procTotal stands in for Erlang's process limit. Goroutines have no limit.
const procTotal = 1 << 20

// applications stands in for the node's Erlang applications.
func (n *node) applications() value {
	return list(of(obj(m("name", str("rabbit")), m("description", str("RabbitMQ")), m("version", n.rabbitMQVersion()))),
		of(obj(m("name", str("amqpd")), m("description", str("amqpd, "+runtime.Version())), m("version", str(n.Version)))))
}

// rabbitMQVersion returns the version that the node announces. Releases that do not report it
// announce 3.10.8.
func (n *node) rabbitMQVersion() value { return str(cmp.Or(n.RabbitMQVersion, "3.10.8")) }

// nodeRows returns a row for each node.
func (c *call) nodeRows() (list []*node, err error) {
	w, err := c.windows(rangeFault)
	if err != nil {
		return nil, err
	}
	for _, n := range c.all(0).Nodes() {
		read := c.s.sampler.Node(n.Name, w)
		list = append(list, &node{Node: n, c: c, read: read, readings: timeseries.NodeReadings(&n)})
	}
	return list, nil
}

// getNodes handles GET /api/nodes.
func getNodes(c *call) error {
	list, err := c.nodeRows()
	if err != nil {
		return err
	}
	if c.disableStats() {
		return items(c, nodeIdentity, list)
	}
	return items(c, nodeShape, list)
}

// getNode handles GET /api/nodes/{node}. The parameters memory=true and binary=true each add an
// object. An unknown name gets 404, as in later RabbitMQ releases; 3.10 responds with 500.
func getNode(c *call) error {
	list, err := c.nodeRows()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list, func(n *node) bool { return n.Name == c.path("node") })
	if i < 0 {
		return notFound()
	}
	all := slices.Clone(nodeShape)
	if c.query("last_known") == "true" {
		all = append(all, jsonshape.Field[*node]{"last_known", (*node).lastKnown})
	}
	if c.query("memory") == "true" {
		all = append(all, jsonshape.Field[*node]{"memory", func(n *node) value { return n.memory(memoryOf) }})
	}
	if c.query("binary") == "true" {
		all = append(all, jsonshape.Field[*node]{"binary", func(n *node) value { return n.memory(binariesOf) }})
	}
	return single(c, all, list[i])
}

// lastKnown returns the samples that this node has taken of a node that is now down. They are 0 for the time since.
func (n *node) lastKnown() value {
	if n.Known || !n.read.HasHistory(timeseries.Memory) {
		return missing
	}
	var fields jsonshape.Of[*node]
	for _, f := range []timeseries.Metric{timeseries.Memory, timeseries.Files, timeseries.Sockets, timeseries.DiskFree} {
		fields = append(fields, timeseries.Fields(f, func(n *node) timeseries.Measurement { return n.measure(f) })...)
	}
	return fields.Bind(n)
}

// memory formats the node's memory with show.
func (n *node) memory(show func(*broker.NodeMemory) object) value {
	if !n.Known {
		return str(notAvailable)
	}
	return of(show(&n.Memory))
}

// node returns the node named in the path.
func (c *call) node() (*node, error) {
	n, exists := c.all(0).Named(c.path("node"))
	if !exists {
		return nil, notFound()
	}
	return &node{Node: n, c: c}, nil
}

// nodeLink is a node's connection to another node (management-api §8.2).
type nodeLink struct {
	broker.Link
	read timeseries.Reader
}

var linkShape = jsonshape.Of[*nodeLink]{
	{"name", func(l *nodeLink) value { return str(l.Node) }},
	{"peer_addr", func(l *nodeLink) value { host, _ := splitAddress(l.Peer); return str(host) }},
	{"peer_port", func(l *nodeLink) value { _, port := splitAddress(l.Peer); return integer(port) }},
	{"sock_addr", func(l *nodeLink) value { host, _ := splitAddress(l.Own); return str(host) }},
	{"sock_port", func(l *nodeLink) value { _, port := splitAddress(l.Own); return integer(port) }},
	{"recv_bytes", func(l *nodeLink) value { return integer(l.Received) }},
	{"send_bytes", func(l *nodeLink) value { return integer(l.Sent) }},
	{"stats", func(l *nodeLink) value { return of(l.read.MeasureAll(timeseries.LinkReadings(&l.Link), l.read.Node)) }},
}

// splitAddress splits a node's cluster address into host and port.
func splitAddress(address string) (host string, port int) {
	host, text, _ := net.SplitHostPort(address)
	port, _ = strconv.Atoi(text) // 0 if the node's address is unknown
	return host, port
}

// links lists the node's connections to other nodes.
func (n *node) links() value {
	all := make([]value, len(n.Links))
	for i, l := range n.Links {
		all[i] = linkShape.Bind(&nodeLink{l, n.c.s.sampler.Link(n.Name, l.Node, n.read.Windows)})
	}
	return list(all...)
}

// nodeActions maps the actions of POST /api/nodes/{node}/actions to the node state that they set.
var nodeActions = map[string]meta.DrainNode{
	"drain":  {Draining: true},
	"revive": {},
	"leave":  {Draining: true, Leaving: true},
}

// namedNode returns the path's node from the cluster's definitions.
func (c *call) namedNode() (*meta.Node, error) {
	if c.s.broker.Cluster() == nil && c.path("node") == c.s.broker.NodeName() {
		return nil, badRequest("node '%s' "+api.NotClustered, c.path("node"))
	}
	n, exists := c.view().NodeNamed(c.path("node"))
	if !exists {
		return nil, notFound()
	}
	return n, nil
}

// draining reports whether the node with an ID is under maintenance.
func (c *call) draining(id string) bool {
	n, known := c.view().Node(id)
	return known && n.Draining || c.s.drained.Load()
}

// maintainAlone drains or revives a standalone node. Its queues cannot move, so that only changes what its status
// and health checks say, until the next start.
func maintainAlone(c *call) error {
	_, action, err := c.action()
	if err != nil {
		return err
	}
	command, known := nodeActions[action]
	if !known || command.Leaving {
		return badRequest("node '%s' "+api.NotClustered, c.path("node"))
	}
	c.s.drained.Store(command.Draining)
	c.s.log.Info("maintenance mode changed", "on", command.Draining)
	return c.done(nil)
}

// postNodeAction handles POST /api/nodes/{node}/actions.
func postNodeAction(c *call) error {
	if c.s.broker.Cluster() == nil && c.path("node") == c.s.broker.NodeName() {
		return maintainAlone(c)
	}
	n, err := c.namedNode()
	if err != nil {
		return err
	}
	b, action, err := c.action()
	if err != nil {
		return err
	}
	if action == "depart" {
		if err := c.resetBody(b); err != nil {
			return err
		}
		return c.onNamed(n.Name, postDeparture)
	}
	command, known := nodeActions[action]
	if !known {
		return badValue("unknown", string(b["action"]))
	}
	move, err := b.flag("move_queues", false)
	switch {
	case err != nil:
		return err
	case move && action != "drain":
		return badRequest("move_queues needs the action drain")
	}
	if command.Leaving {
		return c.done(c.apply(meta.LeaveKeepingMin{ID: n.ID}))
	}
	command.ID = n.ID
	if err = c.apply(command); err == nil && move {
		err = c.s.broker.MoveQueuesOff(c.actor(), n.ID)
	}
	return c.done(err)
}

// deleteNode handles DELETE /api/nodes/{node}, which removes the node from the cluster.
func deleteNode(c *call) error {
	c.catchUp() // the node may have recorded delayed messages as it stopped
	err := c.s.broker.Forget(c.r.Context(), c.requester(), c.path("node"), c.query("queues") == "true")
	if refused := (*meta.Error)(nil); errors.As(err, &refused) && errors.Is(refused, meta.ErrInUse) {
		if refused.Why != "" {
			return badRequest("%s"+api.NeedsQueuesTrue+" discards them", refused.Why)
		}
		if refused.Kind == "node" {
			return badRequest("node '%s' "+api.NodeRunning, refused.Name)
		}
		return badRequest("no other node has all messages of queue '%s' in vhost '%s'"+api.NeedsQueuesTrue+" deletes such queues, "+
			"also their replicas on running nodes. To keep a queue, first promote it with amqpd queue promote", refused.Name, refused.Vhost)
	}
	c.definitions = nil
	return c.done(err)
}

// rebalance handles POST /api/rebalance/queues. Replicas move in the background, and each node hands
// over the leadership of its excess queues.
func rebalance(c *call) error {
	if kind := cmp.Or(c.query("type"), "all"); kind != "all" || c.query("vhost_pattern") != "" || c.query("queue_pattern") != "" {
		return rebalanceSelected(c, kind)
	}
	if !c.proxied() {
		if err := c.apply(meta.SpreadQueues{}); err != nil {
			return err
		}
		c.audited("queue.rebalance", "", "", "type=all")
	}
	return onEachNode(func(c *call) error {
		c.s.broker.SpreadLeads()
		return c.noContent()
	})(c)
}

// rebalanceSelected rebalances only the queues of one type, or of all, that match the query's patterns.
func rebalanceSelected(c *call, kind string) error {
	if kind != "all" && kind != "classic" && kind != "quorum" && kind != "stream" {
		return badRequest("type must be all, classic, quorum or stream")
	}
	vhosts, err := policy.CompilePattern(c.query("vhost_pattern"))
	if err != nil {
		return badRequest("vhost_pattern: %s", err)
	}
	names, err := policy.CompilePattern(c.query("queue_pattern"))
	if err != nil {
		return badRequest("queue_pattern: %s", err)
	}
	c.catchUp()
	c.audited("queue.rebalance", "", "", "type="+kind+" vhost_pattern="+c.query("vhost_pattern")+" queue_pattern="+c.query("queue_pattern"))
	err = c.s.broker.Rebalance(c.actor(), func(q *meta.Queue) bool {
		return (kind == "all" || kind == q.Kind) && vhosts.MatchString(q.Vhost) && names.MatchString(q.Name)
	})
	if err != nil {
		return &apiError{http.StatusServiceUnavailable, "service_unavailable", str(err.Error())}
	}
	return c.noContent()
}
