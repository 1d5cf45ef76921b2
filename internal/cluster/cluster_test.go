package cluster

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
)

// recorder is a Machine that records its entries as lines. An entry of the form cell=value returns the
// cell's previous value.
type recorder struct {
	w  *testCluster
	mu sync.Mutex

	Lines []string
}

func (b *recorder) Apply(index uint64, entry []byte) any {
	line := string(entry)
	b.w.checkLease(index, line)
	cell, _, _ := strings.Cut(line, "=")
	before := b.cell(cell)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Lines = append(b.Lines, line)
	return before
}

// cell returns the value of a cell.
func (b *recorder) cell(name string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, line := range slices.Backward(b.Lines) {
		if cell, value, _ := strings.Cut(line, "="); cell == name {
			return value
		}
	}
	return ""
}

func (b *recorder) Snapshot() func(io.Writer) error {
	lines := b.lines()
	return func(w io.Writer) error { return json.NewEncoder(w).Encode(lines) }
}

func (b *recorder) Restore(r io.Reader) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Lines = nil
	return json.NewDecoder(r).Decode(&b.Lines)
}

func (b *recorder) lines() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.Lines)
}

// testCluster is a set of nodes on a simulated network.
type testCluster struct {
	t       *testing.T
	network *MemoryNetwork
	secret  string
	// changing, if set, is called before each modification of a node's disk.
	changing func(fs *disk.MemoryFS)
	// adjust, if set, has the last word on a node's configuration.
	adjust func(*Config)

	mu     sync.Mutex
	nodes  map[string]*testNode // by name
	latest uint64               // highest index applied on any node
}

type testNode struct {
	*Node
	config   Config
	fs       *disk.MemoryFS
	recorder *recorder
	serves   atomic.Bool // the node serves clients, so proposers wait for it
}

// inMemory runs a test with simulated nodes, network, disks and time.
func inMemory(t *testing.T, test func(t *testing.T, w *testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newTestCluster(t)) })
}

// pass advances simulated time.
func pass(d time.Duration) { time.Sleep(d) }

func newTestCluster(t *testing.T) *testCluster {
	network := NewMemoryNetwork()
	network.Delay = time.Millisecond
	w := &testCluster{t: t, network: network, secret: "a secret", nodes: map[string]*testNode{}}
	t.Cleanup(func() {
		network.Mend()
		var closing sync.WaitGroup
		for _, n := range w.nodes {
			closing.Go(func() { n.Close() })
		}
		closing.Wait()
		time.Sleep(time.Minute) // let library timers fire; they stop when the test ends
	})
	return w
}

// logTo forwards a node's log to the test log.
type logTo struct {
	t    *testing.T
	name string
}

func (l logTo) Write(p []byte) (int, error) {
	l.t.Logf("%s %s", l.name, strings.TrimSpace(string(p)))
	return len(p), nil
}

// config returns the configuration of node a, b, ..., which runs on host 10.0.0.1, .2, ...
func (w *testCluster) config(name string, change func(*Config)) Config {
	host := hostOf(name)
	c := Config{
		ID: "id-" + name, Name: name, Version: "1", Dir: testDir, Listen: host + ":7946", Secret: w.secret, Expect: 1,
		Join: []string{"10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"}, Network: w.network.Host(host),
		First:    func(out io.Writer) error { return json.NewEncoder(out).Encode([]string{"first by " + name}) },
		Register: func(uint64) []byte { return []byte("here: " + name) },
		Fence:    func(id string, process uint64) []byte { return fmt.Appendf(nil, "away: %s %d", id, process) },
		Failover: Failover{
			Suspend: func(id string, process uint64) []byte { return fmt.Appendf(nil, "away: %s %d", id, process) },
			Expire:  func(string, uint64) []byte { return nil },
		},
		Fatal: func(err error) { w.t.Errorf("%s: fatal: %v", name, err) },
		Log:   slog.New(slog.NewTextHandler(logTo{w.t, name}, nil)),
	}
	if change != nil {
		change(&c)
	}
	return c
}

