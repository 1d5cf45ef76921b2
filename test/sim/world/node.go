package world

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/server"
	"amqpd/store"
	"amqpd/test/sim/network"
)

// The ports of every node.
const (
	portAMQP    = 5672
	portHTTP    = 15672
	portCluster = 25672
	portMQTT    = 1883
	portSTOMP   = 61613
	portStream  = 5552
)

const (
	// dataDir cannot exist on the real machine. So the histories, which bypass package disk, stay in memory.
	dataDir = "/proc/amqpd"
	// restartDelay and killTimeout are those of the node's supervisor.
	restartDelay = 2 * time.Second
	killTimeout  = 30 * time.Second
	// clockTolerance is how far from the timers of the others a node may start, if its wall clock is or was wrong: the
	// longest round trip in which it adopts their clock.
	clockTolerance = time.Second
)

// node is a machine that runs amqpd under a supervisor.
type node struct {
	w      *World
	index  int
	host   *network.Host
	volume *Volume

	payloads map[store.Pos]payload // the messages that its store has got since the disk was replaced
	entries  map[uint64][]*entry   // by queue: those that its process has logged, and not settled

	process  int            // 0 while it is down
	stopping int            // the last process that was told to stop
	server   *server.Server // nil unless it is ready
	broker   *broker.Broker // likewise
	observed *meta.View     // the definitions that observeReplicas saw last
	started  time.Duration
	ready    time.Duration // when its present server began to serve
	booted   time.Duration
	keptDown int           // faults that keep it from starting
	skew     time.Duration // of the wall clock of a process that starts now

	startedBefore time.Duration // when the process before the present one started
}

func newNode(w *World, index int) *node {
	return &node{w: w, index: index, host: w.network.Add(), volume: newVolume(w.plan.diskSize), payloads: map[store.Pos]payload{}}
}

func (n *node) String() string          { return fmt.Sprint("n", n.index+1) }
func (n *node) name() string            { return "amqpd@" + n.String() }
func (n *node) address(port int) string { return fmt.Sprint(n.host.IP, ":", port) }

func (w *World) anyNode() *node { return w.nodes[rand.N(len(w.nodes))] }

// mayBeStale reports whether the node may have answered from old definitions, because it has stopped waiting for a majority.
func (n *node) mayBeStale() bool { return n.broker == nil || n.w.seams.CutOff(n.broker) }

func (n *node) settings() map[string]string {
	var members []string
	for _, m := range n.w.nodes {
		members = append(members, m.address(portCluster))
	}
	s := map[string]string{
		"node-name": n.name(), "data-dir": dataDir, "segment-size": strconv.Itoa(n.w.plan.segmentSize), "disk-free-limit": "1MB",
		"cluster-listen": n.address(portCluster), "cluster-join": strings.Join(members, ","),
		"cluster-expect": strconv.Itoa(len(members)), "cluster-secret": "a secret of the simulation",
		"amqp-listen": n.address(portAMQP), "http-listen": n.address(portHTTP), "mqtt-listen": n.address(portMQTT),
		"stomp-listen": n.address(portSTOMP), "stream-listen": n.address(portStream), "prometheus": "false",
		"default-queue-type": "quorum", "password-hashing": "rabbit_password_hashing_sha256", "log-format": "text",
		"rabbitmq-generation": n.w.plan.generation, "hold-upgrade": strconv.FormatBool(n.w.plan.Held),
	}
	if n.w.plan.pausesMinority {
		s["cluster-partition-handling"] = "pause_minority"
	}
	if n.w.plan.alone() {
		maps.DeleteFunc(s, func(key, _ string) bool { return strings.HasPrefix(key, "cluster-") })
	}
	if n.w.plan.zones {
		s["node-tags"] = fmt.Sprintf(`{"zone":"z%d"}`, n.index%3)
	}
	return s
}

