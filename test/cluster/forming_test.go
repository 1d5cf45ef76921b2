package cluster

import (
	"maps"
	"os/exec"
	"strings"
	"testing"
	"time"

	"amqpd/test/node"
)

// What is made on one node is on all, and messages go between them.
func TestForming_Three(t *testing.T) {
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

// A node that has run alone becomes the first of a cluster, with what a release stored.
func TestForming_Grown(t *testing.T) {
	data := t.TempDir()
	if out, err := exec.Command("tar", "-C", data, "-xzf", "../upgrade/testdata/format-1-killed.tar.gz").CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
	alone := amqpd.StartAt(t, data)
	before, waiting := definitions(t, alone), messages(t, alone)
	alone.Stop()

	c := amqpd.NewCluster(t, node.Loopback(2))
	// The other one has run alone too, but nobody has made anything there.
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
	if now := messages(t, a); !maps.Equal(now, waiting) || len(now) == 0 {
		t.Errorf("%v messages were in the queues, now %v", waiting, now)
	}

	// From now on it is one of the cluster.
	a.Stop()
	out, code := amqpd.Run(t, "--data-dir", data, "--amqp-listen", "127.0.0.1:0", "--http-listen", "", "--metrics-listen", "")
	if want := "this node is a member of a cluster, which has its definitions: start it with --cluster-listen"; code != 78 || !strings.Contains(out, want) {
		t.Errorf("alone it ends with %d and says\n%s", code, out)
	}
	a.Restart()
	if now := messages(t, a); !maps.Equal(now, waiting) {
		t.Errorf("%v messages were in the queues, now %v", waiting, now)
	}
}

// Machines that were cloned from one on which the node had run are different nodes.
func TestForming_Clones(t *testing.T) {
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

// The only member of a cluster goes on where it is started to run alone, and can have others later.
func TestForming_OnlyMember(t *testing.T) {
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

// A node that would lose what it has does not join.
func TestForming_GrownComesLate(t *testing.T) {
	c := amqpd.StartCluster(t, 1)
	data := t.TempDir()
	alone := amqpd.StartAt(t, data)
	queue(t, alone, "mine")
	alone.Stop()
	late := c.Add(data)
	late.Launch()
	if code := late.Wait(); code != 78 {
		t.Errorf("it ends with %d", code)
	}
	late.AwaitLog("this node has run alone and has definitions of its own, which it would lose by joining the others")
	alone.Restart()
	expect(t, alone, "mine")
}
