package membership

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// defaultQueues is the number of queues if MANY_QUEUES is not set.
const defaultQueues = 3000

// Measures the cost of many queues in an idle cluster, and when nodes restart, join and fail.
func TestMany(t *testing.T) {
	t.Parallel()
	hosts := node.Loopback(4)
	if network, err := node.NewNetwork(t, 4); err == nil {
		hosts = network.Hosts
	}
	c := amqpd.NewCluster(t, hosts, "--loopback-users", "none")
	for range 3 {
		c.Add(t.TempDir(), "--cluster-expect", "3").Launch()
	}
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
	awaitVotes(t, c.Nodes)
	total := int(node.Setting(t, "MANY_QUEUES", defaultQueues))
	began := time.Now()
	for i, n := range c.Nodes {
		var names []string
		for k := range total / 3 {
			names = append(names, fmt.Sprintf("q.%d.%d", i, k))
		}
		n.DeclareQueues(names)
	}
	t.Logf("%d queues: declared in %v", total, time.Since(began))

	if total > defaultQueues {
		const span = 20 * time.Second
		time.Sleep(span) // let the cluster settle after the declarations
		var before []usage
		for _, n := range c.Nodes {
			before = append(before, usageOf(t, n))
		}
		time.Sleep(span)
		for i, n := range c.Nodes {
			now := usageOf(t, n)
			t.Logf("idle node %d: %.2f %% of a CPU, %.1f kB/s sent, %d MB", i+1,
				100*(now.cpu-before[i].cpu).Seconds()/span.Seconds(), float64(now.sent-before[i].sent)/1000/span.Seconds(), n.RSS()/node.MB)
		}
	}

	last := c.Nodes[2]
	last.Stop()
	began = time.Now()
	last.Restart()
	t.Logf("a restarted node is ready after %v", time.Since(began))

	fourth := c.Add(t.TempDir())
	began = time.Now()
	fourth.Restart()
	t.Logf("a fourth node is ready after %v", time.Since(began))
	queue(t, fourth, "of the fourth")

	leader := leaderOf(t, c.Nodes)
	other := c.Nodes[(leader+1)%3]
	ch := other.Channel()
	c.Nodes[leader].Kill()
	began = time.Now()
	_, err := ch.QueueDeclare("of the next leader", true, false, false, false, nil)
	must.OK(t, err)
	t.Logf("definitions change again %v after the leader was killed", time.Since(began))
	began = time.Now()
	c.Nodes[leader].Restart()
	t.Logf("the killed node is ready after %v", time.Since(began))
	must.Await(t, func() (bool, any) {
		for i, n := range c.Nodes {
			if names := queueNames(t, n); len(names) != total/3*3+2 {
				return false, fmt.Sprintf("node %d has %d queues", i+1, len(names))
			}
		}
		return true, nil
	})
}

// usage is a process's cumulative resource usage.
type usage struct {
	cpu  time.Duration
	sent int64 // bytes sent to other hosts
}

var sentBytes = regexp.MustCompile(`eth0:(?:\s+\d+){8}\s+(\d+)`)

func usageOf(t testing.TB, n *node.Node) usage {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", n.Pid()))
	must.OK(t, err)
	u := usage{cpu: n.CPU()}
	if m := sentBytes.FindSubmatch(text); m != nil {
		u.sent, err = strconv.ParseInt(string(m[1]), 10, 64)
		must.OK(t, err)
	}
	return u
}

// clusterStatus is a node's response to GET /api/cluster.
type clusterStatus struct {
	Leader string
	Nodes  []struct {
		Name  string
		Voter bool
	}
}

func statusOf(t testing.TB, n *node.Node) (s clusterStatus) {
	t.Helper()
	must.OK(t, json.Unmarshal(n.Ask("GET", "/api/cluster", ""), &s))
	return s
}

// leaderOf returns the index of the Raft leader.
func leaderOf(t testing.TB, nodes []*node.Node) int {
	t.Helper()
	number := 0
	must.Eventually(t, "the cluster has a leader", func() bool {
		_, err := fmt.Sscanf(statusOf(t, nodes[0]).Leader, "amqpd@n%d", &number)
		return err == nil
	})
	return number - 1
}

// awaitVotes waits until all nodes are voters, so that a majority survives the loss of any one.
func awaitVotes(t testing.TB, nodes []*node.Node) {
	t.Helper()
	must.Await(t, func() (bool, any) {
		votes := 0
		for _, n := range statusOf(t, nodes[0]).Nodes {
			if n.Voter {
				votes++
			}
		}
		if votes < len(nodes) {
			return false, fmt.Sprintf("%d nodes vote", votes)
		}
		return true, nil
	})
}
