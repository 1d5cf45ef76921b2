package linkrunner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// testLinks is a kind of link that only records its runs. Each parameter of the component "test" is one.
type testLinks struct {
	t *testing.T

	mu     sync.Mutex
	runs   []*LinkRun // guarded by mu: those that have not returned
	causes []error    // guarded by mu
}

// fakeHost is a node with a runner and no broker.
type fakeHost struct {
	*parttest.Member
	runner *Runner
}

func (fakeHost) Policies(*meta.View, string) (*policy.Matcher, bool) { return nil, true }
func (fakeHost) DeleteOrphans(*meta.View, []Orphan)                  {}
func (fakeHost) MayMove() bool                                       { return true }

// withLinks runs a test on a fake clock, with a cluster whose nodes run testLinks.
func withLinks(t *testing.T, size int, test func(t *testing.T, k *testLinks, nodes []*fakeHost)) {
	synctest.Test(t, func(t *testing.T) {
		k := &testLinks{t: t}
		var nodes []*fakeHost
		for _, m := range parttest.NewCluster(t, size).Members {
			h := &fakeHost{Member: m}
			h.runner = New(m.Node, h)
			m.Follow = func(r *meta.Result) { h.runner.Follow(r, false) }
			h.runner.Serve()
			h.runner.Add(LinkKind{Name: "test", Run: k.run, Derive: deriveTestLinks})
			defer h.runner.Stop(t.Context())
			nodes = append(nodes, h)
		}
		test(t, k, nodes)
	})
}

func deriveTestLinks(d LinkDefinitions) (specs []LinkSpec) {
	for p := range d.View.Parameters(d.Vhost) {
		if p.Component == "test" {
			specs = append(specs, LinkSpec{Name: p.Name, Version: string(p.Value), Queue: p.Name, Config: p, Parameter: p, Exclusive: p.Name == "exclusive"})
		}
	}
	return specs
}

func (k *testLinks) run(ctx context.Context, l *LinkRun) {
	k.mu.Lock()
	for _, other := range k.runs {
		if other.Name == l.Name && other.Leased() {
			k.t.Errorf("link %s starts on %s while %s may publish", l.Name, l.runner.node.Name(), other.runner.node.Name())
		}
	}
	k.runs = append(k.runs, l)
	k.mu.Unlock()
	l.SetState("running", nil)
	<-ctx.Done()
	if l.Name == "slow" {
		<-l.Urgent()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.runs, k.causes = slices.DeleteFunc(k.runs, func(r *LinkRun) bool { return r == l }), append(k.causes, context.Cause(ctx))
}

// await waits until wanted accepts exactly n runs, and returns them.
func (k *testLinks) await(n int, wanted func(*LinkRun) bool) (runs []*LinkRun) {
	k.t.Helper()
	parttest.Eventually(k.t, fmt.Sprint(n, " runs"), func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		runs = slices.DeleteFunc(slices.Clone(k.runs), func(l *LinkRun) bool { return !wanted(l) })
		return len(runs) == n
	})
	return runs
}

func anyRun(*LinkRun) bool { return true }

func (k *testLinks) apply(b *fakeHost, commands ...meta.Command) {
	k.t.Helper()
	if err := b.Apply(meta.Batch{Commands: commands}); err != nil {
		k.t.Fatal(err)
	}
}

func putTestLink(name, value string) meta.Command {
	return meta.PutParameter{Parameter: meta.Parameter{Vhost: "/", Component: "test", Name: name, Value: []byte(value)}}
}

// A run that an operator has ended may take its time, until something else needs it to return.
func TestLinks_ASlowEndBecomesUrgent(t *testing.T) {
	for name, need := range map[string]func(*testing.T, *testLinks, *fakeHost){
		"a restore": func(_ *testing.T, k *testLinks, h *fakeHost) { k.apply(h, meta.RecordRestoring(true)) },
		"a stop":    func(t *testing.T, _ *testLinks, h *fakeHost) { h.runner.Stop(t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			withLinks(t, 1, func(t *testing.T, k *testLinks, nodes []*fakeHost) {
				k.apply(nodes[0], putTestLink("slow", "1"))
				first := k.await(1, anyRun)[0]
				k.apply(nodes[0], putTestLink("slow", "2"))
				time.Sleep(time.Minute)
				if first.ctx.Err() == nil || k.await(1, anyRun)[0] != first {
					t.Fatal("the changed link's run was not ended, or was not waited for")
				}
				need(t, k, nodes[0])
				k.await(0, anyRun)
			})
		})
	}
}

