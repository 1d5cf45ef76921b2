package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
)

// testLinks is a kind of link that only records its runs. Each parameter of the component "test" is one.
type testLinks struct {
	t *testing.T

	mu     sync.Mutex
	runs   []*LinkRun // guarded by mu: those that have not returned
	causes []error    // guarded by mu
}

func runTestLinks(t *testing.T, nodes ...*Broker) *testLinks {
	k := &testLinks{t: t}
	for _, b := range nodes {
		b.RunLinks(LinkKind{Name: "test", Run: k.run, Derive: func(d LinkDefinitions) (specs []LinkSpec) {
			for p := range d.View.Parameters(d.Vhost) {
				specs = append(specs, LinkSpec{Name: p.Name, Version: string(p.Value), Queue: p.Name, Config: p})
			}
			return specs
		}})
	}
	return k
}

func (k *testLinks) run(ctx context.Context, l *LinkRun) {
	k.mu.Lock()
	for _, other := range k.runs {
		if other.Name == l.Name && other.Leased() {
			k.t.Errorf("link %s starts on %s while %s may publish", l.Name, l.b.NodeName(), other.b.NodeName())
		}
	}
	k.runs = append(k.runs, l)
	k.mu.Unlock()
	l.SetState("running", nil)
	<-ctx.Done()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.runs, k.causes = slices.DeleteFunc(k.runs, func(r *LinkRun) bool { return r == l }), append(k.causes, context.Cause(ctx))
}

// await waits until wanted accepts exactly n runs, and returns them.
func (k *testLinks) await(n int, wanted func(*LinkRun) bool) (runs []*LinkRun) {
	k.t.Helper()
	eventually(k.t, fmt.Sprint(n, " runs"), func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		runs = slices.DeleteFunc(slices.Clone(k.runs), func(l *LinkRun) bool { return !wanted(l) })
		return len(runs) == n
	})
	return runs
}

func anyRun(*LinkRun) bool { return true }

func (k *testLinks) apply(b *Broker, commands ...meta.Command) {
	k.t.Helper()
	if err := b.Apply(meta.Batch{Commands: commands}); err != nil {
		k.t.Fatal(err)
	}
}

func putTestLink(name, value string) meta.Command {
	return meta.PutParameter{Parameter: meta.Parameter{Vhost: "/", Component: "test", Name: name, Value: []byte(value)}}
}

func TestLinks_ChangeRestartAndFinish(t *testing.T) {
	nodes := new(testCluster).settle(t, 2)
	k := runTestLinks(t, nodes...)
	k.apply(nodes[1], meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "l", Durable: true, Kind: "classic", Home: nodes[1].node.ID()}}, putTestLink("l", "1"))
	first := k.await(1, anyRun)[0]
	if first.b != nodes[1] {
		t.Errorf("the link runs on %s, and not with its queue", first.b.NodeName())
	}
	k.apply(nodes[0], putTestLink("l", "2"))
	second := k.await(1, func(l *LinkRun) bool { return l.Epoch > first.Epoch })[0]
	if err := nodes[0].RestartLink(nodeActor, nodes[0].Links()[0]); err != nil {
		t.Fatal(err)
	}
	third := k.await(1, func(l *LinkRun) bool { return l.Epoch > second.Epoch })[0]
	if err := second.Finish(second.Config.(*meta.Parameter)); !errors.Is(err, meta.ErrChanged) {
		t.Errorf("a former epoch finished the link: %v", err)
	}
	if err := third.Finish(third.Config.(*meta.Parameter)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the record is gone", func() bool { return len(slices.Collect(nodes[0].Definitions().Links())) == 0 })
	if want := []error{errLinkChanged, errLinkChanged, ErrLinkRemoved}; !slices.Equal(k.causes, want) || len(nodes[0].Links()) > 0 {
		t.Errorf("the runs ended with %v, and the links are %v", k.causes, nodes[0].Links())
	}
}

