package world

import (
	"slices"
	"sync"
	"syscall"
	"time"

	"amqpd/internal/plumbing/disk"
)

// fault is something that happens to a cluster. inject causes it, calls hold, and repairs it.
type fault struct {
	name   string
	traits traits
	inject func(incident)
}

func (f fault) String() string { return f.name }

// traits say in which rounds a fault can appear (plan.go), and what the invariants may expect.
type traits uint

const (
	passing    traits = 1 << iota // it may overlap with any other
	lasting                       // the other nodes must work while it stays
	harmless                      // it slows the cluster down at most
	planned                       // an operator's command
	procedure                     // a sequence of commands from the manual, for a healthy cluster
	losesDisk                     // a node loses data that it had synced
	rewinds                       // and does not know it
	stopsAll                      // every node goes down
	failsIO                       // a node may exit because of it
	handsOver                     // leaders move once, in a healthy cluster
	cutsSome                      // a node still reaches some of the others
	setsClock                     // a node's wall clock is wrong
	forces                        // the operator gives up messages of forcedStream
	local                         // it can happen to a single node
	leaves                        // a node gives up its replicas
	needsThree                    // the manual does not promise that two nodes bear it
	stopsMost                     // no majority is left, for longer than queues and sessions may be unused
	mistaken                      // the operator takes a node for dead, in a cluster without other faults
	forcesBoot                    // the cluster begins a new history, so only the last round can have it
)

var faults = []fault{
	{"kill", local | passing | lasting, down((*node).kill)},
	{"stop", local | passing | lasting, down((*node).stop)},
	{"power", local | passing | lasting, down((*node).cutPower)},
	{"power-at-step", local | passing, cutPowerAtStep},
	{"freeze", local | passing | lasting, freeze},
	{"blackout", passing | stopsAll, allDown((*node).cutPower, 0)},
	{"shutdown", stopsAll, allDown((*node).stop, 2*time.Second)},
	{"outage", stopsMost, outage},
	{"successors", passing, failSuccessors},
	{"crash-loop", local | passing, crashLoop},
	{"clock", passing | lasting | setsClock, stepClock},
	{"clock-at-start", passing | setsClock, startWithWrongClock},

	{"isolate", passing | lasting, func(i incident) { i.cut(i.others(), true) }},
	{"links", passing | lasting | cutsSome, func(i incident) { i.cut(i.others()[:len(i.w.nodes)/2], true) }},
	{"one-way", passing | lasting | cutsSome, func(i incident) { i.cut(i.others()[:1], false) }},
	{"reset", local | passing, func(i incident) { i.node.host.ResetSome() }},
	{"far", passing | lasting | harmless, func(i incident) {
		setFor(i, &i.node.host.Delay, time.Duration(oneOf(i.random, 10, 40, 150))*time.Millisecond)
	}},
	{"thin", passing | harmless, thinLinks},

	{"slow-disk", local | passing | lasting, func(i incident) { setFor(i, &i.node.volume.slowness, 20*time.Millisecond<<i.random.IntN(7)) }},
	{"stutter", local | passing, stutter},
	{"hung-disk", local | passing | lasting | failsIO, func(i incident) { setFor(i, &i.node.volume.hung, true) }},
	{"failed-sync", local | passing | lasting | failsIO, func(i incident) { setFor(i, &i.node.volume.failsSync, true) }},
	{"failed-reads", local | passing | failsIO, failReads},
	{"full", local | passing | failsIO, fillDisk},
	{"damage", losesDisk, damageMessages},
	{"lost-disk", losesDisk | needsThree, func(i incident) { i.replaceDisk(disk.NewMemoryFS()) }},
	{"old-disk", losesDisk | rewinds | needsThree, func(i incident) { i.replaceDisk(i.node.volume.snapshot.Kill()) }},

	{"pauses", passing, detour{oneIn: 6, pause: 400 * time.Millisecond}.inject},     // of single goroutines
	{"late-proposals", passing, detour{oneIn: 2, pause: 8 * time.Second}.inject},    // from leaders to the controller
	{"short-parts", passing, detour{oneIn: 1, pause: 60 * time.Millisecond}.inject}, // a batch has one entry
	{"repeats", passing, detour{oneIn: 8, rest: 100 * time.Millisecond}.inject},     // of a Want or a placement
	{"abdications", passing, detour{oneIn: 7}.inject},                               // a leader hands over at once
	{"unreadable", passing, detour{oneIn: 32}.inject},                               // a message that is due for a mirror

	{"backlog", local | passing | harmless, stopConsumers},
	{"flood", local | passing | harmless, flood},

	{"lead", planned, moveLeaders},
	{"handover", handsOver, handOver},
	{"manual-sync", planned, syncManually},
	{"rebalance", planned, rebalance},
	{"policy", planned, changePolicy},
	{"drain", planned, retire("drain")},
	{"leave", planned | leaves, retire("leave")},
	{"rolling-restart", procedure, rollingRestart},
	{"close", procedure, closeAndReopen},
	{"replace-node", procedure | leaves, replaceNode},
	{"force-lead", procedure | forces | needsThree, forceLead},

	{"wrong-node", mistaken, mistakeNode},
	{"needless-boot", mistaken, forceNeedlessly},
	{"early-removal", procedure | leaves, removeTooEarly},
	{"force-boot", forcesBoot | losesDisk | rewinds, loseMajority},
}

