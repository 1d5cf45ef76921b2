package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/plumbing/race"
)

func TestFormation_Concurrent(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		began := time.Now()
		a, b, c := w.start("a", expect(3)), w.start("b", expect(3)), w.start("c", expect(3))
		w.ready(a, b, c)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("it took %s", took)
		}
		if lines := w.same(a, b, c); lines[0] != "first by a" || len(lines) != 4 {
			t.Errorf("%q", lines)
		}
	})
}

// As soon as all nodes are ready, the cluster survives the loss of any one.
func TestFormation_ReadyForALoss(t *testing.T) {
	for _, lost := range []int{0, 1, 2} {
		inMemory(t, func(t *testing.T, w *testCluster) {
			a, b, c := w.three()
			nodes := []*testNode{a, b, c}
			nodes[lost].Close()
			nodes[(lost+1)%3].propose(t, "without %d", lost)
		})
	}
}

// Nodes that can discover each other form exactly one cluster, in whatever order they start.
func TestFormation_OneCluster(t *testing.T) {
	for seed := range race.Pick(uint64(12), 2) {
		r := rand.New(rand.NewPCG(seed, 2))
		inMemory(t, func(t *testing.T, w *testCluster) {
			w.network.Delay = time.Duration(r.IntN(20)) * time.Millisecond
			w.network.Names = map[string][]string{"all.example": {"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"}}
			var nodes []*testNode
			for _, i := range r.Perm(4) {
				nodes = append(nodes, w.start(string(rune('a'+i)), func(c *Config) {
					c.Expect = int(seed%3) + 1
					c.Join = []string{"all.example:7946"}
				}))
				pass(time.Duration(r.IntN(400)) * time.Millisecond * time.Duration(r.IntN(2)))
			}
			w.ready(nodes...)
			first := 0
			for _, line := range w.same(nodes...) {
				if strings.HasPrefix(line, "first by") {
					first++
				}
			}
			if first != 1 {
				t.Errorf("seed %d: %d clusters", seed, first)
			}
		})
	}
}

// Nodes configured to join a node that starts later wait for it instead of bootstrapping.
func TestFormation_WaitsForJoinTarget(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		join := func(c *Config) { c.Expect, c.Join = 0, []string{"10.0.0.1:7946"} }
		b, c := w.start("b", join), w.start("c", join)
		pass(time.Minute)
		if b.Status().Cluster != "" || c.Status().Cluster != "" {
			t.Error("a cluster formed without the join target")
		}
		a := w.start("a", join) // a lists only itself
		w.ready(a, b, c)
		w.same(a, b, c)
	})
}

func TestFormation_WaitsForAsManyAsExpected(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b := w.start("a", expect(3)), w.start("b", expect(3))
		pass(20 * time.Second)
		if a.Status().Cluster != "" || b.Status().Cluster != "" {
			t.Error("two of three form a cluster")
		}
		w.ready(a, b, w.start("c", expect(3)))
	})
}

// A node with user data bootstraps the cluster regardless of its ID, and the others receive its data.
// A second such node gets an error that explains why it cannot join.
func TestFormation_NodeWithUserData(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		grown := func(c *Config) {
			c.Expect, c.Grown = 3, true
			c.First = func(w io.Writer) error { return json.NewEncoder(w).Encode([]string{"old", "older"}) }
		}
		a, b, c := w.start("a", expect(3)), w.start("b", expect(3)), w.start("c", grown)
		w.ready(a, b, c)
		if lines := w.same(a, b, c); !slices.Equal(lines[:2], []string{"old", "older"}) {
			t.Errorf("%q", lines)
		}
		if err := w.start("d", grown).Registered(t.Context()); !errors.Is(err, ErrGrown) {
			t.Errorf("a second one: %v", err)
		}
	})
}

// A node that dies just before bootstrapping does not block the others forever.
func TestFormation_FounderDies(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		b, c := w.start("b", expect(2)), w.start("c", func(c *Config) { c.Expect = 5 })
		if refused := b.formation.yield("id-a", attempt{}) + c.formation.yield("id-a", attempt{}); refused != "" {
			t.Fatal(refused)
		}
		began := time.Now()
		w.ready(b, c)
		if took := time.Since(began); took < yieldTime || took > 2*yieldTime {
			t.Errorf("after %s", took)
		}
	})
}

// A waiting node periodically logs what it is waiting for and why other nodes are missing.
func TestFormation_SaysWhatItWaitsFor(t *testing.T) {
	var log strings.Builder
	f := &formation{log: slog.New(slog.NewTextHandler(&log, nil)), said: map[string]time.Time{}}
	missing := whyMissing(map[string]error{
		"10.0.0.4:2": errors.New("no route"), "10.0.0.3:2": &net.OpError{Op: "read", Err: io.EOF},
		"10.0.0.2:2": &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}, "10.0.0.1:2": &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED},
	})
	for range 2 {
		f.logWaiting("waits", "missing", missing)
		f.logWaiting("waits for another one")
	}
	want := `10.0.0.1:2 refuses connections: no node runs there; 10.0.0.2:2 does not answer; ` +
		`10.0.0.3:2 hangs up: its cluster-secret differs, or it is not amqpd; 10.0.0.4:2 no route`
	if missing != want || strings.Count(log.String(), "\n") != 2 || !strings.Contains(log.String(), want) || f.waits() != "waits for another one" {
		t.Errorf("%s\n%s\n%s", missing, log.String(), f.waits())
	}
}