// start starts a process, unless there is one or a fault keeps the node down.
func (n *node) start() {
	w := n.w
	if n.process != 0 || n.keptDown > 0 {
		return
	}
	process := len(w.processes)
	w.processes = append(w.processes, n)
	n.startedBefore = n.started
	n.process, n.started, n.host.Off = process, w.now(), false
	n.entries = map[uint64][]*entry{}
	w.seams.SetSkew(process, int64(n.skew))
	if w.round.strikes(n, setsClock) {
		w.clockError = max(w.clockError, clockTolerance)
	}
	w.logf("%v starts", n)
	go func() {
		w.seams.Enter(process)
		s, err := server.Start(context.Background(), server.Options{Settings: n.settings(), Log: n, Process: &server.Process{Exit: n.exit}})
		if err != nil {
			n.exit(err)
		}
		n.server, n.broker, n.ready = s, w.seams.Broker(s), w.now()
		n.exit(s.Wait())
	}()
}

// exit is called by a goroutine of the node to end its process. It does not return.
func (n *node) exit(err error) {
	w, process := n.w, n.process
	w.seams.Enter(0)
	time.Sleep(time.Nanosecond) // until its other goroutines block, and so hold no lock that processes share
	if n.process == process {
		w.logf("%v exits: %v", n, err)
		if err != nil && n.keptDown == 0 && !w.round.strikes(n, failsIO|losesDisk) && !w.mayFork {
			w.violate("a node with a working disk keeps running", "%v: %v", n, err)
		}
		n.kill()
		time.AfterFunc(restartDelay, n.start)
	}
	select {}
}

// kill is kill -9.
func (n *node) kill() {
	if n.process == 0 {
		return
	}
	n.w.observeReplicas()
	n.w.seams.Freeze(n.process, true)
	n.process, n.server, n.broker = 0, nil, nil
	n.w.lastExit = n.w.now()
	n.w.seams.Unsynced(n.volume.files, n.synced) // the next process may find them
	n.volume.mount(n.volume.files.Kill())
	n.host.CloseAll()
}

func (n *node) cutPower() {
	n.host.Off = true
	n.booted = n.w.now()
	n.skew = 0 // a clock that moves forward during a reboot looks like downtime
	n.kill()
	keepNothing := func(int) int { return 0 }
	n.volume.mount(n.volume.files.Crash(anyOf(rand.IntN, rand.IntN, keepNothing)))
}

// stop is SIGTERM, followed by a kill if the process does not exit.
func (n *node) stop() {
	process, s := n.process, n.server
	if s != nil {
		n.w.logf("%v stops", n)
		n.stopping = process
		go func() { _ = s.Stop() }() // exit gets the error
		n.w.await(killTimeout, func() bool { return n.process != process })
	}
	if n.process == process {
		n.kill()
	}
}

// keepDown ends the node's process with end, and keeps it from starting until release is called.
func (n *node) keepDown(end func(*node)) (release func()) {
	n.keptDown++
	end(n)
	return func() {
		n.keptDown--
		n.start()
	}
}

// Write takes the node's log.
func (n *node) Write(lines []byte) (int, error) {
	process := n.w.seams.Process()
	n.w.seams.Enter(0) // printing must not change the run
	defer n.w.seams.Enter(process)
	for line := range strings.Lines(string(lines)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), " ") // its time
		n.w.logf("    %v %s", n, line)
		n.w.checkSetAside(line)
		n.checkLogged(line)
		n.noteLaggingTimers(line)
		n.w.checkBinLog(line)
		_, message, _ := strings.Cut(line, `msg="`)
		message, _, _ = strings.Cut(message, `"`)
		n.w.report.Events["log: "+message]++
	}
	return len(lines), nil
}

// checkLogged checks that a node finds no damage unless a disk has had a loss. A missing sync leaves some, but a second copy
// or another replica may hide it from the clients.
func (n *node) checkLogged(line string) {
	for _, report := range [...]string{"msg=damage ", "a stream replica has lost messages", "a damaged record of a stream"} {
		if strings.Contains(line, report) && !n.w.cameAfter(losesDisk, 0) && !n.volume.hasFailedReads {
			n.w.violate("a crash damages nothing", "%v: %s", n, line)
		}
	}
}

// await reports whether a condition holds within the timeout.
func (w *World) await(timeout time.Duration, condition func() bool) bool {
	for end := w.now() + timeout; !condition(); time.Sleep(pollInterval) {
		if w.now() > end {
			return false
		}
	}
	return true
}