// incident is a fault that is being injected.
type incident struct {
	w *World
	*step
	node *node
}

// hold waits until it is time for the repair.
func (i incident) hold() {
	if i.w.round.theme.lasts {
		<-i.w.verified
		return
	}
	time.Sleep(i.span)
	if i.fault.traits&harmless != 0 && i.w.round.has(procedure) {
		time.Sleep(20 * time.Second) // a procedure takes longer than a command
	}
}

// setFor gives a field a value for the time of the incident.
func setFor[T any](i incident, field *T, value T) {
	var zero T
	i.w.logf("  %s %v: %v", i.fault.name, i.node, value)
	*field = value
	i.hold()
	*field = zero
}

// shuffled returns all nodes in a random order.
func (i incident) shuffled() (nodes []*node) {
	for _, index := range i.random.Perm(len(i.w.nodes)) {
		nodes = append(nodes, i.w.nodes[index])
	}
	return nodes
}

// others returns the other nodes in a random order.
func (i incident) others() (nodes []*node) {
	for _, n := range i.shuffled() {
		if n != i.node {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func down(end func(*node)) func(incident) {
	return func(i incident) {
		release := i.node.keepDown(end)
		i.hold()
		release()
	}
}

// allDown ends the nodes in one order, with pauses, and starts them in another.
func allDown(end func(*node), pause time.Duration) func(incident) {
	return func(i incident) {
		release := map[*node]func(){}
		for _, n := range i.shuffled() {
			release[n] = n.keepDown(end)
			time.Sleep(pause)
		}
		time.Sleep(time.Second)
		for _, n := range i.shuffled() {
			release[n]()
			time.Sleep(randomSpan(i.random) / 2)
		}
	}
}

// outage leaves one node running without a majority. The others are killed, frozen, or cut off from each other.
func outage(i incident) {
	i.span += sessionExpiry + 2*time.Second
	strike := oneOf(i.random, down((*node).kill), down((*node).cutPower), freeze, func(i incident) { i.cut(i.others(), true) })
	var struck sync.WaitGroup
	for _, n := range i.others() {
		struck.Go(func() { strike(incident{i.w, i.step, n}) })
	}
	struck.Wait()
}

// failSuccessors takes a queue from three leaders in a row, each soon after it has taken over.
func failSuccessors(i incident) {
	w, name := i.w, oneOf(i.random, i.w.traffic...).name
	for range 3 {
		i.node = w.leaderOf(name)
		if i.node == nil {
			return
		}
		repair := func() {}
		if i.random.IntN(2) == 0 {
			go i.node.order("POST", queuePath(name)+"/actions", object{"action": "lead", "node": i.others()[0].name()})
		} else {
			// Its last messages reach only some of its mirrors.
			reconnect := i.node.host.Cut(i.others()[0].host)
			w.hurry(name)
			time.Sleep(randomSpan(i.random) / 50)
			i.node.host.ResetSome()
			repair = i.node.keepDown((*node).kill)
			reconnect()
		}
		for end := w.now() + time.Second; w.leaderOf(name) == i.node && w.now() < end; {
			time.Sleep(5 * time.Millisecond)
		}
		repair()
		time.Sleep(randomSpan(i.random) / 50)
	}
}

// crashLoop kills a node twice, the second time soon after it has become ready.
func crashLoop(i incident) {
	ready := func() bool { return i.node.server != nil }
	for kills := 0; kills < 2 && ready(); kills++ {
		release := i.node.keepDown((*node).kill)
		time.Sleep(randomSpan(i.random) / 20)
		release()
		i.w.await(time.Second, ready)
	}
}

// cutPowerAtStep cuts the power in the middle of work on files: a few operations after one is created, renamed or removed.
func cutPowerAtStep(i incident) {
	n, reached := i.node, make(chan struct{})
	steps, counting := i.random.IntN(8), false
	n.volume.watch = func(op disk.Op) {
		counting = counting || op.Kind != disk.OpWrite && op.Kind != disk.OpSync
		if counting {
			steps--
		}
		if steps < 0 {
			n.volume.watch = nil
			close(reached)
			time.Sleep(time.Microsecond)
		}
	}
	select {
	case <-reached:
		time.Sleep(time.Nanosecond) // see node.exit
	case <-time.After(5 * time.Second):
	}
	release := n.keepDown((*node).cutPower)
	time.Sleep(i.span / 8)
	release()
}

func freeze(i incident) {
	process := i.node.process
	if process == 0 {
		return
	}
	i.w.seams.Freeze(process, true)
	i.hold()
	i.w.seams.Freeze(process, i.node.process != process) // one that was killed meanwhile stays dead
}

// stepClock sets the wall clock of a running node. Its next process has the right time.
func stepClock(i incident) {
	process := i.node.process
	if i.node.server == nil {
		return
	}
	skew := oneOf(i.random, -2*time.Hour, -20*time.Second, 20*time.Second, 2*time.Hour)
	i.w.logf("  the clock of %v is off by %v", i.node, skew)
	i.w.seams.SetSkew(process, int64(skew))
	i.hold()
	i.w.seams.SetSkew(process, 0)
}

// startWithWrongClock restarts a node whose wall clock is wrong, and corrects that later.
func startWithWrongClock(i incident) {
	n := i.node
	if n.server == nil {
		return
	}
	n.skew = oneOf(i.random, -2*time.Hour, 2*time.Hour)
	i.w.logf("  the clock of %v is off by %v", n, n.skew)
	release := n.keepDown(oneOf(i.random, (*node).kill, (*node).stop))
	release()
	i.hold()
	n.skew = 0
	i.w.seams.SetSkew(n.process, 0)
}

func (i incident) cut(from []*node, bothWays bool) {
	defer i.partition(from, bothWays)()
	i.hold()
}

// partition drops the packets from the incident's node to some others, until heal is called.
func (i incident) partition(from []*node, bothWays bool) (heal func()) {
	i.w.logf("  %v does not reach %v", i.node, from)
	var cuts []func()
	for _, other := range from {
		cuts = append(cuts, i.node.host.Cut(other.host))
		if bothWays {
			cuts = append(cuts, other.host.Cut(i.node.host))
		}
	}
	return func() {
		for _, end := range slices.Backward(cuts) {
			end()
		}
	}
}

func thinLinks(i incident) {
	i.node.host.SetBandwidth(oneOf(i.random, 4<<10, 32<<10))
	i.hold()
	i.node.host.SetBandwidth(0)
}

// stutter slows down one random disk after another, each for a moment.
func stutter(i incident) {
	for range 6 {
		v := oneOf(i.random, i.w.nodes...).volume
		delay := 60 * time.Millisecond << i.random.IntN(4)
		v.stutter += delay
		i.w.keepBusy(300 * time.Millisecond)
		v.stutter -= delay
		time.Sleep(randomSpan(i.random) / 8)
	}
}

func failReads(i incident) {
	setFor(i, &i.node.volume.readError, oneOf[error](i.random, syscall.EIO, syscall.EMFILE, syscall.ENOMEM))
}

func fillDisk(i incident) {
	v := i.node.volume
	v.resize(max(v.files.Used(), 1))
	i.hold()
	v.resize(i.w.plan.diskSize)
}

// damageMessages flips a bit in some older messages of a node that is down. None is ever damaged on two nodes.
func damageMessages(i incident) {
	release := i.node.keepDown((*node).kill)
	for _, t := range i.w.traffic {
		if len(t.messages) == 0 || t.oneDisk || t.unmirrored {
			continue
		}
		if m := oneOf(i.random, t.messages...); !m.damaged && m.confirmed != 0 && m.confirmed < i.w.roundBegan-time.Second {
			i.w.logf("  %v is damaged", m)
			m.damaged = true
			i.node.volume.damage(m.label())
		}
	}
	release()
}

// replaceDisk restarts the node on other files. If all nodes go down in this round, it happens then.
func (i incident) replaceDisk(files *disk.MemoryFS) {
	n := i.node
	if i.w.round.has(stopsAll) {
		i.w.await(20*time.Second, func() bool { return n.process == 0 })
	}
	release := n.keepDown((*node).kill)
	i.w.diskLost(n)
	clear(n.payloads)
	n.volume.mount(files)
	n.volume.snapshot = files.Kill() // nobody restores a node that has been replaced
	i.hold()
	release()
}

func stopConsumers(i incident) {
	i.w.stalls++
	i.hold()
	i.w.stalls--
}

// flood makes the publishers of one flow send many messages without a pause.
func flood(i incident) {
	oneOf(i.random, i.w.traffic...).burst += 150
}
