package broker

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/protocol"
	"amqpd/mirror"
	"amqpd/store"
)

// beginMove starts a handover that cannot finish until the queue's node reaches a majority again.
func (w *testCluster) beginMove(t testing.TB, from, to *Broker, name string) {
	t.Helper()
	w.reach(from, false)
	q := from.queue("/", name)
	eventually(t, "the queue waits for its next leader", func() (closed bool) {
		_ = from.MoveLead(Actor{}, q.def.Load(), to.NodeName())
		q.withLeader(func(_ int64, l *mirror.Leader, _ *mirror.Effects) { closed = l.Closed() })
		return closed
	})
}

// awaitBusy waits until all connections of a node are inside a method.
func awaitBusy(t testing.TB, b *Broker, n int) {
	t.Helper()
	eventually(t, "the clients wait", func() bool {
		busy := 0
		for _, c := range b.connections() {
			if c.flow.busy.Load() || c.isSuspended() {
				busy++
			}
		}
		return busy == n
	})
}

// A method that waits during a handover gets its reply from the next leader.
func TestMoveLead_MethodsThatWait(t *testing.T) {
	t.Parallel()
	asks := []struct{ method, answer protocol.Method }{
		{&amqp.BasicGet{Queue: "q0"}, &amqp.BasicGetOk{}},
		{&amqp.QueueDeclare{Queue: "q1", Passive: true}, &amqp.QueueDeclareOk{}},
		{&amqp.QueueDelete{Queue: "q2", IfEmpty: true}, &amqp.ChannelClose{}},
		{&amqp.BasicConsume{Queue: "q3"}, &amqp.BasicConsumeOk{}},
		{&amqp.QueuePurge{Queue: "q4"}, &amqp.QueuePurgeOk{}},
	}
	for at, name := range []string{"old leader", "new leader", "third node"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := new(testCluster)
			nodes := w.settle(t, 3)
			mirrorAll(t, nodes[0])
			home := dial(t, nodes[0]).guest()
			home.confirms(1)
			var clients []*client
			for i := range asks {
				name := fmt.Sprint("q", i)
				home.durable(1, name, nil)
				home.publish(1, "", name, persistent, "m")
				answers(t, home, uint64(i+1))
				inSync(t, nodes[0], name, len(nodes))
				clients = append(clients, dial(t, nodes[at]).guest())
			}
			for i, k := range clients {
				w.beginMove(t, nodes[0], nodes[1], fmt.Sprint("q", i))
				k.send(1, asks[i].method)
			}
			awaitBusy(t, nodes[0], len(asks))
			w.reach(nodes[0], true)
			for i, k := range clients {
				_, m := k.method()
				if purged, is := m.(*amqp.QueuePurgeOk); is && purged.MessageCount != 1 || fmt.Sprintf("%T", m) != fmt.Sprintf("%T", asks[i].answer) {
					t.Errorf("%T is answered with %T %+v", asks[i].method, m, m)
				}
				_ = k.nc.Close()
			}
			home.bye()
		})
	}
}

// stallReplicas stops replication from a node until resume is called.
func stallReplicas(leader *Broker) (resume func()) {
	n := leader.cluster.(*testNode)
	n.Handle(serviceMirror, func(cluster.Peer, net.Conn) {})
	n.cut()
	return func() { n.Handle(serviceMirror, leader.mirrors.serve) }
}

// bothReplicas holds the arguments of a queue that confirms only when its one replica has the message
// too.
var bothReplicas = amqp.Table{{Key: "x-ha-min-in-sync", Value: amqp.Long(2)}}

