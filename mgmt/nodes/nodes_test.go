package nodes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/test/node/memcluster"
)

// testCluster is a cluster with an All for each node.
type testCluster struct {
	*memcluster.Cluster
	all []*All
}

func inCluster(t *testing.T, size int, test func(*testCluster)) {
	t.Helper()
	memcluster.Run(t, size, func(w *memcluster.Cluster) {
		s := &testCluster{Cluster: w}
		for _, b := range w.Brokers {
			a := New(b)
			w.AtEnd(a.Stop)
			s.all = append(s.all, a)
		}
		test(s)
	})
}

// queue declares a durable queue on a node, with messages.
func (w *testCluster) queue(i int, name string, messages int) {
	w.T.Helper()
	a, err := w.Brokers[i].As(broker.Actor{User: "guest", Via: "http"}, "/")
	if err != nil {
		w.T.Fatal(err)
	}
	if _, err := a.DeclareQueue(amqp.QueueDeclare{Queue: name, Durable: true}); err != nil {
		w.T.Fatal(err)
	}
	for range messages {
		if _, err := a.Publish(broker.Message{RoutingKey: name, Body: []byte("m")}); err != nil {
			w.T.Fatal(err)
		}
	}
}

// shown returns a queue as node i shows it after a Look.
func (w *testCluster) shown(i int, name string) (v broker.QueueView, known bool) {
	w.T.Helper()
	var d *meta.Queue
	w.Eventually("the queue is everywhere", func() (ok bool) {
		d, ok = w.Brokers[i].Definitions().Queue("/", name)
		return ok
	})
	w.all[i].Look(0)
	return w.all[i].Queue(d)
}

func TestAll_QueuesOfOthers(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		for i := range 3 {
			w.queue(i, fmt.Sprint("q", i), i+1)
		}
		for i := range 3 {
			for j := range 3 {
				v, known := w.shown(i, fmt.Sprint("q", j))
				if !known || v.Node != memcluster.Name(j) || v.Ready != j+1 || v.Stats[broker.Publish] != uint64(j+1) || v.LastActive.IsZero() {
					t.Errorf("node %d shows q%d as %+v, %t", i, j, v, known)
				}
			}
			if sum := w.all[i].Totals(); sum.Ready != 6 || sum.Queues != 3 || sum.Stats[broker.Publish] != 6 {
				t.Errorf("node %d has totals %+v", i, sum)
			}
		}
		w.Pass(time.Minute)
		w.queue(1, "new", 0)
		if v, _ := w.shown(0, "new"); time.Since(v.LastActive) > longestPause {
			t.Errorf("a new queue is idle since %v", v.LastActive)
		}
	})
}

func TestAll_ForgetsDeletedExchanges(t *testing.T) {
	inCluster(t, 2, func(w *testCluster) {
		b := w.Brokers[1]
		published := func() bool {
			w.all[0].Look(0)
			return w.all[0].ExchangeStats("/", "x") != broker.Counters{}
		}
		w.Must(b.Apply(meta.PutExchange{Exchange: meta.Exchange{Vhost: "/", Name: "x", Type: "fanout"}}))
		a, err := b.As(broker.Actor{User: "guest", Via: "http"}, "/")
		w.Must(err)
		_, err = a.Publish(broker.Message{Exchange: "x"})
		w.Must(err)
		w.Eventually("the other node has the exchange's counters", published)
		w.Must(b.Apply(meta.DeleteExchange{Vhost: "/", Name: "x"}))
		w.Eventually("it has dropped them", func() bool { return !published() })
	})
}

func TestPeer_ForgetsVhostsDeletedBetweenConnections(t *testing.T) {
	o := &peer{all: new(All)}
	o.apply(&answer{Anew: true, Vhosts: []vhostTotals{{Name: "deleted"}, {Name: "kept"}}}, 0)
	kept := o.vhosts["kept"]
	o.apply(&answer{Anew: true, Vhosts: []vhostTotals{{Name: "kept"}}}, 0)
	if len(o.vhosts) != 1 || o.vhosts["kept"] != kept {
		t.Errorf("the totals are %v", o.vhosts)
	}
}