func TestLinks_SpreadAndLeaveNodesThatDrainOrStop(t *testing.T) {
	const n = 1200
	nodes := new(testCluster).settle(t, 3)
	k := runTestLinks(t, nodes...)
	var puts []meta.Command
	for i := range n {
		puts = append(puts, putTestLink(fmt.Sprint(i), "1"))
	}
	k.apply(nodes[0], puts...)
	on := func(b *Broker) func(*LinkRun) bool { return func(l *LinkRun) bool { return l.b == b } }
	for _, b := range nodes {
		k.await(n/3, on(b))
	}
	eventually(t, "every node shows all links as running", func() bool {
		return !slices.ContainsFunc(nodes, func(b *Broker) bool {
			list := b.Links()
			return len(list) != n || slices.ContainsFunc(list, func(s LinkStatus) bool { return s.State != "running" })
		})
	})
	k.apply(nodes[0], meta.DrainNode{ID: nodes[2].node.ID(), Draining: true})
	k.await(0, on(nodes[2]))
	k.await(n, anyRun)
	stop(t, nodes[1])
	for l := range nodes[0].Definitions().Links() {
		if l.Node != nodes[0].node.ID() {
			t.Fatalf("after the stop, %+v is not handed over", l)
		}
	}
	k.await(n, on(nodes[0]))
}

func TestLinks_PartitionedOwner(t *testing.T) {
	w := new(testCluster)
	nodes := w.settle(t, 2)
	k := runTestLinks(t, nodes...)
	k.apply(nodes[1], meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "l", Durable: true, Kind: "classic", Home: nodes[1].node.ID()}}, putTestLink("l", "1"))
	old := k.await(1, anyRun)[0]

	w.cutOff(nodes[1])
	if s := nodes[1].LocalLinks(); old.Leased() || len(s) != 1 || !s[0].Paused {
		t.Fatalf("without a lease the link is %+v", s)
	}
	suspended := time.Now()
	k.apply(nodes[0], meta.SuspendNode{ID: nodes[1].node.ID(), Process: old.record.Process})
	k.await(1, func(l *LinkRun) bool { return l.b == nodes[0] })
	if waited := time.Since(suspended); waited < 2*time.Second {
		t.Errorf("the link moved after %v, while its owner could still have a lease", waited)
	}

	w.catchUp(t, nodes[1], nodes[0])
	if old.Leased() {
		t.Error("the former owner may publish again")
	}
	k.await(0, func(l *LinkRun) bool { return l == old })
}

// A slow node is not fenced, so no other node would take its links.
func TestLinks_RunOnASlowNode(t *testing.T) {
	nodes := new(testCluster).settle(t, 2)
	k := runTestLinks(t, nodes...)
	nodes[1].cluster.(*testNode).slow.Store(true)
	k.apply(nodes[1], meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "l", Durable: true, Kind: "classic", Home: nodes[1].node.ID()}}, putTestLink("l", "1"))
	k.await(1, func(l *LinkRun) bool { return l.b == nodes[1] && l.Leased() })
}

func TestLinks_RemovedLinkWaitsForTheLeaseToCleanUp(t *testing.T) {
	w := new(testCluster)
	nodes := w.settle(t, 2)
	k := runTestLinks(t, nodes...)
	k.apply(nodes[1], meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "l", Durable: true, Kind: "classic", Home: nodes[1].node.ID()}}, putTestLink("l", "1"))
	run := k.await(1, anyRun)[0]
	w.cutOff(nodes[1])
	run.end(ErrLinkRemoved)
	ctx, cancel := context.WithTimeout(t.Context(), linkGatePause)
	defer cancel()
	if err := run.Gate(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Gate returns %v", err)
	}
	w.catchUp(t, nodes[1], nodes[0])
}

func TestLinks_WaitForAnUpgradedCluster(t *testing.T) {
	b := new(testCluster).settle(t, 1)[0]
	withoutFeature(peer.FeatureLinks, b)
	k := runTestLinks(t, b)
	k.apply(b, putTestLink("l", "1"))
	if commands, _ := b.runner.pass(time.Now()); len(commands) > 0 || b.Links()[0].Error == "" {
		t.Fatalf("before the upgrade: commands %v, links %v", commands, b.Links())
	}
	b.hideFeatures()
	k.await(1, anyRun)
}
