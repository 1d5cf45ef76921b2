package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"amqpd/test/node"
)

// loopback starts n nodes with real disks on 127.0.0.1 and returns them once they are
// registered.
func loopback(t testing.TB, n int) []*Node {
	t.Helper()
	var join []string
	for range n {
		join = append(join, fmt.Sprint("127.0.0.1:", node.FreePorts(t, node.Loopback(1))))
	}
	w := &testCluster{}
	var nodes []*Node
	for i, address := range join {
		name := string(rune('a' + i))
		c := w.config(name, nil)
		c.Listen, c.Join, c.Expect, c.Secret = address, join, n, "a secret"
		c.Network, c.Dir, c.Machine = nil, filepath.Join(t.TempDir(), "consensus"), &recorder{w: w}
		c.Log = nil
		c.Fatal = func(err error) { t.Errorf("%s: %v", name, err) }
		started, err := Start(c)
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, started)
	}
	t.Cleanup(func() {
		var closing sync.WaitGroup
		for _, n := range nodes {
			closing.Go(func() { n.Close() })
		}
		closing.Wait()
	})
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, n := range nodes {
		if err := n.Registered(ctx); err != nil {
			t.Fatal(err)
		}
	}
	return nodes
}

// Three nodes form a cluster on the real network and disk.
func TestLoopback(t *testing.T) {
	began := time.Now()
	nodes := loopback(t, 3)
	t.Logf("formed in %s", time.Since(began))
	for i, n := range nodes {
		if _, err := n.Propose(t.Context(), fmt.Appendf(nil, "entry %d", i)); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		if err := n.Barrier(t.Context()); err != nil {
			t.Fatal(err)
		}
		if lines := n.config.Machine.(*recorder).lines(); len(lines) != 1+3+3 {
			t.Errorf("%q", lines)
		}
	}
}

// BenchmarkPropose proposes entries one at a time, and a thousand concurrently.
func BenchmarkPropose(b *testing.B) {
	nodes := loopback(b, 3)
	for _, at := range []int{1, 1000} {
		for i, n := range nodes {
			who := "follower"
			if n.leadershipNow() != nil {
				who = "leader"
			} else if i == 2 {
				continue
			}
			b.Run(fmt.Sprintf("%s/%d", who, at), func(b *testing.B) {
				b.SetParallelism(at)
				if at == 1 {
					for b.Loop() {
						proposeOne(b, n)
					}
					return
				}
				b.RunParallel(func(pb *testing.PB) {
					for pb.Next() {
						proposeOne(b, n)
					}
				})
			})
		}
	}
}

func proposeOne(b *testing.B, n *Node) {
	if _, err := n.Propose(b.Context(), []byte("an entry as long as the declaration of a queue, with its name, virtual host and some arguments")); err != nil {
		b.Error(err)
	}
}