// The plan of an import would take a queue that looks empty for one that has nothing to lose.
func TestAll_QueueOfNewLeader(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		w.Mirror()
		for _, messages := range []int{5, 0} {
			name := fmt.Sprint("q", messages)
			w.queue(1, name, messages)
			w.Pass(longestPause)
			w.shown(0, name)
			d, _ := w.Brokers[0].Definitions().Queue("/", name)
			w.Must(w.Brokers[1].MoveLead(broker.Actor{User: "guest", Via: "http"}, d, memcluster.Name(2)))
			w.Eventually("the queue has moved", func() bool { return w.all[0].NodeOf(d) == memcluster.Name(2) })
			v, known := w.all[0].Queue(d)
			if known && v.Ready != messages {
				t.Errorf("before its new leader has answered, %s has %d messages", name, v.Ready)
			}
			w.Eventually("the new leader has answered", func() bool {
				v, known = w.shown(0, name)
				return known && v.Ready == messages
			})
		}
	})
}

// An idle queue has statistics again after all nodes have restarted.
func TestAll_EmptyQueueAfterRestart(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		w.Mirror()
		w.queue(1, "q", 0)
		w.Pass(longestPause)
		for i := range w.all {
			w.all[i].Stop()
			w.Stop(i)
			w.Open(i)
			w.all[i] = New(w.Brokers[i])
			w.AtEnd(w.all[i].Stop)
			w.Pass(longestPause)
		}
		for i := range w.all {
			w.Eventually("the queue has statistics", func() bool {
				_, known := w.shown(i, "q")
				return known
			})
		}
	})
}

// VisitQueues reports only those queues of other nodes that have changed.
func TestAll_VisitQueues(t *testing.T) {
	inCluster(t, 2, func(w *testCluster) {
		var cursor Cursor
		visited := func() (names []string) {
			w.Pass(longestPause)
			w.all[0].Look(0)
			cursor = w.all[0].VisitQueues(cursor, func(s *broker.QueueSample) bool {
				names = append(names, fmt.Sprint(s.Name, s.Ready))
				return true
			})
			return names
		}
		w.queue(1, "a", 1)
		w.queue(1, "b", 2)
		for i, want := range []int{2, 0, 1} {
			if i == 2 {
				w.queue(1, "b", 1)
			}
			if got := visited(); len(got) != want || i == 2 && got[0] != "b3" {
				t.Errorf("visit %d found %v", i, got)
			}
		}
	})
}

// The timestamp of the first message arrives with the first Look that wants it.
func TestAll_HeadsOfOthers(t *testing.T) {
	inCluster(t, 2, func(w *testCluster) {
		w.queue(1, "q", 0)
		a, _ := w.Brokers[1].As(broker.Actor{User: "guest"}, "/")
		if _, err := a.Publish(broker.Message{RoutingKey: "q", Properties: amqp.PropertyList{Timestamp: 7}}); err != nil {
			t.Fatal(err)
		}
		w.shown(0, "q")
		d, _ := w.Brokers[0].Definitions().Queue("/", "q")
		if at, ok := w.all[0].Heads().Timestamp(d); at != 7 || !ok {
			t.Errorf("the timestamp is %d, %t", at, ok)
		}
	})
}

// On every node, a consumer of a remote queue is listed once, under its client's node.
func TestAll_ClientsOfOthers(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		w.queue(1, "q", 0)
		w.shown(0, "q")
		ch := w.Dial(0)
		if _, err := ch.Consume("q", "tag", false, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		for i, a := range w.all {
			a.Look(Clients)
			var connections, channels int
			var name string
			a.EachConnection(func(v *broker.ConnectionView) bool { connections++; name = v.Name; return true })
			a.EachChannel(func(*broker.ChannelView) bool { channels++; return true })
			if c, ok := a.Connection(name); connections != 1 || channels != 1 || !ok || c.Node != "amqpd@1" || c.Channels != 1 {
				t.Errorf("node %d shows %d connections, %d channels, %+v", i, connections, channels, c)
			}
			if ch, ok := a.Channel(name + " (1)"); !ok || ch.Consumers != 1 || ch.Node != "amqpd@1" {
				t.Errorf("node %d shows the channel %+v", i, ch)
			}
			for what, list := range map[string][]broker.ConsumerView{"queue": a.QueueConsumers("/", "q"), "channel": a.ConsumersOf(name + " (1)")} {
				if len(list) != 1 || list[0].Tag != "tag" || list[0].Node != "amqpd@1" || list[0].Conn.Name != name {
					t.Errorf("node %d shows consumers of the %s %+v", i, what, list)
				}
			}
			if sum := a.Totals(); sum.Connections != 1 || sum.Channels != 1 || sum.Consumers != 1 {
				t.Errorf("node %d has totals %+v", i, sum)
			}
			if n := a.Churn().ChannelsCreated; n != 1 {
				t.Errorf("node %d counts %d channels", i, n)
			}
		}
		if err := ch.Cancel("tag", false); err != nil {
			t.Fatal(err)
		}
		w.Eventually("the consumer is gone", func() bool { w.all[2].Look(Clients); return len(w.all[2].QueueConsumers("/", "q")) == 0 })
	})
}

