package bench

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/internal/cli/bench"
	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// sixteenThreads makes PerfTest run its consumers on 16 threads. It takes two for each processor, and a thread that waits for
// the commit of one channel serves no other. With four threads, the row would measure PerfTest instead of the broker.
const sixteenThreads = "-XX:ActiveProcessorCount=8"

var perfTestLoads = []struct {
	nodes        int
	about, flags string
	java         string // options of the JVM
}{
	{1, "a classic queue", "-f persistent -c 200", ""},
	{1, "a quorum queue", "-qq -c 200", ""},
	{1, "one confirm at a time", "-qq -c 1", ""},
	{1, "transactions on 16 channels, with 16 consumer threads", "-qq -X 16 -Y 16 -m 1 -n 1", sixteenThreads},
	{1, "the same with 4 consumer threads", "-qq -X 16 -Y 16 -m 1 -n 1", "-XX:ActiveProcessorCount=2"},
	{3, "a quorum queue", "-qq -c 200", ""},
	{3, "one confirm at a time", "-qq -c 1", ""},
	{3, "50 slow publishers", "-qq -c 1 -x 50 -y 10 -r 20", ""},
}

// TestPerfTest runs RabbitMQ's own load generator against both brokers, and rewrites its table in the docs.
func TestPerfTest(t *testing.T) {
	server := os.Getenv("RABBITMQ_SERVER")
	if server == "" {
		t.Skip("a measurement; RABBITMQ_SERVER names RabbitMQ's start script")
	}
	t.Setenv("CLASSPATH", perfTestClasspath(t))
	table := "| nodes | load | flags | amqpd | RabbitMQ | times less CPU |\n| --- | --- | --- | --- | --- | --- |\n"
	for _, count := range []int{1, 3} {
		t.Run(fmt.Sprint(count, " nodes"), func(t *testing.T) {
			own, other := start(t, amqpd, count), startRabbitMQ(t, server, count)
			for i, l := range perfTestLoads {
				if l.nodes != count {
					continue
				}
				flags := fmt.Sprintf("%s -s 1000 -q 200 -ad false -u queue%d", l.flags, i)
				ownRate, ownCPU := perfTest(t, own, l.java, flags)
				otherRate, otherCPU := perfTest(t, other, l.java, flags)
				table += fmt.Sprintf("| %d | %s | `%s` | %s/s, %s µs | %s/s, %s µs | %.1f |\n", count, l.about, l.flags,
					bench.Count(ownRate), bench.Count(ownCPU), bench.Count(otherRate), bench.Count(otherCPU), otherCPU/ownCPU)
			}
		})
	}
	t.Log("\n" + table)
	if !t.Failed() {
		replace(t, "../../../docs/reference/performance.md", `(<!-- make perftest -->\n)(\|.*\n)+`, table)
	}
}

func perfTestClasspath(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "classpath")
	out, err := exec.Command("mvn", "-B", "-q", "-f", "testdata/pom.xml",
		"org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath", "-Dmdep.outputFile="+file).CombinedOutput()
	if err != nil {
		t.Fatalf("Maven: %v\n%s", err, out)
	}
	classpath, err := os.ReadFile(file)
	must.OK(t, err)
	return string(classpath)
}

// perfTestReport matches the line that PerfTest prints each second.
var perfTestReport = regexp.MustCompile(`received: (\d+) msg/s`)

// perfTest returns the messages received per second, and the CPU time of all nodes for each in microseconds.
func perfTest(t *testing.T, nodes []process, java, flags string) (rate, cpu float64) {
	const warmUp, measured = 5, 5 // seconds
	cmd := exec.Command("java", strings.Fields(java+" com.rabbitmq.perf.PerfTest -z 60 -h amqp://"+nodes[0].address+" "+flags)...)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, system.Child()
	out, err := cmd.StdoutPipe()
	must.OK(t, err)
	must.OK(t, cmd.Start())
	defer cmd.Wait()
	defer cmd.Process.Kill()
	used := func() (sum time.Duration) {
		for _, n := range nodes {
			sum += node.ProcessorTime(t, n.pid)
		}
		return sum
	}
	var before time.Duration
	var seconds, received int
	for lines := bufio.NewScanner(out); lines.Scan(); {
		report := perfTestReport.FindStringSubmatch(lines.Text())
		if report == nil {
			continue
		}
		n, err := strconv.Atoi(report[1])
		must.OK(t, err)
		received += n
		seconds++
		switch seconds {
		case warmUp:
			before, received = used(), 0
		case warmUp + measured:
			return float64(received) / measured, float64((used() - before).Microseconds()) / float64(received)
		}
	}
	t.Fatalf("PerfTest %s has ended after %d reports", flags, seconds)
	return 0, 0
}
