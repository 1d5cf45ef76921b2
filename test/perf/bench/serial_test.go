package bench

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"amqpd/internal/cli/bench"
	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// ceilingCores is the size of the machine for which TestSerialCosts calculates a ceiling.
const ceilingCores = 16

// section is work that all queues share, and that only one goroutine of a node does at a time. A sample of the CPU profile
// belongs to a section if its stack has a function that matches within, and none that matches except.
type section struct {
	name           string
	within, except string
	on             role
	perSync        bool // the cost is for a sync and not for a message, so it falls as more messages share a sync
}

// role says which nodes have a section.
type role int

const (
	everyNode role = iota
	leader
	replica
)

var sections = []section{
	{name: "the log's lock", within: `store\.\(\*appendLog\)\.`, except: `Mutex\)\.lockSlow`},
	{name: "checksums and writes", within: `\(\*committer\)\.(tryCommit|sealAhead)$`, except: `\.syncUnlocked$`},
	{name: "announcing a commit", within: `\(\*committer\)\.announce$`},
	{name: "writing to a replica", within: `transport\.\(\*Sender\)\.write$`, on: leader},
	{name: "reading its answers", within: `transport\.\(\*Sender\)\.read$`, on: leader},
	{name: "reading from the leader", within: `transport\.\(\*Receiver\)\.read$`, on: replica},
	{name: "syncs", within: `\.syncUnlocked$`, perSync: true},
}

// waitingLoad has 256 connections that each wait for the confirm of every message, and 16 queues with a consumer each.
func waitingLoad(queueType string) load {
	l := scenario("single")
	l.Size, l.Producers, l.Queues, l.Consumers, l.Prefetch, l.QueueType = 1<<10, 256, 16, 16, 200, queueType
	return l
}

// TestSerialCosts prints the CPU time that a message takes in each serial section, and the ceiling that follows for a node
// with more cores than this machine may have.
func TestSerialCosts(t *testing.T) {
	if os.Getenv("AMQPD_LONG") == "" {
		t.Skip("a measurement; make long NAME=serial-costs runs it")
	}
	system.NeedsProc(t)
	t.Run("one node", func(t *testing.T) {
		n := amqpd.Start(t)
		printCosts(t, measureCosts(t, "classic", n)[0], everyNode)
	})
	t.Run("three nodes", func(t *testing.T) {
		c := amqpd.StartCluster(t, 3)
		costs := measureCosts(t, "quorum", c.Nodes...)
		t.Run("the leader of all queues", func(t *testing.T) { printCosts(t, costs[0], leader) })
		t.Run("a replica", func(t *testing.T) { printCosts(t, costs[1], replica) })
	})
}

// nodeCosts is one node's CPU profile, and the number of messages that passed meanwhile.
type nodeCosts struct {
	samples  []sample
	messages float64
}

// measureCosts puts the load on the first node, and profiles all nodes once it is under way.
func measureCosts(t *testing.T, queueType string, nodes ...*node.Node) []nodeCosts {
	span := duration(t, 10_000).Truncate(time.Second)
	b, err := bench.NewBroker("amqp://"+nodes[0].Addr, nil)
	must.OK(t, err)
	files := make([]string, len(nodes))
	var profiling sync.WaitGroup
	profile := sync.OnceFunc(func() {
		for i, n := range nodes {
			profiling.Go(func() { files[i] = n.Profile(span) })
		}
	})
	l := waitingLoad(queueType)
	result, err := b.Run(t.Context(), &l.Scenario, span+2*time.Second, func(bench.Progress) { profile() })
	profiling.Wait()
	must.OK(t, err)
	t.Logf("%s messages a second were confirmed, and %s delivered", bench.Count(result.Published), bench.Count(result.Delivered))
	var costs []nodeCosts
	for _, file := range files {
		costs = append(costs, nodeCosts{readSamples(t, file), result.Published * span.Seconds()})
	}
	return costs
}

// sample is the CPU time that a profile has for one stack.
type sample struct {
	time      time.Duration
	functions []string
}

// readSamples parses the output of pprof -traces. There a line of dashes begins each sample, and the next line has its
// time before the innermost function.
func readSamples(t *testing.T, file string) (samples []sample) {
	out, err := exec.Command("go", "tool", "pprof", "-traces", file).Output()
	must.OK(t, err)
	for _, text := range regexp.MustCompile(`(?m)^-+\+-+$`).Split(string(out), -1)[1:] {
		words := strings.Fields(text)
		if len(words) == 0 {
			continue
		}
		took, err := time.ParseDuration(words[0])
		must.OK(t, err)
		samples = append(samples, sample{took, words[1:]})
	}
	return samples
}

// perMessage returns the microseconds for a message of the samples that belong to s.
func (c nodeCosts) perMessage(s section) float64 {
	within, except := regexp.MustCompile(s.within), regexp.MustCompile(s.except)
	var sum time.Duration
	for _, sample := range c.samples {
		inside, excepted := false, false
		for _, f := range sample.functions {
			inside = inside || within.MatchString(f)
			excepted = excepted || (s.except != "" && except.MatchString(f))
		}
		if inside && !excepted {
			sum += sample.time
		}
	}
	return float64(sum.Microseconds()) / c.messages
}

// printCosts prints the sections of a node in the given role. The ceiling follows from Amdahl's law: the largest serial
// cost stays, and all other work is divided among the cores.
func printCosts(t *testing.T, c nodeCosts, as role) {
	const links = 2 // each has its own goroutines
	total, largest, text := c.perMessage(section{within: "."}), 0.0, ""
	for _, s := range sections {
		if s.on != everyNode && s.on != as {
			continue
		}
		cost, remark := c.perMessage(s), ""
		if s.on == leader {
			cost, remark = cost/links, ", for each replica"
		}
		if cost == 0 {
			remark = ": the profile has no sample, so the section is very short, or its function has been renamed"
		}
		if s.perSync {
			remark = ", which fall as batches grow, and do not count"
		} else {
			largest = max(largest, cost)
		}
		text += fmt.Sprintf("%6.2f µs  %s%s\n", cost, s.name, remark)
	}
	ceiling := 1e6 / (largest + (total-largest)/ceilingCores)
	t.Logf("CPU time for a message:\n%s%6.2f µs  in all\nThe calculated ceiling for %d cores is %s messages a second.",
		text, total, ceilingCores, bench.Count(ceiling))
}
