package membership

import (
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Definitions created on one node appear on all nodes, and messages are forwarded between nodes.
func TestForming_Three(t *testing.T) {
	t.Parallel()
	began := time.Now()
	c := amqpd.StartCluster(t, 3)
	t.Logf("ready after %v", time.Since(began))
	a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	queue(t, a, "q")
	b.Ask("PUT", "/api/vhosts/other", "")
	b.Ask("PUT", "/api/users/ann", `{"password":"secret","tags":"management"}`)
	b.Ask("PUT", "/api/policies/%2F/short", `{"pattern":"^q$","definition":{"max-length":100},"apply-to":"queues"}`)
	d.Ask("PUT", "/api/exchanges/%2F/x", `{"type":"fanout","durable":true}`)
	d.Ask("POST", "/api/bindings/%2F/e/x/q/q", `{"routing_key":"k"}`)
	sameDefinitions(t, a, b, d)
	publish(t, b, "q", "1", "2")
	expect(t, d, "q", "1", "2")
}

// A standalone node becomes the first member of a cluster, and keeps data written by an earlier
// release.
func TestForming_FromStandalone(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	if out, err := exec.Command("tar", "-C", data, "-xzf", "../../operations/upgrade/testdata/format-1-killed.tar.gz").CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
	alone := amqpd.StartAt(t, data)
	before, waiting := definitions(t, alone), messages(t, alone)
	alone.Stop()

	c := amqpd.NewCluster(t, node.Loopback(2))
	// The second node has also run standalone, but has only the default definitions.
	second := t.TempDir()
	amqpd.StartAt(t, second).Stop()
	b := c.Add(second, "--cluster-expect", "2")
	a := c.Add(data, "--cluster-expect", "2")
	b.Launch()
	a.Launch()
	a.AwaitReady()
	b.AwaitReady()
	sameDefinitions(t, a, b)
	if now := definitions(t, b); now != before {
		t.Errorf("the definitions were\n%s\nand are\n%s", before, now)
	}
	hasAll := func() error { // a quorum queue shows its messages only once it has a leader
		if now := messages(t, a); !maps.Equal(now, waiting) || len(now) == 0 {
			return fmt.Errorf("%v messages were in the queues, now %v", waiting, now)
		}
		return nil
	}
	must.Within(t, must.Timeout, hasAll)

	// The node is now a cluster member and refuses to start standalone.
	a.Stop()
	out, code := amqpd.Run(t, "--data-dir", data, "--amqp-listen", "127.0.0.1:0", "--http-listen", "", "--metrics-listen", "")
	if want := "this node is a member of a cluster, which has its definitions: start it with --cluster-listen"; code != 78 || !strings.Contains(out, want) {
		t.Errorf("standalone start: exit code %d, output:\n%s", code, out)
	}
	a.Restart()
	must.Within(t, must.Timeout, hasAll)
}

// Nodes whose data directories were cloned from one node become distinct members.
func TestForming_Clones(t *testing.T) {
	t.Parallel()
	image := amqpd.Start(t)
	image.Stop()
	c := amqpd.NewCluster(t, node.Loopback(3))
	for range 3 {
		data := t.TempDir()
		node.CopyData(t, image.Data(), data)
		c.Add(data, "--cluster-expect", "3").Launch()
	}
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
	awaitVotes(t, c.Nodes)
}

// The only member of a cluster can be started standalone, and other nodes can join it later.
func TestForming_OnlyMember(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 1)
	a := c.Nodes[0]
	queue(t, a, "q")
	publish(t, a, "q", "1")
	a.Stop()
	alone := amqpd.StartAt(t, a.Data())
	publish(t, alone, "q", "2")
	queue(t, alone, "alone")
	alone.Stop()
	a.Restart()
	b := c.Add(t.TempDir())
	b.Launch()
	b.AwaitReady()
	expect(t, b, "q", "1", "2")
	sameDefinitions(t, a, b)
}

// A node refuses to join a cluster if it would lose its own definitions.
func TestForming_StandaloneWithDataCannotJoin(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 1)
	data := t.TempDir()
	alone := amqpd.StartAt(t, data)
	queue(t, alone, "mine")
	alone.Stop()
	late := c.Add(data)
	late.Launch()
	if code := late.Wait(); code != 78 {
		t.Errorf("exit code %d", code)
	}
	late.AwaitLog("this node has run alone and has definitions of its own, which it would lose by joining the others")
	alone.Restart()
	expect(t, alone, "mine")
}
