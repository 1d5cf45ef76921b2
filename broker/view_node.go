package broker

import (
	"os"
	"runtime"
	"runtime/metrics"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"amqpd/disk"
	"amqpd/memory"
	"amqpd/store"
)

// NodeView is the node at one moment (management-api §8.2). It is a
// value that nobody changes.
type NodeView struct {
	Name    string
	Version string // amqpd's own; clients and the management API are told RabbitMQVersion
	OSPid   int
	Started time.Time
	Uptime  time.Duration
	DataDir string

	Processors int // that Go may use
	Goroutines int

	FilesUsed, FilesTotal     int // file descriptors; 0: not known
	SocketsUsed, SocketsTotal int

	Memory      NodeMemory
	MemoryLimit uint64 // bytes above which the alarm goes on; 0: no alarm
	DiskFree    uint64 // bytes an unprivileged process can still write beside the data; 0: not known
	DiskLimit   uint64 // bytes below which the alarm goes on; 0: no alarm
	// MemoryAlarm and DiskAlarm: publishers are blocked.
	MemoryAlarm, DiskAlarm bool

	SetAside SetAside // damaged files

	Unheard []string // names of nodes that count as there and are not heard by this one
	Links   []Link   // with the nodes that are there, by name

	GCCount     uint64 // collections since the start
	GCReclaimed uint64 // bytes freed by them
}

// NodeMemory says where the process's memory is, in bytes.
type NodeMemory struct {
	Resident uint64 // in RAM, as the system says; 0: not known
	Total    uint64 // taken from the system by the runtime
	Heap     uint64 // live and dead objects
	HeapFree uint64 // kept for objects to come
	Stacks   uint64 // of goroutines
	Messages uint64 // of the store: chunks of messages and what was read from files
	Runtime  uint64 // of the runtime itself: its tables, the collector's
}

// RabbitMQVersion is the version of RabbitMQ that the node behaves like, which
// clients and tools decide by.
const RabbitMQVersion = version

// StoreStats are the store's counters since the start, and its sizes.
type StoreStats = store.Stats

// SyncBounds are the upper bounds of the buckets of StoreStats.SyncHistogram;
// the last bucket has none.
func SyncBounds() []time.Duration { return store.SyncBounds[:] }

// BatchBounds are the upper bounds of the buckets of StoreStats.BatchHistogram, in
// bytes; the last bucket has none.
func BatchBounds() []uint64 { return store.BatchBounds[:] }

// Started is when the process began to serve as this node.
func (b *Broker) Started() time.Time { return b.started }

// Store returns the store's figures now.
func (b *Broker) Store() StoreStats { return b.store.Stats() }

// Limits are the alarms' thresholds, for views; 0 for an alarm that is off.
type Limits struct{ Memory, DiskFree uint64 }

// SetLimits tells what the alarms are set to, for others to see. The caller of
// SetAlarm decides by them.
func (b *Broker) SetLimits(l Limits) { b.limits.Store(&l) }

// Limits are what SetLimits told last.
func (b *Broker) Limits() (l Limits) {
	if told := b.limits.Load(); told != nil {
		l = *told
	}
	return l
}

// Alarms is the set of alarms that are on, here or on another node.
func (b *Broker) Alarms() Alarm { return Alarm(b.alarms.active.Load()) }

// OwnAlarms is the set of alarms of this node that are on.
func (b *Broker) OwnAlarms() Alarm {
	b.alarms.mu.Lock()
	defer b.alarms.mu.Unlock()
	return b.alarms.mine()
}