// A commit that the replicas never received is completed by the next leader. A purge is not.
func TestFailover_SettlementsThatNoReplicaHas(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	mirrorAll(t, nodes[0])
	k, tx := dial(t, nodes[0]).guest(), dial(t, nodes[0]).guest()
	k.confirms(1)
	for i, name := range []string{"purged", "acked"} {
		k.durable(1, name, bothReplicas)
		k.publish(1, "", name, persistent, "m")
		answers(t, k, uint64(i+1))
	}
	call[amqp.TxSelectOk](tx, 1, &amqp.TxSelect{})
	d, _ := tx.get(1, "acked", false)
	stallReplicas(nodes[0])
	k.send(1, &amqp.QueuePurge{Queue: "purged"})
	tx.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag}, &amqp.TxCommit{})
	for _, name := range []string{"purged", "acked"} {
		eventually(t, "the leader has done its part", func() bool { _, n := nodes[0].queue("/", name).extent(); return n == 0 })
	}
	old := nodes[0].cluster.(*testNode)
	if _, err := nodes[1].cluster.Propose(t.Context(), old.config.Fence(nodes[0].node.ID(), old.process)); err != nil {
		t.Fatal(err)
	}
	k.wantUnknownOutcome()
	if _, n := nodes[1].queue("/", "purged").extent(); n != 1 {
		t.Errorf("%d messages are there after the failed purge", n)
	}
	want[amqp.TxCommitOk](tx, 1)
	if _, n := nodes[1].queue("/", "acked").extent(); n != 0 {
		t.Errorf("%d messages are there behind commit-ok", n)
	}
	k.bye()
	tx.bye()
}

// basic.get waits until the replicas know of its delivery. Meanwhile a handover may start, or a
// replica may never reply.
func TestMirrored_GetThatWaitsForReplicas(t *testing.T) {
	t.Parallel()
	for _, then := range []string{"the leader moves", "the replica stays silent"} {
		t.Run(then, func(t *testing.T) {
			t.Parallel()
			nodes := new(testCluster).settle(t, 2)
			mirrorAll(t, nodes[0])
			k := dial(t, nodes[0]).guest()
			k.durable(1, "q", bothReplicas)
			k.confirms(1)
			k.publish(1, "", "q", persistent, "m")
			answers(t, k, 1)
			resume, q := stallReplicas(nodes[0]), nodes[0].queue("/", "q")
			k.send(1, &amqp.BasicGet{Queue: "q"})
			eventually(t, "the get waits", func() (waits bool) {
				q.withLeader(func(_ int64, l *mirror.Leader, _ *mirror.Effects) { waits = l.Horizon() > mirror.FirstNumber(1) })
				return waits
			})
			if then == "the leader moves" {
				if err := nodes[0].MoveLead(Actor{}, q.def.Load(), nodes[1].NodeName()); err != nil {
					t.Fatal(err)
				}
				resume()
			}
			want[amqp.BasicGetOk](k, 1)
			k.content()
			k.bye()
		})
	}
}

// After a machine crash, a node reports possible data loss to the cluster even if its first restart
// failed to join.
func TestLossIsToldByALaterStart(t *testing.T) {
	t.Parallel()
	fs := disk.NewMemoryFS()
	s, err := store.Open(store.Options{Dir: "data", FS: fs, SegmentSize: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	s.RecoveryDone()
	s.Wait(s.End())
	t.Cleanup(func() { _ = s.Close() })
	var told []bool
	alone := errors.New("nobody is there")
	o := Options{DataDir: "data", SegmentSize: 64 << 10, FS: fs.Crash(func(n int) int { return n - 1 }), Sync: store.SyncInterval, Join: func(c cluster.Config) (Cluster, error) {
		e, err := defs.DecodeEntry(c.Register(1))
		if err != nil {
			t.Fatal(err)
		}
		told = append(told, e.Command.(meta.RegisterNode).Lost)
		return nil, alone
	}}
	for _, sync := range []store.SyncMode{store.SyncInterval, store.SyncAlways} {
		o.Sync = sync
		if _, err := Open(o); !errors.Is(err, alone) {
			t.Fatal(err)
		}
	}
	if !slices.Equal(told, []bool{true, true}) {
		t.Errorf("the starts say that messages may be missing: %t", told)
	}
}
