package mgmt

import (
	"runtime"
	"slices"
	"strconv"

	"amqpd/broker"
	"amqpd/mgmt/nodes"
	"amqpd/rabbitmq"
)

// node is one row of GET /api/nodes (management-api §8.2).
type node struct {
	nodes.Node
	c        *call
	read     readout
	readings []reading
}

// measure returns one of the node's metrics.
func (n *node) measure(f figure) measured {
	var value int64
	switch row := &metricTable[f]; {
	case row.per != 0:
		if count := n.reading(row.per); count != 0 {
			value = n.reading(row.sum[0]) / count
		}
	default:
		value = n.reading(f)
	}
	return n.read.figure(f, value, n.read.node)
}

func (n *node) reading(f figure) int64 {
	for _, r := range n.readings {
		if r.metric == f {
			return r.value
		}
	}
	return 0
}

// nodeMetrics lists the node metrics that have a rate.
var nodeMetrics = []figure{
	figMemory, figFiles, figSockets, figProcesses, figDiskFree, figCollections, figCollected,
	figReads, figReadBytes, figReadAverage, figWrites, figWriteBytes, figWriteAverage, figSyncs, figSyncAverage, figSeekAverage,
	figConnectionCreated, figConnectionClosed, figChannelCreated, figChannelClosed,
	figQueueDeclared, figQueueCreated, figQueueDeleted,
}

// nodeZeroMetrics lists metrics of components that only RabbitMQ has.
var nodeZeroMetrics = []string{
	"context_switches", "io_seek_count", "io_reopen_count", "mnesia_ram_tx_count", "mnesia_disk_tx_count",
	"msg_store_read_count", "msg_store_write_count", "queue_index_read_count", "queue_index_write_count",
}

// nodeIdentity is the shape used with disable_stats.
var nodeIdentity = shape[*node]{
	{"name", func(n *node) value { return str(n.Name) }},
	{"type", func(*node) value { return str("disc") }},
	{"running", func(n *node) value { return boolean(n.Running) }},
}

// nodeShape is the full shape. A node that is down has only its identity and an empty list of links.
var nodeShape = slices.Concat(nodeIdentity, shape[*node]{{"cluster_links", (*node).links}}, omitIfNodeUnknown(slices.Concat(shape[*node]{
	{"partitions", func(n *node) value { return strs(n.Unheard) }},
	{"os_pid", func(n *node) value { return str(strconv.Itoa(n.OSPid)) }},
	{"uptime", func(n *node) value { return integer(n.Uptime.Milliseconds()) }},
	{"run_queue", func(*node) value { return integer(0) }},
	{"processors", func(n *node) value { return integer(n.Processors) }},
	{"fd_total", func(n *node) value { return integer(n.FilesTotal) }},
	{"sockets_total", func(n *node) value { return integer(n.SocketsTotal) }},
	{"proc_total", func(*node) value { return integer(procTotal) }},
	{"mem_limit", func(n *node) value { return integer(n.MemoryLimit) }},
	{"mem_alarm", func(n *node) value { return boolean(n.MemoryAlarm) }},
	{"mem_calculation_strategy", func(*node) value { return str("rss") }},
	{"disk_free_limit", func(n *node) value { return integer(n.DiskLimit) }},
	{"disk_free_alarm", func(n *node) value { return boolean(n.DiskAlarm) }},
	{"rates_mode", func(*node) value { return str("basic") }},
	{"net_ticktime", func(*node) value { return integer(60) }},
	{"being_drained", func(n *node) value {
		agreed, known := n.c.view().Node(n.ID)
		return boolean(known && agreed.Draining)
	}},
	{"db_dir", func(n *node) value { return str(n.DataDir) }},
	{"damaged_files", func(n *node) value { return integer(n.SetAside.Files) }},
	{"damaged_files_size", func(n *node) value { return integer(n.SetAside.Octets) }},
	{"config_files", func(*node) value { return list() }},
	{"log_files", func(*node) value { return list() }},
	{"enabled_plugins", func(*node) value { return strs(rabbitmq.BuiltIn) }},
	{"exchange_types", func(n *node) value { return exchangeTypes(n.c.s.broker) }},
	{"auth_mechanisms", func(n *node) value { return mechanisms(n.c.s.broker) }},
	{"applications", func(*node) value { return applications }},
	{"contexts", func(n *node) value { return webContexts(n.Node) }},
	{"ra_open_file_metrics", func(*node) value { return of(obj()) }},
	{"metrics_gc_queue_length", func(*node) value { return of(obj()) }},
}, nodeMetricFields())))

// omitIfNodeUnknown wraps fields so that they are omitted for a node that has not reported its state.
func omitIfNodeUnknown(s shape[*node]) shape[*node] {
	for i, f := range s {
		s[i].get = func(n *node) value {
			if !n.Known {
				return missing
			}
			return f.get(n)
		}
	}
	return s
}

func nodeMetricFields() (fields shape[*node]) {
	for _, f := range nodeMetrics {
		fields = append(fields, metricFields(f, func(n *node) measured { return n.measure(f) })...)
	}
	for _, key := range nodeZeroMetrics {
		fields = append(fields, zeroFields(key, func(n *node) measured { return n.measure(figNothing) })...)
	}
	return fields
}

// procTotal stands in for Erlang's process limit. Goroutines have no limit.
const procTotal = 1 << 20

// applications stands in for the node's Erlang applications.
var applications = list(of(obj(m("name", str("rabbit")), m("description", str("RabbitMQ")), m("version", str(broker.RabbitMQVersion)))),
	of(obj(m("name", str("amqpd")), m("description", str("amqpd, "+runtime.Version())), m("version", str(broker.Version)))))

// nodeRows returns a row for each node.
func (c *call) nodeRows() (list []*node, err error) {
	w, err := c.windows(rangeFault)
	if err != nil {
		return nil, err
	}
	s, totals := c.s.sampler, c.s.totalReadout(w)
	for _, n := range c.all(0).Nodes() {
		read := readerOf(s, &s.nodes, n.Name, retainGlobal, w.on(c.s.nodes, n.Name))
		read.gaps = totals.gaps // nodes are saved with the totals
		list = append(list, &node{Node: n, c: c, read: read, readings: nodeReadings(&n)})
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
	if c.query("memory") == "true" {
		all = append(all, field[*node]{"memory", func(n *node) value { return n.memory(memoryOf) }})
	}
	if c.query("binary") == "true" {
		all = append(all, field[*node]{"binary", func(n *node) value { return n.memory(binariesOf) }})
	}
	return single(c, all, list[i])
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

// deleteStatistics handles DELETE /api/reset and /api/reset/{node}. It discards the samples; counters
// keep their values.
func deleteStatistics(c *call) error {
	c.s.sampler.reset()
	return c.noContent()
}