// start starts a node, reusing its previous disk if it had one.
func (w *testCluster) start(name string, change func(*Config)) *testNode {
	w.t.Helper()
	n := &testNode{config: w.config(name, change), recorder: &recorder{w: w}, fs: disk.NewMemoryFS()}
	if old := w.node(name); old != nil {
		n.fs = old.fs.Kill()
	}
	n.config.FS, n.config.Machine = n.fs, n.recorder
	if changing := w.changing; changing != nil {
		n.config.FS = &disk.FaultyFS{FS: n.fs, Before: func(op disk.Op) error {
			if op.Kind.Changes() {
				changing(n.fs)
			}
			return nil
		}}
	}
	if w.adjust != nil {
		w.adjust(&n.config)
	}
	var err error
	if n.Node, err = Start(w.withCheapKeyExchange(n.config)); err != nil {
		w.t.Fatal(err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[name] = n
	return n
}

// withCheapKeyExchange makes a node use P-256, which is written in assembly. Under the race detector the default key
// exchange takes much of a test's time. Tests that bring their own keyring keep the default.
func (w *testCluster) withCheapKeyExchange(c Config) Config {
	if c.Keyring != nil {
		return c
	}
	keyring, err := NewKeyring(Credentials{Secrets: []string{c.Secret}})
	if err != nil {
		w.t.Fatal(err)
	}
	keyring.all()[0].tls.CurvePreferences = []tls.CurveID{tls.CurveP256}
	c.Keyring = keyring
	return c
}

func (w *testCluster) node(name string) *testNode {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes[name]
}

// checkLease checks, when a fence is first applied, that the fenced process's lease has expired.
func (w *testCluster) checkLease(index uint64, line string) {
	w.mu.Lock()
	again := index <= w.latest
	w.latest = max(w.latest, index)
	w.mu.Unlock()
	var id string
	var process uint64
	if n, _ := fmt.Sscanf(line, "away: id-%s %d", &id, &process); n != 2 || again {
		return
	}
	if n := w.node(id); n != nil && n.process == process && !n.closing.Load() && n.LeaseUntil().After(time.Now()) {
		w.t.Errorf("%s is fenced %s before the end of its lease", id, time.Until(n.LeaseUntil()))
	}
}

// ready waits until all nodes are registered.
func (w *testCluster) ready(nodes ...*testNode) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	for _, n := range nodes {
		if err := n.Registered(ctx); err != nil {
			w.t.Fatalf("%s: %v", n.config.Name, err)
		}
	}
}

func expect(n int) func(*Config) { return func(c *Config) { c.Expect = n } }

// kill stops a node as kill -9 would.
func (n *testNode) kill() {
	n.closing.Store(true)
	n.serves.Store(false)
	n.Node.close()
}

// cut partitions the named nodes from all others.
func (w *testCluster) cut(names string) {
	for from := range w.nodes {
		for to := range w.nodes {
			if strings.Contains(names, from) != strings.Contains(names, to) {
				w.network.Cut(hostOf(from), hostOf(to))
			}
		}
	}
}

func hostOf(name string) string { return fmt.Sprintf("10.0.0.%d", name[0]-'a'+1) }

// three starts nodes a, b and c as a cluster.
func (w *testCluster) three() (a, b, c *testNode) {
	w.t.Helper()
	a, b, c = w.start("a", expect(3)), w.start("b", expect(3)), w.start("c", expect(3))
	w.ready(a, b, c)
	return a, b, c
}

// until waits for a condition to hold.
func (w *testCluster) until(what string, holds func() bool) {
	w.t.Helper()
	for began := time.Now(); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > 5*time.Minute {
			w.t.Fatalf("not within five minutes: %s", what)
		}
	}
}

// leader waits until all given nodes agree on a leader, and returns it.
func (w *testCluster) leader(nodes ...*testNode) *testNode {
	w.t.Helper()
	var leader *testNode
	w.until("a leader", func() bool {
		ids := map[string]bool{}
		for _, n := range nodes {
			ids[n.Status().Leader] = true
			if n.leadershipNow() != nil {
				leader = n
			}
		}
		return len(ids) == 1 && leader != nil && ids[leader.config.ID]
	})
	return leader
}

// others returns nodes without one.
func others(one *testNode, nodes ...*testNode) []*testNode {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *testNode) bool { return n == one })
}

// propose proposes a formatted line.
func (n *testNode) propose(t *testing.T, format string, args ...any) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := n.Propose(ctx, fmt.Appendf(nil, format, args...)); err != nil {
		t.Fatalf("%s: %v", n.config.Name, err)
	}
}

// same waits until all nodes have recorded the same lines, and returns them.
func (w *testCluster) same(nodes ...*testNode) []string {
	w.t.Helper()
	for _, n := range nodes {
		if err := n.Barrier(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
	}
	lines := nodes[0].recorder.lines()
	for _, n := range nodes[1:] {
		if other := n.recorder.lines(); !slices.Equal(lines, other) {
			w.t.Fatalf("%s has\n%q\n%s has\n%q", nodes[0].config.Name, lines, n.config.Name, other)
		}
	}
	return lines
}