func TestLinks_ChangeRestartAndFinish(t *testing.T) {
	withLinks(t, 2, func(t *testing.T, k *testLinks, nodes []*fakeHost) {
		k.apply(nodes[1], meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "l", Durable: true, Kind: "classic", Home: nodes[1].Node.ID()}}, putTestLink("l", "1"))
		first := k.await(1, anyRun)[0]
		if first.runner != nodes[1].runner {
			t.Errorf("the link runs on %s, and not with its queue", first.runner.node.Name())
		}
		k.apply(nodes[0], putTestLink("l", "2"))
		second := k.await(1, func(l *LinkRun) bool { return l.Epoch > first.Epoch })[0]
		if err := nodes[0].runner.Restart(nodes[0].Apply, nodes[0].runner.All()[0]); err != nil {
			t.Fatal(err)
		}
		third := k.await(1, func(l *LinkRun) bool { return l.Epoch > second.Epoch })[0]
		if err := second.Finish(second.Config.(*meta.Parameter)); !errors.Is(err, meta.ErrChanged) {
			t.Errorf("a former epoch finished the link: %v", err)
		}
		if err := third.Finish(third.Config.(*meta.Parameter)); err != nil {
			t.Fatal(err)
		}
		parttest.Eventually(t, "the record is gone", func() bool { return len(slices.Collect(nodes[0].Node.View().Links())) == 0 })
		if want := []error{errLinkChanged, errLinkChanged, ErrLinkRemoved}; !slices.Equal(k.causes, want) || len(nodes[0].runner.All()) > 0 {
			t.Errorf("the runs ended with %v, and the links are %v", k.causes, nodes[0].runner.All())
		}
	})
}

func TestLinks_SpreadAndLeaveNodesThatDrainOrStop(t *testing.T) {
	const n = 1200
	withLinks(t, 3, func(t *testing.T, k *testLinks, nodes []*fakeHost) {
		var puts []meta.Command
		for i := range n {
			puts = append(puts, putTestLink(fmt.Sprint(i), "1"))
		}
		k.apply(nodes[0], puts...)
		on := func(b *fakeHost) func(*LinkRun) bool { return func(l *LinkRun) bool { return l.runner == b.runner } }
		for _, b := range nodes {
			k.await(n/3, on(b))
		}
		parttest.Eventually(t, "every node shows all links as running", func() bool {
			return !slices.ContainsFunc(nodes, func(b *fakeHost) bool {
				list := b.runner.All()
				return len(list) != n || slices.ContainsFunc(list, func(s LinkStatus) bool { return s.State != "running" })
			})
		})
		k.apply(nodes[0], meta.DrainNode{ID: nodes[2].Node.ID(), Draining: true})
		k.await(0, on(nodes[2]))
		k.await(n, anyRun)
		nodes[1].runner.Stop(t.Context())
		for l := range nodes[0].Node.View().Links() {
			if l.Node != nodes[0].Node.ID() {
				t.Fatalf("after the stop, %+v is not handed over", l)
			}
		}
		k.await(n, on(nodes[0]))
	})
}

func TestLinks_PartitionedOwner(t *testing.T) {
	withLinks(t, 2, func(t *testing.T, k *testLinks, nodes []*fakeHost) {
		k.apply(nodes[1], meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "l", Durable: true, Kind: "classic", Home: nodes[1].Node.ID()}}, putTestLink("l", "1"))
		old := k.await(1, anyRun)[0]

		nodes[1].CutOff()
		if s := nodes[1].runner.Local(); old.Leased() || len(s) != 1 || !s[0].Paused {
			t.Fatalf("without a lease the link is %+v", s)
		}
		suspended := time.Now()
		k.apply(nodes[0], meta.SuspendNode{ID: nodes[1].Node.ID(), Process: old.record.Process})
		k.await(1, func(l *LinkRun) bool { return l.runner == nodes[0].runner })
		if waited := time.Since(suspended); waited < 2*time.Second {
			t.Errorf("the link moved after %v, while its owner could still have a lease", waited)
		}

		nodes[1].Reconnect()
		if old.Leased() {
			t.Error("the former owner may publish again")
		}
		k.await(0, func(l *LinkRun) bool { return l == old })
	})
}

