package overlay

// extended lists the packages that get the file of their name from testdata.
var extended = []string{
	"runtime", "internal/runtime/maps", "net", "time",
	"amqpd/internal/broker", "amqpd/internal/cluster", "amqpd/internal/plumbing/disk", "amqpd/mirror", "amqpd/mirror/transport", "amqpd/queue", "amqpd/server", "amqpd/internal/stream",
	"amqpd/internal/plumbing/steady", "amqpd/store", "amqpd/internal/cli/migrate", "amqpd/internal/cli/standby",
}

var edits = []edit{
	// Goroutines belong to processes, and the simulator's scheduler runs them.
	after("runtime/runtime2.go", "\tbubble  *synctestBubble", "; simProcess int"),
	after("runtime/proc.go", "newg.bubble = callergp.bubble", "; newg.simProcess = callergp.simProcess"),
	begin("runtime/proc.go", "runqput", "if simEnqueue(gp) { return }"),
	begin("runtime/proc.go", "globrunqput", "if simEnqueue(gp) { return }"),
	replace("runtime/proc.go", "\t// Poll network.\n", "if gp := simNext(); gp != nil { return gp, false, false }\n"),
	begin("runtime/proc.go", "retake", "if sim.on { return 0 }"), // no preemption
	begin("time/sleep.go", "AfterFunc", "f = inCallersProcess(f)"),
	after("sync/mutex.go", "package sync", `; import "runtime"`),
	after("sync/mutex.go", "m.mu.Unlock()", "; runtime.SimMaybeYield()"),

	// Time passes while a goroutine waits for a mutex, and each process has its own clocks.
	after("runtime/runtime2.go", "waitReasonSynctestSelect:        true,",
		"waitReasonSyncMutexLock: true, waitReasonSyncRWMutexLock: true, waitReasonSyncRWMutexRLock: true,"),
	begin("runtime/sema.go", "internal_sync_nanotime", "return time_runtimeNano()"),
	begin("runtime/time.go", "time_runtimeNow", "if getg().bubble != nil { return simNow() }"),
	replace("amqpd/internal/cluster/config.go", "c.uptime = systemUptime", "c.uptime = nil"),
	replace("amqpd/internal/plumbing/steady/steady.go", "var current atomic.Pointer[segment]", "var current perProcess[atomic.Pointer[segment]]"),
	after("amqpd/internal/plumbing/steady/steady.go", "current.", "own()."),
	after("amqpd/internal/plumbing/steady/process.go", "current.", "own()."),
	replace("amqpd/internal/plumbing/steady/process.go", "var claimed atomic.Bool", "var claimed perProcess[atomic.Bool]"),
	after("amqpd/internal/plumbing/steady/process.go", "claimed.", "own()."),
	replace("amqpd/internal/plumbing/steady/wall.go", "var offset atomic.Int64", "var offset perProcess[atomic.Int64]"),
	after("amqpd/internal/plumbing/steady/wall.go", "offset.", "own()."),
	begin("amqpd/internal/plumbing/steady/*.go", "boot", "return SimBoot()"),
	begin("amqpd/internal/plumbing/steady/*.go", "suspended", "return 0"),

	// All randomness comes from the seed, and no order depends on an address.
	replace("runtime/rand.go", "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{})"),
	begin("runtime/rand.go", "rand", "if getg().bubble != nil { return simRandom() }"),
	replace("runtime/select.go", "cheaprandn(", "randn("),
	replace("runtime/time.go", "t.rand = cheaprand()", "t.rand = uint32(simRandom())"),
	after("runtime/chan.go", "*synctestBubble", "; simNumber uintptr"),
	after("runtime/chan.go", "c.dataqsiz = uint(size)", "; sim.channels++; c.simNumber = sim.channels"),
	begin("runtime/select.go", "hchan.sortkey", "return c.simNumber"), // a select starts its timers in this order
	replace("internal/runtime/maps/*.go", "typ.Hasher(", "simHash(typ, "),
	replace("internal/runtime/maps/runtime_fast64.go", "memHash64AES(", "simHash64(typ, "), // the fast paths bypass Hasher
	replace("internal/runtime/maps/runtime_fast64.go", "memHash64Fallback(", "simHash64(typ, "),
	begin("internal/runtime/maps/table.go", "table.split", `if hasAddress(typ.Key) { fatal("too many pointers in a simulated map") }`),

	// Nodes learn nothing about the real process.
	begin("os/exec.go", "Getpid", "return 1"),
	begin("amqpd/internal/plumbing/memory/*.go", "Resident", "return 64 << 20, nil"),
	begin("amqpd/internal/plumbing/memory/*.go", "Total", "return 4 << 30"),
	replace("amqpd/internal/broker/view_queue.go", "int64(q.core.Footprint())", "0"), // it varies between runs, and changes the size of reports
	begin("amqpd/internal/broker/stats/procstat/*.go", "ReadRuntime", "return"),
	replace("amqpd/internal/broker/view_*.go", "runtime.NumGoroutine()", "0"),
	begin("amqpd/internal/broker/stats/procstat/*.go", "DescriptorLimit", "return 65536"),
	begin("amqpd/internal/broker/stats/procstat/*.go", "descriptors", "return 0, 0"),
	begin("amqpd/internal/plumbing/socket/yield.go", "Yield", "return"),

	// The network and the disks are simulated.
	begin("net/dial.go", "Dialer.DialContext", "return simDial(ctx, d, address)"),
	begin("net/dial.go", "ListenConfig.Listen", "return Simulated().Listen(address)"),
	begin("net/dial.go", "ListenConfig.ListenPacket", "return Simulated().ListenPacket(address)"),
	begin("amqpd/internal/plumbing/socket/socket_linux.go", "PeerClosed", peerClosed),
	replace("amqpd/internal/plumbing/socket/socket_other.go", "PeerClosed(net.Conn) bool {", "PeerClosed(conn net.Conn) bool { "+peerClosed+";"),
	onDisk("MkdirAll", "dir"), onDisk("Create", "name"), onDisk("Open", "name"), onDisk("Rename", "from, to"),
	onDisk("Remove", "name"), onDisk("Reload", "name"), onDisk("List", "dir"), onDisk("SyncDir", "dir"),
	onDisk("Lock", "name, content"), onDisk("Size", "name"), onDisk("Free", "dir"),
	begin("amqpd/internal/plumbing/disk/system*.go", "SystemFS.KeepsPlace", "return true"),
	begin("amqpd/internal/plumbing/disk/system*.go", "SystemFS.Settle", "return nil"),
	begin("amqpd/internal/stream/*.go", "saver.init", "s.o.checkpoint = newSimCheckpoint(s.files.dir)"),
	after("amqpd/store/version.go", "node: rand.Text(), past: rollback.Release}", `; if SimUpgraded { own.past = "" }`),

	// The standby has a real directory.
	replace("amqpd/internal/cli/standby/*.go", "disk.SystemFS{}", "simDisk{disk.SystemFS{}}"),
	replace("amqpd/internal/cli/standby/follower.go", "disk.MkdirAll(", "os.MkdirAll("),
	replace("amqpd/internal/cli/standby/file.go", ", w.file.Sync())", ")"),

	// Package audit sees each step of replication.
	begin("amqpd/internal/broker/mirror*.go", "Broker.relocate", "b.simPlaced(r.id)"),
	begin("amqpd/internal/broker/mirror*.go", "localQueue.startLeader", "q.b.simPlaced(q.id)"),
	begin("amqpd/internal/broker/mirror*.go", "mirrors.follow", "m.b.simPlaced(p.Queue)"),
	begin("amqpd/internal/broker/batch*.go", "batch.deliver", "t.simDelivers(q, d)"),
	replace("amqpd/internal/broker/queue.go", "done = found(d,", "t.simDelivers(q, &d); done = found(d,"),
	begin("amqpd/internal/broker/mirror*.go", "mirrors.recoverReplica", "m.b.simRecovers(r.id)"),
	begin("amqpd/internal/broker/mirror*.go", "mirrors.drop", "mirror.SimAuditor.QueueDeleted(id)"),
	begin("amqpd/mirror/transport/*.go", "Sender.Run", "defer mirror.SimAuditor.Serves(s.node, s.process)()"),
	begin("amqpd/mirror/*.go", "Leader.begin", "defer SimAuditor.Began(l)"),
	begin("amqpd/mirror/*.go", "Leader.Inherit", "defer SimAuditor.Inherited(l)"),
	begin("amqpd/mirror/*.go", "Leader.Abandon", "SimAuditor.Abandoned(l)"),
	begin("amqpd/mirror/*.go", "Leader.Received", "SimAuditor.Received(l, origin, number)"),
	begin("amqpd/mirror/*.go", "Leader.Performed", "SimAuditor.Performed(l, done)"),
	begin("amqpd/mirror/*.go", "Leader.update", "defer SimAuditor.Updated(l)"),
	begin("amqpd/mirror/*.go", "Leader.Synced", "defer SimAuditor.Synced(l, node)"),
	begin("amqpd/mirror/*.go", "Leader.AwaitChanges", "defer SimAuditor.AwaitedChanges(l)"),
	begin("amqpd/mirror/*.go", "Copy.Follow", "SimAuditor.Follows(c, in.Log)"),
	begin("amqpd/mirror/*.go", "Copy.Delete", "SimAuditor.Deletes(c)"),
	begin("amqpd/mirror/*.go", "Copy.Take", "defer c.simTakes(p, in, &taken, &err)()"),
	begin("amqpd/mirror/*.go", "Copy.TakeRecords", "defer c.simTakes(p, in, &taken, &err)()"),
	begin("amqpd/mirror/*.go", "Leader.judge", "defer SimAuditor.Judges(l, p.node, now)()"),
	begin("amqpd/mirror/*.go", "Leader.endProbe", "SimAuditor.Answered(l, p.node, now)"),
	begin("amqpd/mirror/*.go", "Speeds.joined", "SimAuditor.Joined(node, process)"),
	begin("amqpd/mirror/*.go", "Speeds.slow", "SimAuditor.FoundSlow(node, began, now)"),
	begin("amqpd/mirror/*.go", "Speeds.Busy", "SimAuditor.Busy(node, now)"),
	replace("amqpd/mirror/insync.go", "l.mayReturn(now, f)", "SimAuditor.Nominates(l, f.node, now, l.mayReturn(now, f))"),

	// The world follows each message through the stores and onto the disks.
	after("amqpd/store/log.go", "type appendLog struct {", "sim simLog"),
	begin("amqpd/store/*.go", "appendLog.reserve", "defer l.simRecorded(k, &off, &payload)"),
	begin("amqpd/store/*.go", "appendLog.appendLocked", "defer l.simAppended(k, p)"),
	begin("amqpd/store/*.go", "appendLog.dropChunk", "l.simComplete(0, c)"),
	begin("amqpd/store/*.go", "Group.End", "g.s.log.simReport()"),
	begin("amqpd/mirror/*.go", "Copy.settle", "defer in.Log.(*store.Store).SimFollows(number)()"),
	after("amqpd/internal/plumbing/disk/memory.go", "type MemoryFS struct {", "simNew []*simNewFile"),
	after("amqpd/internal/plumbing/disk/memory.go", "m.files[name] = f", "; m.simNamed(name, f)"),
	after("amqpd/internal/plumbing/disk/memory.go", "m.files[to] = f", "; m.simNamed(to, f)"),
	begin("amqpd/internal/plumbing/disk/memory.go", "MemoryFS.SyncDir", "m.simSyncsDir(dir)"),
	replace("amqpd/internal/plumbing/disk/memory.go", "\tf.reload()", "m.simSyncs(f); f.reload()"),
	replace("amqpd/internal/plumbing/disk/memory.go", "h.f.reload()", "h.m.simSyncs(h.f); h.f.reload()"),

	// The world follows each request that removes something. A relay tells the leader the address of its client.
	replace("amqpd/internal/broker/relay_serve.go", "{Key: introName,", `{Key: "client", Value: amqp.LongStr(c.who.Peer)}, {Key: introName,`),
	replace("amqpd/internal/broker/relay_serve.go", "Peer: text(introPeerHost)", `Peer: text("client")`),
	replace("amqpd/internal/broker/relay_channel.go", "rc.ch.c.batch.expect(asked)", "rc.simRelays(m); rc.ch.c.batch.expect(asked)"),
	begin("amqpd/internal/broker/queue*.go", "localQueue.purgeLocked", "if !q.gone { SimRequests.Purges(t.who.Peer, q.name) }"),
	replace("amqpd/internal/broker/definitions.go", "return b.definitions.agreement.propose(", "t.simProposes(c); return b.definitions.agreement.propose("),

	// A sync covers only what was written before it began.
	after("amqpd/internal/plumbing/disk/memory.go", "type memoryWrite struct {", "simNumber int"),
	replace("amqpd/internal/plumbing/disk/memory.go", "h.f.unsynced = append(h.f.unsynced, memoryWrite{", "simWrites++; h.f.unsynced = append(h.f.unsynced, memoryWrite{simWrites, "),
	begin("amqpd/internal/plumbing/disk/faulty.go", "faultyFile.Sync", "endSync := simBeginSync(f.File)"),
	replace("amqpd/internal/plumbing/disk/faulty.go", "return f.File.Sync()", "return endSync()"),

	// During the fault of its name, a detour makes common what is allowed at any time but rare.
	pause("amqpd/mirror/transport/*.go", "Sender.addRecords"), pause("amqpd/mirror/transport/*.go", "Sender.fill"),
	pause("amqpd/mirror/transport/*.go", "Sender.synced"), pause("amqpd/mirror/transport/*.go", "Receiver.take"),
	pause("amqpd/internal/broker/*.go", "Broker.runTakeovers"), pause("amqpd/internal/broker/forward*.go", "receiver.message"),
	replace("amqpd/internal/broker/mirror.go", "var commands []meta.Command", `simPause("late-proposals"); var commands []meta.Command`),
	begin("amqpd/internal/broker/mirror*.go", "mirrors.propose", `if mirror.SimDetour("repeats") { m.simPlaceAgain(t) }`),
	begin("amqpd/internal/broker/mirror*.go", "mirrors.Copy", `if mirror.SimDetour("repeats") { m.simFollowAgain(id) }`),
	begin("amqpd/mirror/*.go", "Leader.consider", `if SimDetour("abdications") { l.simAbdicate(now, fx) }`),
	after("amqpd/mirror/transport/packing.go", "message, err := s.current.Read(r, pos)", `; if mirror.SimDetour("unreadable") { err = simUnreadable }`),
	begin("amqpd/mirror/transport/*.go", "Sender.addPart", `if simPause("short-parts") { most = min(most, 1) }`),
	after("amqpd/mirror/transport/packing.go", "< batchBytes && s.nextReady()", ` && (k.Empty() || !mirror.SimDetour("short-parts"))`),
	begin("amqpd/mirror/transport/*.go", "Sender.share", `if mirror.SimDetour("short-parts") { return }`),

	// Limits shrink, so that kilobytes reach the code for gigabytes.
	begin("amqpd/internal/cluster/*.go", "raftLog.kept", "return SimKeptEntries << 10, 1 << 10"),
	replace("amqpd/internal/cluster/raft.go", "logInterval = 30 * time.Second", "logInterval = 2 * time.Second"),
	replace("amqpd/internal/cluster/*.go", "fileSize: raftFileSize", "fileSize: 64 << 10"),
	replace("amqpd/mirror/transport/packing.go", "batchBytes", "SimBatchBytes"),
	replace("amqpd/mirror/transport/large.go", "LargeMessage = 4 << 20", "LargeMessage = block.Large"), // the least that the broker allows for
	replace("amqpd/mirror/transport/large.go", "pieceBytes = 512 << 10", "pieceBytes = 16 << 10"),
	replace("amqpd/mirror/transport/packing.go", "size >= LargeMessage", "size >= LargeMessage+SimBatchBytes"),
	replace("amqpd/server/internal/alarm/*.go", "/ fillRate *", "/ (fillRate >> 7) *"),
	replace("amqpd/internal/stream/index.go", "indexStep = 64 << 10", "indexStep = 2 << 10"),
	replace("amqpd/internal/stream/direct.go", "busyRecord = 512", "busyRecord = 64"),
	begin("amqpd/internal/stream/mover.go", "limits.fitted", "if store.SimTight { l.simTighten() }"),
	begin("amqpd/store/*.go", "Options.withDefaults", "if SimTight { o.TailMemory = 1 }"),
	begin("amqpd/store/*.go", "Store.SetLimits", "transientMemory, s.memory.mangle = chunkSize, SimTight"),
	begin("amqpd/store/*.go", "segment.worthSorting", "if SimTight && g.scatter.wasted > 0 && !g.sorted && g.liveFraction() > sparse/4 { return true }"),
	replace("amqpd/store/log.go", ">= sealSize", ">= simShrunk(sealSize, 128)"),
	replace("amqpd/internal/broker/clients/confirm/acks.go", "WritesPerGoroutine = 8", "WritesPerGoroutine = 2"),
	replace("amqpd/store/commit_helpers.go", "< writeAheadSize", "< simShrunk(writeAheadSize, 256)"),
	replace("amqpd/internal/cli/standby/room.go", "foldFiles = 10_000", "foldFiles = 8"),
	replace("amqpd/queue/step.go", "stepEntries = 4096", "stepEntries = 4"),
	replace("amqpd/queue/step.go", "= 4 << 20", "= 4 << 10"),
	after("amqpd/internal/broker/batch*.go", "q.core.EnforceLimits(t.now, fx)", "; if err := q.core.VerifyStep(fx); err != nil { panic(err) }"),
}

const peerClosed = "if c, is := Plain(conn).(interface{ PeerClosed() bool }); is { return c.PeerClosed() }"

// onDisk passes a method of disk.SystemFS to the disk of the calling process.
func onDisk(method, arguments string) edit {
	return begin("amqpd/internal/plumbing/disk/system*.go", "SystemFS."+method, "return Simulated()."+method+"("+arguments+")")
}

// pause lets the fault "pauses" delay a goroutine at the start of a function.
func pause(files, function string) edit { return begin(files, function, `simPause("pauses")`) }
