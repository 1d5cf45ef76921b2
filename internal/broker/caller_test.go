package broker

import (
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

// A request waits on a node that is cut off. It runs after the partition only if its client is still connected.
func TestLateRequest_NeedsItsClient(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]protocol.Method{
		"purge":           &amqp.QueuePurge{Queue: "q"},
		"delete":          &amqp.QueueDelete{Queue: "q"},
		"unbind":          &amqp.QueueUnbind{Queue: "q", Exchange: "x"},
		"delete exchange": &amqp.ExchangeDelete{Exchange: "x"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := new(testCluster)
			nodes := w.settle(t, 2)
			home := dial(t, nodes[0]).guest()
			home.durable(1, "q", nil)
			call[amqp.ExchangeDeclareOk](home, 1, &amqp.ExchangeDeclare{Exchange: "x", Type: "fanout"})
			call[amqp.QueueBindOk](home, 1, &amqp.QueueBind{Queue: "q", Exchange: "x"})
			home.appendTo("q", "before")
			for _, b := range nodes {
				others := len(connections(b))
				k := sendWhileCutOff(t, b, request)
				_ = k.nc.Close()
				eventually(t, "the disconnect has arrived", func() bool {
					return slices.ContainsFunc(b.connections(), func(c *conn) bool { return !c.connected() })
				})
				w.reach(b, true)
				eventually(t, "the connection ends", func() bool { return len(connections(b)) == others })
			}
			home.publish(1, "x", "", nil, "after")
			call[amqp.TxCommitOk](home, 1, &amqp.TxCommit{})
			home.wantGets("q", "before", "after")

			k := sendWhileCutOff(t, nodes[1], request)
			w.reach(nodes[1], true)
			if _, reply := k.method(); reply.ID() != request.(amqp.Method).ID()+1 {
				t.Errorf("a patient client gets %+v", reply)
			}
		})
	}
}

// sendWhileCutOff returns a client whose request waits for the cluster, and is late.
func sendWhileCutOff(t *testing.T, b *Broker, request protocol.Method) *client {
	n, k := b.cluster.(*testNode), dial(t, b).guest()
	n.cluster.silence(b)
	k.send(1, request)
	eventually(t, "the request waits", func() bool { return n.asking.Load() > 0 })
	for c := range connections(b) {
		c.caller.begin(time.Now().Add(-lateAfter))
	}
	return k
}

// A queue's leader has no lease when it reads a relayed request, as after a short freeze. It cannot tell how old the request is.
func TestLateRequest_LeaderAsksTheClientsNode(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]protocol.Method{"purge": &amqp.QueuePurge{Queue: "q"}, "delete": &amqp.QueueDelete{Queue: "q"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := new(testCluster)
			nodes := w.settle(t, 2)
			leader, other := nodes[0], nodes[1]
			home := dial(t, leader).guest()
			home.durable(1, "q", nil)
			home.appendTo("q", "kept")
			send := func() *client {
				k := dial(t, other).guest()
				w.silence(leader)
				k.send(1, request)
				eventually(t, "the request waits", func() bool { return leader.cluster.(*testNode).asking.Load() > 0 })
				return k
			}

			k := send()
			for c := range connections(other) {
				c.caller.begin(time.Now().Add(-lateAfter))
			}
			_ = k.nc.Close()
			eventually(t, "the client's node has closed the relay", func() bool {
				return slices.ContainsFunc(leader.connections(), func(c *conn) bool { return !c.awaitsAnswers() })
			})
			w.reach(leader, true)
			eventually(t, "the relay ends", func() bool { return len(connections(leader)) == 1 })
			home.wantGets("q", "kept")

			k = send()
			w.reach(leader, true)
			if _, reply := k.method(); reply.ID() != request.(amqp.Method).ID()+1 {
				t.Errorf("a patient client gets %+v", reply)
			}
		})
	}
}

func TestLateRequest_AgentRepeatsADeleteThatIsSentBack(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[0], "q")
	nodes[0].cluster.(*testNode).resumed.Store(new(time.Now()))
	if err := agentOf(t, nodes[1], "guest").DeleteQueue("q", false, false); err != nil {
		t.Error(err)
	}
}

// After a long outage, the queue's leader can have its lease back before the client's node has.
func TestLateRequest_RepeatedByANodeThatIsStillCutOff(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	home, k := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	home.durable(1, "q", nil)
	home.appendTo("q", "purged")
	w.cutOff(nodes[1])
	w.silence(nodes[0])
	k.send(1, &amqp.QueuePurge{Queue: "q"})
	eventually(t, "the request waits", func() bool { return nodes[0].cluster.(*testNode).asking.Load() > 0 })
	w.reach(nodes[0], true)
	if _, reply := k.method(); reply.ID() != amqp.MethodQueuePurgeOk {
		t.Errorf("a patient client gets %+v", reply)
	}
}

// A node that is its cluster's only voter has its lease back before it reads what has waited during its freeze.
func TestCaller_LateJustAfterALapsedLease(t *testing.T) {
	t.Parallel()
	b := new(testCluster).settle(t, 1)[0]
	b.cluster.(*testNode).resumed.Store(new(time.Now().Add(time.Hour))) // recent, however slowly the test runs
	if b.NewCaller(func() bool { return false }).check() == nil {
		t.Error("a request runs without its client")
	}
	b.cluster.(*testNode).resumed.Store(new(time.Now().Add(-lateAfter)))
	if err := b.NewCaller(func() bool { return false }).check(); err != nil {
		t.Errorf("long after the lapse: %v", err)
	}
}

