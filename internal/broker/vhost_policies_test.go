package broker

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/broker/declare/match"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Policies are matched without a lock. Despite concurrent changes, every queue ends up with the
// policies that the definitions give it.
func TestPolicies_ChangeWhileQueuesAreDeclared(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	const queues, changes = 40, 30
	var work sync.WaitGroup
	each := func(n int, command func(i int) meta.Command) {
		work.Go(func() {
			for i := range n {
				if err := b.Apply(command(i)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	each(queues, func(i int) meta.Command {
		return meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: fmt.Sprint("q", i), Durable: true, Kind: "classic", Home: b.ID()}}
	})
	for _, name := range []string{"a", "b"} {
		each(changes, func(i int) meta.Command {
			return meta.PutPolicy{Policy: policy.Policy{
				Vhost: "/", Name: name, Pattern: fmt.Sprintf("[%d-9]$", i%10), Priority: i % 3,
				Definition: policy.Definition{"max-length": int64(i + 1)},
			}}
		})
	}
	work.Wait()
	v := b.vhost("/")
	for i := range queues {
		q := v.local(fmt.Sprint("q", i))
		if _, want := v.b.settingsOf(q.def.Load(), v.policies.Load().Find(q.name, q.kind.Target())); fmt.Sprint(q.appliedPolicies) != fmt.Sprint(want) {
			t.Errorf("%s has %v, want %v", q.name, q.appliedPolicies, want)
		}
	}
}

// Patterns are never matched while other changes of definitions have to wait: neither under their
// locks nor in the goroutine that applies Raft entries. Replicas still follow the policy.
func TestPolicies_NobodyWaitsForPatterns(t *testing.T) {
	t.Parallel()
	const queues = 100
	w := new(testCluster)
	nodes := w.settle(t, 3)
	tried, held := map[string]int{}, atomic.Int64{}
	var mu sync.Mutex
	see := func(name string) {
		if held.Load() > 0 {
			return
		}
		// A goroutine that held one of these locks would deadlock here.
		for _, lock := range []*sync.Mutex{&w.turn, &nodes[0].definitions.Mutex, &nodes[1].definitions.Mutex, &nodes[2].definitions.Mutex} {
			free := make(chan struct{})
			go func() {
				lock.Lock()
				lock.Unlock() //nolint:staticcheck // it was free
				close(free)
			}()
			select {
			case <-free:
			case <-time.After(testTimeout):
				held.Add(1)
				return
			}
		}
		mu.Lock()
		defer mu.Unlock()
		tried[name]++
	}
	match.OnFind.Store(&see)
	defer match.OnFind.Store(nil)
	queue := func(name string) meta.Command {
		return meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: name, Durable: true, Kind: "classic", Home: nodes[0].ID()}}
	}
	some := make([]meta.Command, queues)
	for i := range some {
		some[i] = queue(fmt.Sprint("q", i))
	}
	put(t, nodes[0], meta.Batch{Commands: some})
	// One command creates the virtual host, its policy and its queue.
	all := policy.Policy{Vhost: "/", Name: "all", Pattern: "(q?){50}[0-9]$", ApplyTo: "queues", Definition: policy.Definition{"ha-mode": "all"}}
	other, late := all, queue("q0").(meta.PutQueue)
	other.Vhost, late.Queue.Vhost = "other", "other"
	put(t, nodes[1], meta.Batch{Commands: []meta.Command{
		meta.PutVhost{Vhost: meta.Vhost{Name: "other"}}, meta.PutPolicy{Policy: other}, late,
	}})
	var work sync.WaitGroup
	work.Go(func() { put(t, nodes[1], meta.PutPolicy{Policy: all}) })
	for i := range 50 {
		put(t, nodes[2], queue(fmt.Sprint("more", i)))
	}
	work.Wait()
	if held.Load() > 0 {
		t.Errorf("%d times patterns were tried where others wait", held.Load())
	}
	mu.Lock()
	counts := maps.Clone(tried) // the nodes may still be matching, and see needs mu
	mu.Unlock()
	for i := range queues {
		if name := fmt.Sprint("q", i); counts[name] < 2 {
			t.Fatalf("patterns were tried %d times for %s", counts[name], name)
		}
	}
	for _, n := range nodes {
		view := n.state.View()
		for p := range view.Placements() {
			if q, _ := view.QueueByID(p.Queue); p.Target.Len() != 3 && !strings.HasPrefix(q.Name, "more") {
				t.Fatalf("%s is to have replicas on %b", q.Name, p.Target)
			}
		}
		q, _ := view.Queue("other", "q0")
		if p, _ := view.Placement(q.ID); p.Version != 1 {
			t.Error("a queue declared after its policy got its replicas later")
		}
	}
	eventually(t, "queues declared during the policy change have their replicas", func() bool {
		for p := range nodes[0].state.View().Placements() {
			if p.Target.Len() != 3 {
				return false
			}
		}
		return true
	})
}

// A node starts even if its data has a pattern that only earlier releases accepted.
func TestPolicies_LargePatternsStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, Options{DataDir: dir})
	for _, c := range []meta.Command{
		meta.PutPolicy{Policy: policy.Policy{Vhost: "/", Name: "p", Pattern: "^aa" + strings.Repeat("(a?){500}", 400) + "b", Definition: policy.Definition{"max-length": int64(1)}}},
		meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: strings.Repeat("a", 240), Durable: true, Kind: "classic", Home: b.ID()}},
	} {
		if err := b.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	stop(t, b)
	b = open(t, Options{DataDir: dir})
	if q := b.vhost("/").local(strings.Repeat("a", 240)); q == nil || q.appliedPolicies.ordinary != "" {
		t.Errorf("%v, want a queue without a policy", q)
	}
}
