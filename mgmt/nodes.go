package mgmt

import (
	"runtime"
	"slices"
	"strconv"

	"amqpd/broker"
	"amqpd/mgmt/nodes"
	"amqpd/rabbitmq"
)

// node is what GET /api/nodes shows of a node (management-api §8.2).
type node struct {
	nodes.Node
	c        *call
	read     readout
	readings []reading
}

// figure is one of the node's figures.
func (n *node) figure(f figure) measured {
	var value int64
	switch row := &figureTable[f]; {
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
		if r.figure == f {
			return r.value
		}
	}
	return 0
}

// nodeFigures are the figures with a rate.
var nodeFigures = []figure{
	figMemory, figFiles, figSockets, figProcesses, figDiskFree, figCollections, figCollected,
	figReads, figReadBytes, figReadAverage, figWrites, figWriteBytes, figWriteAverage, figSyncs, figSyncAverage, figSeekAverage,
	figConnectionCreated, figConnectionClosed, figChannelCreated, figChannelClosed,
	figQueueDeclared, figQueueCreated, figQueueDeleted,
}

// nodeNothings are figures of parts that only RabbitMQ has.
var nodeNothings = []string{
	"context_switches", "io_seek_count", "io_reopen_count", "mnesia_ram_tx_count", "mnesia_disk_tx_count",
	"msg_store_read_count", "msg_store_write_count", "queue_index_read_count", "queue_index_write_count",
}

// nodeIdentity is all that is shown with disable_stats.
var nodeIdentity = shape[*node]{
	{"name", func(n *node) value { return str(n.Name) }},
	{"type", func(*node) value { return str("disc") }},
	{"running", func(n *node) value { return flag(n.Running) }},
}

// nodeShape has its identity and no links for a node that does not run.
var nodeShape = slices.Concat(nodeIdentity, shape[*node]{{"cluster_links", (*node).links}}, ofKnown(slices.Concat(shape[*node]{
	{"partitions", func(n *node) value { return strs(n.Unheard) }},
	{"os_pid", func(n *node) value { return str(strconv.Itoa(n.OSPid)) }},
	{"uptime", func(n *node) value { return whole(n.Uptime.Milliseconds()) }},
	{"run_queue", func(*node) value { return whole(0) }},
	{"processors", func(n *node) value { return whole(n.Processors) }},
	{"fd_total", func(n *node) value { return whole(n.FilesTotal) }},
	{"sockets_total", func(n *node) value { return whole(n.SocketsTotal) }},
	{"proc_total", func(*node) value { return whole(procTotal) }},
	{"mem_limit", func(n *node) value { return whole(n.MemoryLimit) }},
	{"mem_alarm", func(n *node) value { return flag(n.MemoryAlarm) }},
	{"mem_calculation_strategy", func(*node) value { return str("rss") }},
	{"disk_free_limit", func(n *node) value { return whole(n.DiskLimit) }},
	{"disk_free_alarm", func(n *node) value { return flag(n.DiskAlarm) }},
	{"rates_mode", func(*node) value { return str("basic") }},
	{"net_ticktime", func(*node) value { return whole(60) }},
	{"being_drained", func(n *node) value {
		agreed, known := n.c.view().Node(n.ID)
		return flag(known && agreed.Draining)
	}},
	{"db_dir", func(n *node) value { return str(n.DataDir) }},
	{"damaged_files", func(n *node) value { return whole(n.SetAside.Files) }},
	{"damaged_files_size", func(n *node) value { return whole(n.SetAside.Octets) }},
	{"config_files", func(*node) value { return list() }},
	{"log_files", func(*node) value { return list() }},
	{"enabled_plugins", func(*node) value { return strs(rabbitmq.BuiltIn) }},
	{"exchange_types", func(n *node) value { return exchangeTypes(n.c.s.broker) }},
	{"auth_mechanisms", func(n *node) value { return mechanisms(n.c.s.broker) }},
	{"applications", func(*node) value { return applications }},
	{"contexts", func(n *node) value { return webContexts(n.Node) }},
	{"ra_open_file_metrics", func(*node) value { return of(obj()) }},
	{"metrics_gc_queue_length", func(*node) value { return of(obj()) }},
}, nodeFigureFields())))

// ofKnown leaves fields out where the node has not said how it is.
func ofKnown(s shape[*node]) shape[*node] {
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

func nodeFigureFields() (fields shape[*node]) {
	for _, f := range nodeFigures {
		fields = append(fields, figureFields(f, func(n *node) measured { return n.figure(f) })...)
	}
	for _, key := range nodeNothings {
		fields = append(fields, nothing(key, func(n *node) measured { return n.figure(figNothing) })...)
	}
	return fields
}

// procTotal stands for the limit of Erlang processes: goroutines have none.
const procTotal = 1 << 20

// applications are the programs that run in the node.
var applications = list(of(obj(m("name", str("rabbit")), m("description", str("RabbitMQ")), m("version", str(broker.RabbitMQVersion)))),
	of(obj(m("name", str("amqpd")), m("description", str("amqpd, "+runtime.Version())), m("version", str(broker.Version)))))

// nodesNow are all nodes as they are now.
func (c *call) nodesNow() (list []*node, err error) {
	w, err := c.windows(rangeFault)
	if err != nil {
		return nil, err
	}
	s, totals := c.s.sampler, c.s.totalReadout(w)
	for _, n := range c.all(0).Nodes() {
		read := readoutOf(s, &s.nodes, n.Name, retainGlobal, w.on(c.s.nodes, n.Name))
		read.gaps = totals.gaps // nodes are saved with the totals
		list = append(list, &node{Node: n, c: c, read: read, readings: nodeReadings(&n)})
	}
	return list, nil
}

// getNodes answers GET /api/nodes.
func getNodes(c *call) error {
	list, err := c.nodesNow()
	if err != nil {
		return err
	}
	if c.disableStats() {
		return items(c, nodeIdentity, list)
	}
	return items(c, nodeShape, list)
}

// getNode answers GET /api/nodes/{node}, with memory=true and binary=true adding
// a part each. RabbitMQ 3.10 answers 500 for a name that no node has, later ones 404.
func getNode(c *call) error {
	list, err := c.nodesNow()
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

// memory is what show makes of the node's memory.
func (n *node) memory(show func(*broker.NodeMemory) object) value {
	if !n.Known {
		return str(notAvailable)
	}
	return of(show(&n.Memory))
}

// node gives the node of the path.
func (c *call) node() (*node, error) {
	n, there := c.all(0).Named(c.path("node"))
	if !there {
		return nil, notFound()
	}
	return &node{Node: n, c: c}, nil
}

// deleteStatistics answers DELETE /api/reset and that of one node: the past is
// forgotten. Counters go on.
func deleteStatistics(c *call) error {
	c.s.sampler.reset()
	return c.noContent()
}