func TestCaller_Check(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, _ *client) {
		gone, there := b.NewCaller(func() bool { return false }), b.NewCaller(func() bool { return true })
		if err := gone.check(); err != nil {
			t.Errorf("a client that does not wait for its answer: %v", err)
		}
		time.Sleep(lateAfter)
		synctest.Wait()
		if gone.check() == nil || there.check() != nil {
			t.Errorf("late requests: %v without the client, %v with it", gone.check(), there.check())
		}
		gone.end()
		if err := gone.check(); err != nil {
			t.Errorf("the cleanup of a connection: %v", err)
		}
		b.peers.fencedAt.Store(new(time.Now()))
		if err := there.check(); !errors.Is(err, cluster.ErrNoLeader) {
			t.Errorf("after a fence: %v", err)
		}
	})
}

// A client sends many requests, and does not wait. None is late because of the time that the others take.
func TestCaller_PipelinedRequestsAreNotLate(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, _ *client) {
		c := &conn{who: Actor{}.For(b.NewCaller(func() bool { return false }))}
		for i := range 5 {
			time.Sleep(lateAfter / 2)
			if err := c.who.caller.check(); err != nil {
				t.Fatalf("request %d: %v", i, err)
			}
			c.noteAnswered()
		}
		time.Sleep(lateAfter)
		c.noteAnswered()
		if c.who.caller.check() == nil {
			t.Error("a request behind a late one runs")
		}
	})
}

func TestMayRemove_Expiry(t *testing.T) {
	for ms, removes := range map[int]bool{1: true, 3: false} {
		if mayRemove(meta.SetQueueArguments{Had: fields("x-expires", 2), Set: fields("x-expires", ms)}) != removes {
			t.Errorf("a change from 2 to %d ms removes: %t", ms, !removes)
		}
	}
}

func TestLateRequest_ProposalIsWithdrawn(t *testing.T) {
	t.Parallel()
	b := new(testCluster).settle(t, 1)[0]
	n := b.cluster.(*testNode)
	n.holds.Store(true)
	defer n.holds.Store(false)
	caller := b.NewCaller(func() bool { return n.asking.Load() == 0 })
	err := b.ApplyFor(Actor{}.For(caller), meta.DeletePolicy{Vhost: "/", Name: "p"})
	if err == nil || n.asking.Load() != 0 {
		t.Errorf("the proposal has waited for its timeout: %v", err)
	}
}

// replyLoser closes a connection in place of the next write after lose is set.
type replyLoser struct {
	net.Conn
	lose *atomic.Bool
}

func (c replyLoser) Write(b []byte) (int, error) {
	if c.lose.Swap(false) {
		_ = c.Close()
	}
	return c.Conn.Write(b)
}

func TestLostReply_PurgeIsNotRepeated(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	home, other := w.open(t, "amqpd@1", t.TempDir()), w.open(t, "amqpd@2", t.TempDir())
	var lose atomic.Bool
	intercept(home, serviceRelay, func(_ cluster.Peer, nc net.Conn) net.Conn { return replyLoser{nc, &lose} })
	declareOn(t, home, "q")
	declareOn(t, home, "deleted")
	k := dial(t, other).guest()
	k.wantPurged(0)
	lose.Store(true)
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "deleted"}) // the definitions tell its outcome
	k.wantPurged(0)
	lose.Store(true)
	k.send(1, &amqp.QueuePurge{Queue: "q"})
	k.wantUnknownOutcome()
}

func (k *client) wantUnknownOutcome() {
	k.t.Helper()
	if end := want[amqp.ChannelClose](k, 1); !strings.Contains(end.ReplyText, "outcome unknown") {
		k.t.Errorf("the channel ends with %q", end.ReplyText)
	}
	k.send(1, &amqp.ChannelCloseOk{})
}

// The messages of a producer that has given up wait in a forwarder. They do not take the numbers of its successor's.
func TestNamedProducer_EndsWithItsClient(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	successor := dial(t, nodes[0]).guest().stream("s", "x-initial-cluster-size", 1)
	crash(nodes[0])
	old := dial(t, nodes[1]).guest()
	old.confirms(1)
	old.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, 1)}, "old")
	old.bye()
	f := nodes[1].peers.forwarders.to(nodes[0].ID())
	eventually(t, "the message is late", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return time.Since(f.waiting[0].acks.Since) >= lateAfter
	})
	revive(nodes[0])
	eventually(t, "the old message has arrived", func() bool { return f.isAcked(1) })
	successor.appendTo("s", "new", headerProducer, "p", headerSequence, 1)
	dial(t, nodes[0]).guest().readStream("s", 1, argOffset, "first").receives("0:new")
}

func TestNamedProducer_EndsWithAFence(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	k := dial(t, nodes[0]).guest().stream("s")
	inSync(t, nodes[0], "s", 3)
	k.confirms(1)
	k.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, 1)}, "1")
	k.awaitConfirms(1, 1)
	fence(t, nodes[1], nodes[0])
	k.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, 2)}, "2")
	want[amqp.BasicNack](k, 1)
}

// A successor gets its last number only after the messages that were on their way.
func TestNamedProducer_QueryWaitsForForwardedMessages(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	dial(t, nodes[0]).guest().stream("s", "x-initial-cluster-size", 1)
	arrived, resume := stallForwards(t, nodes[0])
	old := dial(t, nodes[1]).guest()
	old.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, 7)}, "old")
	<-arrived
	time.AfterFunc(100*time.Millisecond, resume)
	if a := nodes[0].answerQuery(streamQuery{Kind: querySequence, Queue: nodes[0].queue("/", "s").id, Name: "p"}); a.Value != 7 {
		t.Errorf("the answer is %+v", a)
	}
}
