package broker

import (
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/stats/procstat"
	"amqpd/internal/plumbing/steady"
	"amqpd/store"
)

// NodeView is a snapshot of the node (management-api §8.2). It must not be changed.
type NodeView struct {
	Name    string
	Version string // of amqpd
	OSPid   int
	Started time.Time
	Uptime  time.Duration
	DataDir string

	NetTickTime     time.Duration // Options.NetTickTime
	RabbitMQVersion string        // announced to clients

	Clock     time.Time     // the steady time, which timers use
	ClockStep time.Duration // how far the wall clock is ahead of Clock

	Processors int // GOMAXPROCS
	Goroutines int

	FilesUsed, FilesTotal     int // file descriptors; 0 if unknown
	SocketsUsed, SocketsTotal int

	Memory      NodeMemory
	MemoryLimit uint64 // alarm threshold in bytes, or 0 for no alarm
	DiskFree    uint64 // bytes available in the data directory; 0 if unknown
	DiskLimit   uint64 // alarm threshold in bytes, or 0 for no alarm
	// MemoryAlarm and DiskAlarm report this node's alarms, which block publishers.
	MemoryAlarm, DiskAlarm bool

	SetAside SetAside // damaged files

	Unheard []string // nodes that the cluster considers up but this node cannot reach
	Links   []Link   // links to the nodes that are up, sorted by name

	MessageSizes MessageSizes // since the start

	GCCount     uint64 // garbage collections since the start
	GCReclaimed uint64 // bytes that they freed
}

// NodeMemory breaks down the process's memory, in bytes.
type NodeMemory struct {
	Resident uint64 // resident set size; 0 if unknown
	Total    uint64 // obtained from the system by the Go runtime
	Heap     uint64 // objects, including those not collected yet
	HeapFree uint64 // free heap that the runtime keeps
	Stacks   uint64 // goroutine stacks
	Messages uint64 // the store's message chunks and read cache
	Runtime  uint64 // the runtime's own metadata
}

// StoreStats holds the message store's counters and sizes.
type StoreStats = store.Stats

// SyncBounds returns the upper bounds of the buckets in StoreStats.SyncHistogram. The last bucket is
// unbounded.
func SyncBounds() []time.Duration { return store.SyncBounds[:] }

// BatchBounds returns the upper bounds, in bytes, of the buckets in StoreStats.BatchHistogram. The
// last bucket is unbounded.
func BatchBounds() []uint64 { return store.BatchBounds[:] }

// Started returns the time at which the broker was opened.
func (b *Broker) Started() time.Time { return b.started }

// Store returns the message store's current statistics.
func (b *Broker) Store() StoreStats { return b.store.Stats() }

// Limits holds the alarm thresholds in bytes. 0 means that an alarm is disabled.
type Limits struct{ Memory, DiskFree uint64 }

// SetLimits publishes the alarm thresholds. The broker does not check them; the caller of SetAlarm
// does.
func (b *Broker) SetLimits(l Limits) {
	b.alarms.limits.Store(&l)
	b.outputBudget.SetMemoryLimit(l.Memory)
	base := &b.access.quotas.base
	base.Store(max(base.Load(), int64(l.Memory)))
}

// Limits returns the values of the last SetLimits.
func (b *Broker) Limits() (l Limits) {
	if told := b.alarms.limits.Load(); told != nil {
		l = *told
	}
	return l
}

// Alarms returns the alarms that are on anywhere in the cluster.
func (b *Broker) Alarms() Alarm { return Alarm(b.alarms.Active()) }

// OwnAlarms returns the alarms that are on for this node.
func (b *Broker) OwnAlarms() Alarm {
	own, _ := b.alarms.Own()
	return Alarm(own)
}

// Node returns a snapshot of the node. Values from the operating system are cached for a second.
func (b *Broker) Node() NodeView {
	v := NodeView{
		Name: b.initial.NodeName, Version: b.Version(), OSPid: os.Getpid(), Started: b.started, Uptime: time.Since(b.started),
		NetTickTime: b.initial.NetTickTime, RabbitMQVersion: b.RabbitMQVersion(), Clock: steady.Now(), ClockStep: steady.Skew(),
		DataDir: b.initial.DataDir, Processors: runtime.GOMAXPROCS(0), Goroutines: runtime.NumGoroutine(),
	}
	l := b.Limits()
	v.MemoryLimit, v.DiskLimit = l.Memory, l.DiskFree
	alarms := b.OwnAlarms()
	v.MemoryAlarm, v.DiskAlarm = alarms&AlarmMemory != 0, alarms&AlarmDisk != 0
	m := b.stats.process.Read(b.initial.DataDir, b.links)
	files, sockets := b.stats.process.OpenFiles(b.clientSockets())
	v.FilesUsed, v.FilesTotal, v.DiskFree = files, m.FilesTotal, m.DiskFree
	v.SocketsUsed, v.SocketsTotal = sockets, procstat.MaxSockets(m.FilesTotal)
	v.SetAside = SetAside{Files: m.DamagedFiles, Octets: m.DamagedBytes}
	r := procstat.ReadRuntime()
	v.Memory = NodeMemory{Resident: m.Resident, Total: r.Total, Heap: r.Heap, HeapFree: r.HeapFree, Stacks: r.Stacks, Runtime: r.Metadata}
	v.GCCount, v.GCReclaimed = r.Collections, r.Reclaimed
	v.MessageSizes = b.stats.sizes.read()
	v.Unheard, v.Links = b.node.UnreachableNodes(), m.Links
	v.Memory.Messages = uint64(max(b.store.Stats().Memory, 0))
	return v
}

// clientSockets returns the number of clients that have a socket.
func (b *Broker) clientSockets() int {
	b.registry.mu.Lock()
	defer b.registry.mu.Unlock()
	return b.registry.sockets()
}

// Churn counts the objects created and deleted on this node since it started (management-api §8.1).
// QueuesDeclared counts every queue.declare that is not passive, even if the queue already existed.
type Churn struct {
	ConnectionsCreated, ConnectionsClosed        uint64
	ChannelsCreated, ChannelsClosed              uint64
	QueuesDeclared, QueuesCreated, QueuesDeleted uint64
}

// Add adds d to c.
func (c *Churn) Add(d *Churn) {
	c.ConnectionsCreated, c.ConnectionsClosed = c.ConnectionsCreated+d.ConnectionsCreated, c.ConnectionsClosed+d.ConnectionsClosed
	c.ChannelsCreated, c.ChannelsClosed = c.ChannelsCreated+d.ChannelsCreated, c.ChannelsClosed+d.ChannelsClosed
	c.QueuesDeclared += d.QueuesDeclared
	c.QueuesCreated, c.QueuesDeleted = c.QueuesCreated+d.QueuesCreated, c.QueuesDeleted+d.QueuesDeleted
}

// churn holds the counters behind Churn.
type churn struct {
	connectionsCreated, connectionsClosed        atomic.Uint64
	channelsCreated, channelsClosed              atomic.Uint64
	queuesDeclared, queuesCreated, queuesDeleted atomic.Uint64
}

// Churn returns the current counts.
func (b *Broker) Churn() Churn {
	c := &b.stats.churn
	return Churn{
		ConnectionsCreated: c.connectionsCreated.Load(), ConnectionsClosed: c.connectionsClosed.Load(),
		ChannelsCreated: c.channelsCreated.Load(), ChannelsClosed: c.channelsClosed.Load(),
		QueuesDeclared: c.queuesDeclared.Load(), QueuesCreated: c.queuesCreated.Load(), QueuesDeleted: c.queuesDeleted.Load(),
	}
}
