package cluster

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
)

// put and get are the client operations on a cell. Both return the cell's previous value.
type (
	put struct{ cell, value string }
	get struct{ cell string }
)

// cells is the porcupine model: a set of independent registers.
var cells = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		by := map[string][]porcupine.Operation{}
		for _, o := range history {
			cell := ""
			switch in := o.Input.(type) {
			case put:
				cell = in.cell
			case get:
				cell = in.cell
			}
			by[cell] = append(by[cell], o)
		}
		var parts [][]porcupine.Operation
		for _, disconnect := range by {
			parts = append(parts, disconnect)
		}
		return parts
	},
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		ok := output == nil || output == state // nil means that the client got no answer
		if in, is := input.(put); is {
			return ok, in.value
		}
		return ok, state
	},
}

// clients issues concurrent puts and gets through all nodes and records the history.
type clients struct {
	w       *testCluster
	began   time.Time
	running sync.WaitGroup

	mu      sync.Mutex
	history []porcupine.Operation
	told    map[string]bool // values whose put was acknowledged
}

// run starts n clients that run until ctx ends.
func (c *clients) run(ctx context.Context, n int, seed uint64) {
	for i := range n {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		c.running.Go(func() {
			for count := 0; ctx.Err() == nil; count++ {
				node := c.w.node(string(rune('a' + r.IntN(3))))
				cell := fmt.Sprint(r.IntN(3))
				if r.IntN(3) == 0 {
					c.get(node, i, cell)
				} else {
					c.put(node, i, cell, fmt.Sprintf("%d/%d", i, count))
				}
				time.Sleep(time.Duration(r.IntN(100)) * time.Millisecond)
			}
		})
	}
}

func (c *clients) put(node *testNode, client int, cell, value string) {
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Second)
	defer cancel()
	o := porcupine.Operation{ClientId: client, Input: put{cell, value}, Call: int64(time.Since(c.began)), Return: math.MaxInt64}
	before, err := node.Propose(ctx, []byte(cell+"="+value))
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		o.Output, o.Return = before, int64(time.Since(c.began))
		c.told[value] = true
	}
	c.history = append(c.history, o)
}

func (c *clients) get(node *testNode, client int, cell string) {
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Second)
	defer cancel()
	o := porcupine.Operation{ClientId: client, Input: get{cell}, Call: int64(time.Since(c.began))}
	if !(node.serves.Load() && node.Leased()) && node.Barrier(ctx) != nil { // with a lease, the node has every acknowledged change
		return
	}
	o.Output = node.recorder.cell(cell)
	if node.Spread(ctx); ctx.Err() != nil { // the value may not be visible on other nodes yet
		return
	}
	o.Return = int64(time.Since(c.began))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history = append(c.history, o)
}

// Nodes are killed, lose power and are partitioned while clients keep working. Every acknowledged put
// must appear exactly once, and the history must be linearizable. Odd seeds split the fence, and add slow
// nodes and firewalls between two nodes.
func TestFaults(t *testing.T) {
	seeds := uint64(2)
	if os.Getenv("AMQPD_LONG") != "" {
		seeds = 200
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			var history []porcupine.Operation
			synctest.Test(t, func(t *testing.T) { history = faults(t, seed) })
			if result := porcupine.CheckOperationsTimeout(cells, history, 20*time.Second); result != porcupine.Ok {
				t.Errorf("%d operations are linearizable: %s", len(history), result)
			}
		})
	}
}

// serve marks a node as serving clients, so that proposers wait for it.
func (c *clients) serve(ctx context.Context, node *testNode) {
	c.running.Go(func() {
		if node.Registered(ctx) == nil && node.Serve(ctx) == nil {
			node.serves.Store(true)
		}
	})
}

// faults runs one random fault schedule and returns the client history.
func faults(t *testing.T, seed uint64) []porcupine.Operation {
	r := rand.New(rand.NewPCG(seed, 3))
	w := newTestCluster(t)
	g, kinds := &grayCluster{testCluster: w, refused: map[link]bool{}, open: map[link][]net.Conn{}}, 5
	if seed%2 == 1 {
		w.adjust, kinds = g.quick, 8
	}
	c := &clients{w: w, began: time.Now(), told: map[string]bool{}}
	ctx, cancel := context.WithCancel(t.Context())
	w.three()
	for _, name := range []string{"a", "b", "c"} {
		c.serve(ctx, w.node(name))
	}
	c.run(ctx, 5, seed)
	for range 12 {
		names := []string{"a", "b", "c"}
		name := names[r.IntN(3)]
		switch r.IntN(kinds) {
		case 0:
			w.cut(name)
		case 1:
			w.network.Cut(hostOf(name), hostOf(names[r.IntN(3)]))
		case 2:
			w.node(name).kill()
			time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
			c.serve(ctx, w.start(name, expect(3)))
		case 3:
			n := w.node(name)
			n.fs = n.fs.Crash(r.IntN)
			n.kill()
			c.serve(ctx, w.start(name, expect(3)))
		case 4:
			if leader := w.node("a").Status().Leader; leader != "" {
				w.cut(strings.TrimPrefix(leader, "id-"))
			}
		case 5:
			g.syncs[name[0]-'a'].Store(int64(r.IntN(700)) * int64(time.Millisecond))
		case 6:
			g.delays[name[0]-'a'].Store(int64(r.IntN(200)) * int64(time.Millisecond))
		case 7:
			other := w.node(names[r.IntN(3)])
			g.refuse(w.node(name), other)
			g.refuse(other, w.node(name))
		}
		time.Sleep(time.Duration(r.IntN(8000)) * time.Millisecond)
		w.network.Mend()
		g.allow()
		g.syncs[name[0]-'a'].Store(0)
		g.delays[name[0]-'a'].Store(0)
		time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
	}
	cancel()
	c.running.Wait()
	nodes := []*testNode{w.node("a"), w.node("b"), w.node("c")}
	w.ready(nodes...)
	count := map[string]int{}
	for _, line := range w.same(nodes...) {
		_, value, _ := strings.Cut(line, "=")
		if count[value]++; count[value] > 1 && value != "" {
			t.Errorf("%s appears %d times", value, count[value])
		}
	}
	for value := range c.told {
		if count[value] != 1 {
			t.Errorf("%s was acknowledged but is lost", value)
		}
	}
	t.Logf("%d operations, %d puts answered", len(c.history), len(c.told))
	return slices.DeleteFunc(c.history, func(o porcupine.Operation) bool { // drop operations that never took effect
		in, is := o.Input.(put)
		return is && count[in.value] == 0
	})
}
