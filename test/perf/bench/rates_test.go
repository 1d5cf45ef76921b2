package bench

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/internal/cli/bench"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// process is a running node of any broker.
type process struct {
	address string
	pid     int
	tls     tlsListener // zero on a cluster of amqpd
}

// start starts count nodes of amqpd, as a cluster if there are several.
func start(t *testing.T, binary *node.Binary, count int) (list []process) {
	system.NeedsProc(t)
	if count == 1 {
		secure := newTLSListener(t, node.FreePorts(t, node.Loopback(1)))
		n := binary.Start(t, secure.flags()...)
		return []process{{n.Addr, n.Pid(), secure}}
	}
	for _, n := range binary.StartCluster(t, count).Nodes {
		list = append(list, process{address: n.Addr, pid: n.Pid()})
	}
	return list
}

// load is a scenario, and where its clients connect.
type load struct {
	bench.Scenario
	apart   bool // the producer, the queue and the consumer are on three nodes; otherwise all are on the first
	tls     bool
	library bool // the clients are those of amqp091-go
}

func scenario(name string) load {
	all := bench.Scenarios()
	return load{Scenario: all[slices.IndexFunc(all, func(s bench.Scenario) bool { return s.Name == name })]}
}

// clusterLoads returns the loads for three nodes.
func clusterLoads() []load {
	on := func(base, name, about, queueType string) load {
		l := scenario(base)
		l.Name, l.About, l.QueueType, l.apart = "3 nodes, "+name, about, queueType, queueType == "classic"
		l.Prefetch = max(l.Prefetch, 2*l.Confirm) // with less, the consumer of a replicated queue falls behind its producer
		return l
	}
	return []load{
		on("persistent", "quorum", "persistent, 16 bytes, in a quorum queue with three replicas", "quorum"),
		on("1k", "quorum 1k", "the same with 1 KB", "quorum"),
		on("rtt", "quorum rtt", "the same with one confirm at a time", "quorum"),
		on("persistent", "apart", "persistent, 16 bytes, with the producer, a classic queue and the consumer on different nodes", "classic"),
		on("1k", "apart 1k", "the same with 1 KB", "classic"),
	}
}

// rateLoads holds the loads of `make rates`, by the number of nodes.
func rateLoads() map[int][]load {
	return map[int][]load{1: {scenario("persistent"), scenario("1k"), tlsLoad(), scenario("rtt"), scenario("stream"), libraryLoad()}, 3: clusterLoads()}
}

// singleLoads returns all loads for one node.
func singleLoads() (all []load) {
	for _, s := range bench.Scenarios() {
		if all = append(all, load{Scenario: s}); s.Name == "1k" {
			all = append(all, tlsLoad())
		}
	}
	return append(all, libraryLoad())
}

// duration returns the length of one run: BENCH_MS, or otherwise.
func duration(t *testing.T, otherwise uint64) time.Duration {
	return time.Duration(node.Setting(t, "BENCH_MS", otherwise)) * time.Millisecond
}

// compare runs the load on each cluster in turn.
func (l *load) compare(t *testing.T, rounds int, length time.Duration, clusters ...[]process) bench.Row {
	t.Helper()
	var brokers []bench.Runner
	for _, nodes := range clusters {
		if l.library {
			brokers = append(brokers, library{t, nodes[0]})
			continue
		}
		var pids []int
		for _, n := range nodes {
			pids = append(pids, n.pid)
		}
		url := "amqp://" + nodes[0].address
		if l.tls {
			url = nodes[0].tls.url()
		}
		b, err := bench.NewBroker(url, pids)
		if err != nil {
			t.Fatal(err)
		}
		if l.apart {
			b.ProducersAt, b.ConsumersAt = nodes[1].address, nodes[2].address
		}
		brokers = append(brokers, b)
	}
	row, err := bench.Compare(t.Context(), brokers, &l.Scenario, rounds, length, func(bench.Progress) {})
	if err != nil {
		t.Fatal(err)
	}
	return row
}

func logRows(t *testing.T, rows ...bench.Row) {
	t.Helper()
	var text strings.Builder
	bench.WriteText(&text, rows)
	t.Log("\n" + text.String())
}