func TestLinks_ExclusiveOneStaysUntilItsNodeIsGone(t *testing.T) {
	withLinks(t, 2, func(t *testing.T, k *testLinks, nodes []*fakeHost) {
		owner, id := nodes[1], nodes[1].Node.ID()
		k.apply(owner, meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "exclusive", Durable: true, Kind: "classic", Home: id}}, putTestLink("exclusive", "1"))
		run := k.await(1, anyRun)[0]
		nodes[0].runner.NodeGone(id) // void once the node is seen alive
		k.apply(nodes[0], meta.DrainNode{ID: id, Draining: true})
		owner.CutOff()
		k.apply(nodes[0], meta.SuspendNode{ID: id, Process: 1})
		time.Sleep(3 * linkLeaseTimeout)
		owner.Reconnect()
		k.apply(owner, meta.RegisterNode{ID: id, Name: owner.Node.Name(), Process: 1})
		time.Sleep(linkLeaseTimeout)
		if run.ctx.Err() != nil || !run.Leased() {
			t.Fatalf("the link does not go on after a drain and a partition: %v", context.Cause(run.ctx))
		}

		owner.CutOff()
		k.apply(nodes[0], meta.SuspendNode{ID: id, Process: 1})
		nodes[0].runner.NodeGone(id) // it is said only once, so neither of the next two may undo it
		nodes[0].runner.owners.follow(nil, true)
		k.apply(nodes[0], meta.LeaveNode{ID: id})
		k.await(1, func(l *LinkRun) bool { return l.runner == nodes[0].runner })
	})
}

// A slow node is not fenced, so no other node would take its links.
func TestLinks_RunOnASlowNode(t *testing.T) {
	withLinks(t, 2, func(t *testing.T, k *testLinks, nodes []*fakeHost) {
		nodes[1].Slow.Store(true)
		k.apply(nodes[1], meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "l", Durable: true, Kind: "classic", Home: nodes[1].Node.ID()}}, putTestLink("l", "1"))
		k.await(1, func(l *LinkRun) bool { return l.runner == nodes[1].runner && l.Leased() })
	})
}

func TestLinks_RemovedLinkWaitsForTheLeaseToCleanUp(t *testing.T) {
	withLinks(t, 2, func(t *testing.T, k *testLinks, nodes []*fakeHost) {
		k.apply(nodes[1], meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "l", Durable: true, Kind: "classic", Home: nodes[1].Node.ID()}}, putTestLink("l", "1"))
		run := k.await(1, anyRun)[0]
		nodes[1].CutOff()
		run.end(ErrLinkRemoved)
		ctx, cancel := context.WithTimeout(t.Context(), linkGatePause)
		defer cancel()
		if err := run.Gate(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Gate returns %v", err)
		}
		nodes[1].Reconnect()
	})
}

func TestLinks_RestorePausesThemOnAllNodes(t *testing.T) {
	withLinks(t, 2, func(t *testing.T, k *testLinks, nodes []*fakeHost) {
		r, apply := nodes[0].runner, nodes[0].Apply
		k.apply(nodes[0], putTestLink("near", "1"), putTestLink("far", "1"))
		k.await(2, anyRun)
		if unfinished, err := r.BeginRestore(t.Context(), apply); err != nil || unfinished || len(k.runs) > 0 {
			t.Fatalf("the restore begins with %d runs: %t, %v", len(k.runs), unfinished, err)
		}
		if err := r.EndRestore(apply, []LinkPause{{"/", "test", "far", true}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if l := k.await(1, anyRun)[0]; l.Name != "near" {
			t.Errorf("after the restore, %s runs", l.Name)
		}
		if err := r.Resume(apply); err != nil {
			t.Fatal(err)
		}
		k.await(2, anyRun)
	})
}