// An unresponsive node delays only one Look. Once it is declared down, so are its queues.
func TestAll_NodeDown(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		w.queue(2, "q", 5)
		w.shown(0, "q")
		w.CutOff(2)
		w.Pass(longestPause / 5)
		for _, most := range []time.Duration{lookTimeout, lookTimeout / 10, lookTimeout / 10} {
			began := time.Now()
			v, known := w.shown(0, "q")
			if took := time.Since(began); took > most || !known || v.Ready != 5 {
				t.Errorf("after %v the queue is %+v, %t", took, v, known)
			}
		}
		w.Eventually("the node is taken for gone", func() bool { n, _ := w.all[0].Named("amqpd@3"); return !n.Running })
		if v, known := w.shown(0, "q"); known || v.State != "down" || v.Node != "amqpd@3" {
			t.Errorf("the queue is %+v, %t", v, known)
		}
		d, _ := w.all[0].Definitions().Queue("/", "q")
		if last, at := w.all[0].LastReport(d.ID); last.Ready != 5 || at.IsZero() || w.all[0].IsReported(d.ID) {
			t.Errorf("the last report is %+v, at %v", last, at)
		}
		if sum := w.all[0].Totals(); sum.Ready != 0 || sum.Stats[broker.Publish] != 5 {
			t.Errorf("totals are %+v", sum)
		}
		w.Network.Mend()
		w.Eventually("the node is back", func() bool { v, known := w.shown(0, "q"); return known && v.Ready == 5 })
		if sum := w.all[0].Totals(); sum.Ready != 5 || sum.Stats[broker.Publish] != 5 {
			t.Errorf("totals are %+v", sum)
		}
	})
}

// A node's counters stay in the totals when it restarts.
func TestAll_CountersOutliveProcesses(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		w.queue(2, "q", 5)
		w.shown(0, "q")
		w.all[2].Stop()
		w.Stop(2)
		w.Open(2)
		w.all[2] = New(w.Brokers[2])
		w.AtEnd(w.all[2].Stop)
		w.queue(2, "q", 2)
		w.Eventually("what it counts is seen", func() bool {
			w.all[0].Look(0)
			return w.all[0].Totals().Stats[broker.Publish] == 7
		})
	})
}

// An unresponsive node is reported as silent until it is declared down.
func TestAll_Silent(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		w.CutOff(2)
		w.all[0].Look(Clients)
		if silent := w.all[0].Silent(); !slices.Equal(silent, []string{memcluster.Name(2)}) {
			t.Errorf("%q do not answer", silent)
		}
		w.Eventually("the node is gone", func() bool { return len(w.all[0].Silent()) == 0 })
	})
}

// The plan of an import must not take a queue for empty by an old report.
func TestAll_QueueOfASilentNodeIsStale(t *testing.T) {
	inCluster(t, 3, func(w *testCluster) {
		w.queue(2, "q", 5)
		w.shown(0, "q")
		all := w.all[0]
		d, _ := all.Definitions().Queue("/", "q")
		if all.IsStale(d) {
			t.Error("the state is stale although its node answers")
		}
		w.CutOff(2)
		all.Stale()
		all.Look(0)
		if !all.IsStale(d) {
			t.Error("the state is not stale although its node is silent")
		}
	})
}
