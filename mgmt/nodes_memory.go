package mgmt

import (
	"amqpd/internal/broker"
)

// memoryCategories lists RabbitMQ's memory categories, which its console draws (management-api §8.2).
// This process's memory is reported under the closest category, and the others are 0:
//
//	binary               message bytes
//	other_proc           goroutine stacks
//	other_system         the Go runtime
//	allocated_unused     free heap
//	reserved_unallocated resident, but not managed by the runtime
//	connection_other     the rest of the heap
var memoryCategories = []struct {
	key string
	get func(*broker.NodeMemory) uint64 // nil means 0
}{
	{"connection_readers", nil},
	{"connection_writers", nil},
	{"connection_channels", nil},
	{"connection_other", func(m *broker.NodeMemory) uint64 { return m.Heap - min(m.Heap, m.Messages) }},
	{"queue_procs", nil},
	{"queue_slave_procs", nil},
	{"quorum_queue_procs", nil},
	{"quorum_queue_dlx_procs", nil},
	{"stream_queue_procs", nil},
	{"stream_queue_replica_reader_procs", nil},
	{"stream_queue_coordinator_procs", nil},
	{"plugins", nil},
	{"other_proc", func(m *broker.NodeMemory) uint64 { return m.Stacks }},
	{"metrics", nil},
	{"mgmt_db", nil},
	{"mnesia", nil},
	{"metadata_store", nil},
	{"metadata_store_ets", nil},
	{"quorum_ets", nil},
	{"other_ets", nil},
	{"binary", func(m *broker.NodeMemory) uint64 { return min(m.Heap, m.Messages) }},
	{"msg_index", nil},
	{"code", nil},
	{"atom", nil},
	{"other_system", func(m *broker.NodeMemory) uint64 { return m.Runtime }},
	{"allocated_unused", func(m *broker.NodeMemory) uint64 { return m.HeapFree }},
	{"reserved_unallocated", func(m *broker.NodeMemory) uint64 { return m.Resident - min(m.Resident, m.Total) }},
}

// memoryOf returns the "memory" object.
func memoryOf(mem *broker.NodeMemory) object {
	all := memoryParts(mem, func(size uint64) uint64 { return size })
	used := mem.Total - min(mem.Total, mem.HeapFree)
	return append(all, m("strategy", str("rss")), m("total", of(obj(m("erlang", integer(used)),
		m("rss", integer(mem.Resident)), m("allocated", integer(mem.Total))))))
}

// memoryParts returns all categories, each converted by scale.
func memoryParts(mem *broker.NodeMemory, scale func(size uint64) uint64) (all object) {
	for _, c := range memoryCategories {
		var size uint64
		if c.get != nil {
			size = scale(c.get(mem))
		}
		all = append(all, m(c.key, integer(size)))
	}
	return all
}

// binariesOf returns the "binary" object. All message bytes are attributed to queues.
func binariesOf(mem *broker.NodeMemory) (all object) {
	for _, key := range []string{
		"connection_readers", "connection_writers", "connection_channels", "connection_other", "queue_procs", "queue_slave_procs",
		"quorum_queue_procs", "quorum_queue_dlx_procs", "stream_queue_procs", "stream_queue_replica_reader_procs",
		"stream_queue_coordinator_procs", "plugins", "mgmt_db", "msg_index", "other",
	} {
		size := uint64(0)
		if key == "queue_procs" {
			size = min(mem.Heap, mem.Messages)
		}
		all = append(all, m(key, integer(size)))
	}
	return all
}

// getMemory handles GET /api/nodes/{node}/memory.
func getMemory(c *call) error {
	n, err := c.node()
	if err != nil {
		return err
	}
	return c.item(obj(m("memory", n.memory(memoryOf))))
}

// getMemoryShares handles GET /api/nodes/{node}/memory/relative, which reports percentages.
func getMemoryShares(c *call) error {
	n, err := c.node()
	if err != nil {
		return err
	}
	return c.item(obj(m("memory", n.memory(sharesOf))))
}

// sharesOf returns the categories as percentages of the total.
func sharesOf(mem *broker.NodeMemory) object {
	total := max(mem.Resident, mem.Total, 1)
	shares := memoryParts(mem, func(size uint64) uint64 { return (size*100 + total/2) / total })
	return append(object{m("total", integer(100))}, shares...)
}

// getTables handles GET /api/nodes/{node}/memory/ets and its variants. There are no Erlang tables, so
// the total is 0.
func getTables(c *call) error {
	if _, err := c.node(); err != nil {
		return err
	}
	return c.item(obj(m("ets_tables_memory", of(obj(m("total", integer(0)))))))
}
