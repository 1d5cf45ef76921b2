// Package memcluster runs a cluster inside the test process. The network and the clock are simulated, so a
// test can wait for minutes instantly and can cut links between nodes. Nodes are indexed from 0 and
// named amqpd@1, amqpd@2 and so on.
package memcluster

import (
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/store"

	amqp "github.com/rabbitmq/amqp091-go"
)

// timeout is how long Eventually waits, in simulated time.
const timeout = time.Minute

// Cluster is an in-process test cluster.
type Cluster struct {
	T       *testing.T
	Network *cluster.MemoryNetwork
	Brokers []*broker.Broker // nil for a stopped node

	adjust func(i int, o *broker.Options)
	dirs   []string
	logs   []log
	atEnd  []func()
}

// log collects a node's log output.
type log struct {
	mu   sync.Mutex
	text strings.Builder // guarded by mu
}

func (l *log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// Log returns everything that node i has logged.
func (w *Cluster) Log(i int) string {
	l := &w.logs[i]
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Run starts a cluster of size nodes, waits until its Raft voters are elected, and calls test.
func Run(t *testing.T, size int, test func(*Cluster)) {
	t.Helper()
	RunWith(t, size, func(int, *broker.Options) {}, test)
}

// RunWith is Run with a function that changes the options of node i.
func RunWith(t *testing.T, size int, adjust func(i int, o *broker.Options), test func(*Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &Cluster{T: t, Network: cluster.NewMemoryNetwork(), Brokers: make([]*broker.Broker, size), logs: make([]log, size), adjust: adjust}
		w.Network.Delay = time.Millisecond
		for range size {
			w.dirs = append(w.dirs, t.TempDir())
		}
		defer w.end()
		var opening sync.WaitGroup
		for i := range size {
			opening.Go(func() { w.Open(i) })
		}
		opening.Wait()
		if !t.Failed() {
			w.Eventually("all vote", func() bool { return w.Brokers[0].Cluster().Status().Voters == size-(1-size%2) })
			test(w)
		}
	})
}

// Dir returns the data directory of node i.
func (w *Cluster) Dir(i int) string { return w.dirs[i] }

// Host returns the IP address of node i.
func Host(i int) string { return fmt.Sprintf("10.0.0.%d", i+1) }

// Name returns the name of node i.
func Name(i int) string { return fmt.Sprintf("amqpd@%d", i+1) }

// Open starts node i on its existing data directory.
func (w *Cluster) Open(i int) {
	o := broker.Options{
		NodeName: Name(i), DataDir: w.dirs[i], Log: slog.New(slog.NewTextHandler(&w.logs[i], nil)), Sync: store.SyncOS, PasswordHashing: meta.HashSHA256, LoopbackUsers: []string{},
		Join: func(c cluster.Config) (broker.Cluster, error) {
			c.Listen, c.Network, c.Secret, c.Expect = Host(i)+":25672", w.Network.Host(Host(i)), "secret", len(w.Brokers)
			for j := range w.Brokers {
				c.Join = append(c.Join, Host(j)+":25672")
			}
			n, err := cluster.Start(c)
			if err != nil {
				return nil, err
			}
			return n, nil
		},
	}
	w.adjust(i, &o)
	b, err := broker.Open(o)
	if err != nil {
		w.T.Error(err)
		return
	}
	w.Brokers[i] = b
}

// Stop stops node i gracefully.
func (w *Cluster) Stop(i int) {
	if err := w.Brokers[i].Stop(w.T.Context()); err != nil {
		w.T.Error(err)
	}
	w.Brokers[i] = nil
}

// AtEnd registers f to be called at the end of the test, before the nodes stop.
func (w *Cluster) AtEnd(f func()) { w.atEnd = append(w.atEnd, f) }

func (w *Cluster) end() {
	w.Network.Mend()
	for _, f := range w.atEnd {
		f()
	}
	var stopping sync.WaitGroup
	for i, b := range w.Brokers {
		if b != nil {
			stopping.Go(func() { w.Stop(i) })
		}
	}
	stopping.Wait()
	time.Sleep(time.Minute) // lets library timers fire; the clock stops when the test ends
}

// Must fails the test immediately if err is not nil.
func (w *Cluster) Must(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

// Mirror sets a policy that replicates every queue to all nodes.
func (w *Cluster) Mirror() {
	w.T.Helper()
	w.Must(w.Brokers[0].Apply(meta.PutPolicy{Policy: meta.Policy{
		Vhost: "/", Name: "ha", ApplyTo: "queues", Definition: policy.Definition{"ha-mode": "all"},
	}}))
}

// Pass advances simulated time by d.
func (w *Cluster) Pass(d time.Duration) { time.Sleep(d) }

// CutOff isolates node i from all other nodes until Network.Mend is called.
func (w *Cluster) CutOff(i int) {
	for j := range w.Brokers {
		if j != i {
			w.Network.Cut(Host(i), Host(j))
			w.Network.Cut(Host(j), Host(i))
		}
	}
}

// Dial connects a client to node i and opens a channel.
func (w *Cluster) Dial(i int) *amqp.Channel {
	w.T.Helper()
	ch, err := w.Connect(i, nil).Channel()
	w.Must(err)
	return ch
}

// Connect connects a client to node i. properties may be nil.
func (w *Cluster) Connect(i int, properties amqp.Table) *amqp.Connection {
	w.T.Helper()
	address := Host(i) + ":5672"
	if l, err := w.Network.Host(Host(i)).Listen(address); err == nil { // only on the first Dial
		go func() { _ = w.Brokers[i].Serve(l) }()
	}
	c, err := amqp.DialConfig("amqp://guest:guest@"+address, amqp.Config{Properties: properties, Dial: func(_, address string) (net.Conn, error) {
		return w.Network.Host("10.0.1.1").Dial(w.T.Context(), address)
	}})
	w.Must(err)
	return c
}

// Eventually polls ok until it returns true, and fails the test on timeout.
func (w *Cluster) Eventually(what string, ok func() bool) {
	w.T.Helper()
	for end := time.Now().Add(timeout); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			w.T.Fatalf("never: %s", what)
		}
	}
}