// Node returns the node's figures now. The system is asked for its figures once
// a second at most.
func (b *Broker) Node() NodeView {
	v := NodeView{
		Name: b.o.NodeName, Version: Version, OSPid: os.Getpid(), Started: b.started, Uptime: time.Since(b.started),
		DataDir: b.o.DataDir, Processors: runtime.GOMAXPROCS(0), Goroutines: runtime.NumGoroutine(),
	}
	l := b.Limits()
	v.MemoryLimit, v.DiskLimit = l.Memory, l.DiskFree
	alarms := b.OwnAlarms()
	v.MemoryAlarm, v.DiskAlarm = alarms&AlarmMemory != 0, alarms&AlarmDisk != 0
	m := b.process.read(b.o.DataDir, b.links)
	v.FilesUsed, v.FilesTotal, v.DiskFree = m.files, m.filesTotal, m.diskFree
	v.SocketsUsed, v.SocketsTotal = m.sockets, socketsMost(m.filesTotal)
	v.SetAside = m.setAside
	v.Memory.Resident = m.resident
	v.readRuntime()
	v.Unheard, v.Links = b.unheard(), m.links
	v.Memory.Messages = uint64(max(b.store.Stats().Memory, 0))
	return v
}

// readRuntime fills in what the Go runtime knows, without stopping it.
func (v *NodeView) readRuntime() {
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/frees:bytes"},
	}
	metrics.Read(samples)
	at := func(i int) uint64 {
		if samples[i].Value.Kind() != metrics.KindUint64 {
			return 0
		}
		return samples[i].Value.Uint64()
	}
	m := &v.Memory
	m.Total, m.Heap, m.HeapFree, m.Stacks = at(0)-at(5), at(1), at(2)+at(3), at(4)
	m.Runtime = m.Total - min(m.Total, m.Heap+m.HeapFree+m.Stacks)
	v.GCCount, v.GCReclaimed = at(6), at(7)
}

// processStats is what the system says of the process, asked for views.
type processStats struct {
	mu   sync.Mutex
	at   time.Time // guarded by mu: when last was read
	last processFigures
}

// processFigures is one reading; 0 for what cannot be read on this system.
type processFigures struct {
	resident, diskFree         uint64 // bytes
	files, filesTotal, sockets int
	links                      []Link
	setAside                   SetAside
}

// figuresInterval is how old a reading may be: listing 10,000 descriptors is not
// for every request.
const figuresInterval = time.Second

// read returns a reading that is not older than figuresInterval.
func (m *processStats) read(dataDir string, links func() []Link) processFigures {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); m.at.IsZero() || now.Sub(m.at) > figuresInterval {
		m.at, m.last = now, readFigures(dataDir)
		m.last.links = links()
	}
	return m.last
}

func readFigures(dataDir string) (f processFigures) {
	f.resident, _ = memory.Resident()             // 0 if it cannot be read
	f.diskFree, _ = disk.SystemFS{}.Free(dataDir) // likewise
	f.filesTotal = descriptorLimit()
	f.files, f.sockets = descriptors("/proc/self/fd")
	f.setAside = setAside(dataDir)
	return f
}

// descriptorLimit is how many file descriptors the process may have, 0 if that is not known.
func descriptorLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int(min(limit.Cur, 1<<31-1))
}

// socketsMost is how many of the descriptors connections may take.
func socketsMost(files int) int { return files * 9 / 10 }

// descriptors counts the process's open files, and the sockets among them.
func descriptors(dir string) (files, sockets int) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, 0
	}
	for _, e := range entries {
		if to, err := os.Readlink(dir + "/" + e.Name()); err == nil && strings.HasPrefix(to, "socket:") {
			sockets++
		}
	}
	return len(entries) - 1, sockets // without the one that lists them
}

// Churn is how often objects came and went on this node since it started
// (management-api §8.1). QueuesDeclared counts each queue.declare that is not
// passive, whether or not it made a queue.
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

// churn counts for Churn.
type churn struct {
	connectionsCreated, connectionsClosed        atomic.Uint64
	channelsCreated, channelsClosed              atomic.Uint64
	queuesDeclared, queuesCreated, queuesDeleted atomic.Uint64
}

// Churn returns the counts now.
func (b *Broker) Churn() Churn {
	c := &b.churn
	return Churn{
		ConnectionsCreated: c.connectionsCreated.Load(), ConnectionsClosed: c.connectionsClosed.Load(),
		ChannelsCreated: c.channelsCreated.Load(), ChannelsClosed: c.channelsClosed.Load(),
		QueuesDeclared: c.queuesDeclared.Load(), QueuesCreated: c.queuesCreated.Load(), QueuesDeleted: c.queuesDeleted.Load(),
	}
}