// slowNames is a network whose DNS lookups block until heard is closed.
type slowNames struct {
	Network
	heard chan struct{}
}

func (s slowNames) Lookup(ctx context.Context, host string) ([]string, error) {
	select {
	case <-s.heard:
		return s.Network.Lookup(ctx, host)
	case <-ctx.Done():
		return nil, &net.DNSError{Err: ctx.Err().Error(), Name: host, IsTimeout: true}
	}
}

// A node that could bootstrap alone does not do so while DNS is unresponsive, because a cluster may
// already exist. It logs what it is waiting for.
func TestFormation_SilentNameServer(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		w.network.Names = map[string][]string{"all.example": {"10.0.0.1", "10.0.0.2"}}
		all := func(c *Config) { c.Join = []string{"all.example:7946"} }
		a, heard := w.start("a", func(c *Config) { c.Join = nil }), make(chan struct{}) // a does not look for other nodes
		w.ready(a)
		b := w.start("b", func(c *Config) {
			all(c)
			c.Network = slowNames{c.Network, heard}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := b.Registered(ctx); err == nil || !strings.Contains(err.Error(), "all.example") {
			t.Errorf("%v", err)
		}
		close(heard)
		w.ready(b)
		w.same(a, b)
	})
}

// The pods of a StatefulSet start in any order, and the service name resolves to those that are
// running. The first pod bootstraps regardless of its ID, and the others wait for it. If it loses its
// disk, it joins them.
func TestFormation_FirstOfASet(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		w.network.Names = map[string][]string{"pods.example": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}}
		pod := func(expect int) func(*Config) {
			return func(c *Config) { c.Expect, c.Join = expect, []string{"pods.example:7946"} }
		}
		a, b := w.start("a", pod(-1)), w.start("b", pod(-1))
		pass(time.Minute)
		if a.Status().Cluster != "" || b.Status().Cluster != "" {
			t.Fatal("a cluster formed without the first node")
		}
		first := w.start("c", pod(1))
		w.ready(a, b, first)
		if lines := w.same(a, b, first); lines[0] != "first by c" {
			t.Errorf("%q", lines)
		}
		first.Close()
		w.mu.Lock()
		delete(w.nodes, "c")
		w.mu.Unlock()
		again := w.start("c", func(c *Config) { pod(1)(c); c.ID = "id-c2" })
		w.ready(again)
		w.same(a, b, again)
	})
}

// countingNetwork counts its dials.
type countingNetwork struct {
	Network
	dials *atomic.Int64
}

func (c countingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	c.dials.Add(1)
	return c.Network.Dial(ctx, address)
}

// Nodes that wait for the last of many do not all keep asking each other, which would starve a busy
// machine.
func TestFormation_ManyNodesAskLittle(t *testing.T) {
	const count, waits = 10, 2 * time.Second
	inMemory(t, func(t *testing.T, w *testCluster) {
		var dials atomic.Int64
		var nodes []*testNode
		for i := range count {
			if i == count-1 {
				pass(waits)
				if n, all := dials.Load(), int64(count*count*(waits/discoveryPause)); n > all/2 {
					t.Errorf("%d dials; every node asking every other in each round takes %d", n, all)
				}
			}
			nodes = append(nodes, w.start(string(rune('a'+i)), func(c *Config) {
				c.Expect, c.Network, c.Join = count, countingNetwork{c.Network, &dials}, nil
				for k := range count {
					c.Join = append(c.Join, hostOf(string(rune('a'+k)))+":7946")
				}
			}))
		}
		w.ready(nodes...)
		w.same(nodes...)
	})
}

// A node whose attempt to bootstrap failed halfway tries again without waiting for the yields to expire.
func TestFormation_OwnYieldsDoNotHoldBack(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		b := w.start("b", expect(2))
		b.formation.yield("id-a", attempt{})
		began := time.Now()
		w.ready(w.start("a", expect(2)), b)
		if took := time.Since(began); took > yieldTime/2 {
			t.Errorf("it took %s", took)
		}
	})
}

// A failed attempt frees the nodes that yielded to it, but not from a later attempt.
func TestFormation_Withdraw(t *testing.T) {
	free, taken := &formation{}, &formation{bootstrapping: true}
	f := &formation{ask: func(_ context.Context, address string, q question) (*reply, error) {
		to, a := map[string]*formation{"free": free, "taken": taken}[address], attempt{1, q.Attempt}
		if q.Ask == "withdraw" {
			to.withdraw("a", a)
			return &reply{}, nil
		}
		for to == taken && !free.busy("b") { // the refusal comes last
			runtime.Gosched()
		}
		return &reply{Refused: to.yield("a", a)}, nil
	}}
	if f.allYield(t.Context(), []*reply{{address: "free"}, {address: "taken"}}) || free.busy("b") {
		t.Error("a yield outlasts its attempt")
	}
	free.yield("a", attempt{1, 2})
	free.yield("a", attempt{1, 1})
	if free.withdraw("a", attempt{1, 1}); !free.busy("b") {
		t.Error("late requests of the first attempt ended the yield for the second")
	}
}