// TestRates measures persistent messages through one node and through three.
func TestRates(t *testing.T) {
	var rows []bench.Row
	for _, count := range []int{1, 3} {
		nodes := start(t, amqpd, count)
		for _, l := range rateLoads()[count] {
			rows = append(rows, l.compare(t, 1, duration(t, 50), nodes))
		}
	}
	logRows(t, rows...)
}

// TestRatesAgainst compares all loads with the binary in RATES_BASE. A virtual machine's speed drifts
// within seconds, so the two take turns with short runs, and each pair gives one ratio. RATES_ONLY selects loads by name.
func TestRatesAgainst(t *testing.T) {
	path := os.Getenv("RATES_BASE")
	if path == "" {
		t.Skip("a measurement; RATES_BASE names the binary to compare with")
	}
	pairs, only := int(node.Setting(t, "RATES_PAIRS", 15)), regexp.MustCompile(os.Getenv("RATES_ONLY"))
	for _, count := range []int{1, 3} {
		sides := [][]process{start(t, amqpd, count), start(t, node.At(path), count)}
		for _, l := range map[int][]load{1: singleLoads(), 3: clusterLoads()}[count] {
			if !only.MatchString(l.Name) {
				continue
			}
			var rates, cpu []float64
			for pair := range pairs {
				first := pair % 2
				results := l.compare(t, 1, duration(t, 300), sides[first], sides[1-first]).Results
				own, base := &results[first], &results[1-first]
				rates, cpu = append(rates, own.Published/base.Published), append(cpu, own.CPU/base.CPU)
			}
			slices.Sort(rates)
			slices.Sort(cpu)
			t.Logf("%-20s %.2f times the base's rate (quartiles %.2f, %.2f), %.2f times its CPU time",
				l.Name, rates[pairs/2], rates[pairs/4], rates[pairs*3/4], cpu[pairs/2])
		}
	}
}

// TestBesideRabbitMQ runs all loads on amqpd and on RabbitMQ, and rewrites the table, the chart and the README's rates.
func TestBesideRabbitMQ(t *testing.T) {
	server := os.Getenv("RABBITMQ_SERVER")
	if server == "" {
		t.Skip("a measurement; RABBITMQ_SERVER names RabbitMQ's start script")
	}
	var rows []bench.Row
	measure := func(name string, count int, loads []load) {
		if !t.Run(name, func(t *testing.T) {
			own, other := start(t, amqpd, count), startRabbitMQ(t, server, count)
			for _, l := range loads {
				rows = append(rows, l.compare(t, int(node.Setting(t, "BENCH_ROUNDS", 3)), duration(t, 3000), own, other))
				logRows(t, rows[len(rows)-1])
			}
		}) {
			t.FailNow()
		}
	}
	measure("one node", 1, singleLoads())
	measure("three nodes", 3, clusterLoads())

	const readme, page, chart = "../../../README.md", "../../../docs/reference/performance.md", "../../../docs/images/rates.svg"
	var table, svg bytes.Buffer
	bench.WriteMarkdown(&table, rows)
	bench.WriteChart(&svg, slices.DeleteFunc(slices.Clone(rows), func(r bench.Row) bool { return r.Scenario.Rate > 0 }))
	if err := os.WriteFile(chart, svg.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	replace(t, page, `(<!-- make bench -->\n)(\|.*\n)+`, table.String())
	const bothRates = `\*\*[0-9,]+\*\* \(RabbitMQ: [0-9,]+\)`
	replace(t, readme, `(passes\s+)`+bothRates, headline(rows[len(singleLoads())-1])) // libraryLoad
	replace(t, readme, `(client,\s+and\s+)`+bothRates, headline(rows[0]))
}

// headline returns the rates of both brokers as the README gives them.
func headline(r bench.Row) string {
	return "**" + bench.Count(r.Results[0].Delivered) + "** (RabbitMQ: " + bench.Count(r.Results[1].Delivered) + ")"
}

// replace replaces what follows the first group of pattern in a file.
func replace(t *testing.T, path, pattern, with string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	at := regexp.MustCompile(pattern).FindSubmatchIndex(text)
	if at == nil {
		t.Fatalf("%s has nothing that matches %s", path, pattern)
	}
	if err := os.WriteFile(path, slices.Concat(text[:at[3]], []byte(with), text[at[1]:]), 0o644); err != nil {
		t.Fatal(err)
	}
}
