package broker

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mirror"
	"amqpd/store"
)

// forcePromote promotes b for a queue whose node old is fenced, as an operator does.
func forcePromote(t *testing.T, old, b *Broker, vhost, name string) {
	n := old.cluster.(*testNode)
	put(t, b, meta.FenceNode{ID: n.config.ID, Process: n.process})
	view := b.state.View()
	q, _ := view.Queue(vhost, name)
	to, _ := view.Node(b.node.ID())
	put(t, b, view.ForcePromotion(q, to))
}

// awaitSetAside returns the name of the queue that has b's bypassed replica of a queue.
func awaitSetAside(t *testing.T, b *Broker, vhost, name string) string {
	id := b.vhost(vhost).queue(name).id
	eventually(t, "the replica is set aside", func() bool { return !b.state.View().Bypassed(id, b.node.ID()) })
	return meta.RecoveredName(b.state.View().LastID())
}

func TestBypassedQueue_IsSetAside(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	k := dial(t, nodes[1]).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-max-priority", Value: amqp.Long(3)}})
	k.confirms(1)
	for _, body := range []string{"a", "b"} {
		k.publish(1, "", "q", &amqp.PropertyList{DeliveryMode: 2, Priority: 2}, body)
	}
	answers(t, k, 2)
	k.bye()
	stop(t, nodes[1])
	forcePromote(t, nodes[1], nodes[0], "/", "q")
	putPolicy(t, nodes[0], ".*", policy.Definition{"ha-mode": "all", "max-length": int64(1), "message-ttl": int64(0)})
	b := w.open(t, nodes[1].NodeName(), nodes[1].initial.DataDir)
	recovered := awaitSetAside(t, b, "/", "q")
	inSync(t, nodes[0], "q", 2)
	restored := open(t, Options{})
	backUp(t, b).restore(t, restored)
	dial(t, restored).guest().wantGets(recovered, "a", "b")
	k = dial(t, b).guest()
	if d, _ := k.get(1, recovered, true); d.body != "a" {
		t.Errorf("got %q", d.body)
	}
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"})
	k.bye()
	stop(t, b)
	k = dial(t, w.open(t, b.NodeName(), b.initial.DataDir)).guest()
	k.wantGets(recovered, "b")
	k.bye()
}

// Both nodes of a queue fail, and only the one that failed first returns.
func TestBypassedQueue_OutOfSyncIsSetAside(t *testing.T) {
	t.Parallel()
	for _, meanwhile := range []string{"down", "replaced", "removed"} {
		t.Run(meanwhile, func(t *testing.T) {
			t.Parallel()
			w := new(testCluster)
			nodes := w.settle(t, 3)
			survivor, first, last := nodes[0], nodes[1], nodes[2]
			putPolicy(t, last, "q", policy.Definition{"ha-mode": "nodes", "ha-params": []any{first.NodeName(), last.NodeName()}})
			k := dial(t, last).guest()
			k.durable(1, "q", nil)
			inSync(t, last, "q", 2)
			k.confirms(1)
			k.publish(1, "", "q", &amqp.PropertyList{DeliveryMode: 2}, "a")
			answers(t, k, 1)
			k.bye()
			for _, b := range nodes[1:] {
				stop(t, b)
				put(t, survivor, meta.FenceNode{ID: b.node.ID(), Process: b.cluster.(*testNode).process})
				inSync(t, survivor, "q", 1)
			}
			switch meanwhile {
			case "replaced":
				put(t, survivor, meta.ReplaceNode{ID: first.node.ID()})
			case "removed":
				if err := survivor.Forget(t.Context(), nodeActor, first.NodeName(), true); err != nil {
					t.Fatal(err)
				}
			}
			forcePromote(t, last, survivor, "/", "q")
			b := w.open(t, first.NodeName(), first.initial.DataDir)
			k = dial(t, b).guest()
			k.wantGets(awaitSetAside(t, b, "/", "q"), "a")
			k.bye()
		})
	}
}

func TestForcePromotion_OfAnOutdatedReplica(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	b, newer := nodes[0], nodes[1].cluster.(*testNode)
	putPolicy(t, b, "q", policy.Definition{"ha-mode": "all"})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	k.bye()
	stop(t, nodes[1])
	put(t, b, meta.FenceNode{ID: newer.config.ID, Process: newer.process})
	inSync(t, b, "q", 1)
	view := b.state.View().After(meta.RegisterOutdated{RegisterNode: meta.RegisterNode{ID: b.node.ID(), Name: b.NodeName(), Lost: true}})
	q, _ := view.Queue("/", "q")
	to, _ := view.Node(b.node.ID())
	if !view.After(view.ForcePromotion(q, to)).Bypassed(q.ID, newer.config.ID) {
		t.Error("the node with the newer replica would drop it")
	}
}

func TestBypassedStream_IsSetAside(t *testing.T) {
	t.Parallel()
	s := newReplicatedStream(t, 2, smallSegments, amqp.Field{Key: "x-initial-cluster-size", Value: amqp.Long(1)})
	s.publish(0, 50)
	stop(t, s.nodes[0])
	forcePromote(t, s.nodes[0], s.nodes[1], "/", "s")
	s.publish(1, 10)
	s.restart(0)
	recovered := awaitSetAside(t, s.nodes[0], "/", "s")
	k := s.subscribe(0)
	s.expect(k, 50, 60, lossJump-50)
	call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: recovered, Arguments: amqp.Table{{Key: "x-stream-offset", Value: amqp.LongStr("first")}}})
	s.expect(k, 0, 50, 0)
	k.bye()
}

func TestBypassedQueue_StaysInItsVirtualHost(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	put(t, nodes[1], meta.PutVhost{Vhost: meta.Vhost{Name: "v"}})
	agent, _ := nodes[1].As(Actor{Operator: true}, "v")
	if _, err := agent.DeclareQueue(amqp.QueueDeclare{Queue: "q", Durable: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := agent.Publish(Message{RoutingKey: "q", Properties: amqp.PropertyList{DeliveryMode: 2}}); err != nil {
		t.Fatal(err)
	}
	stop(t, nodes[1])
	forcePromote(t, nodes[1], nodes[0], "v", "q")
	b := w.open(t, nodes[1].NodeName(), nodes[1].initial.DataDir)
	if name := awaitSetAside(t, b, "v", "q"); b.queue("v", name) == nil {
		t.Errorf("%s is in another virtual host", name)
	}
}

func TestBypassedQueue_OffersItsDeadLetters(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	k := dial(t, nodes[1]).guest()
	k.durable(1, "source", append(fields("x-queue-type", "quorum", "x-quorum-initial-group-size", 1,
		"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish"), lettersToWork...))
	die(k, 0, 3)
	k.bye()
	stop(t, nodes[1])
	forcePromote(t, nodes[1], nodes[0], "/", "source")
	b := w.open(t, nodes[1].NodeName(), nodes[1].initial.DataDir)
	recovered := awaitSetAside(t, b, "/", "source")
	k = dial(t, b).guest()
	if d, _ := k.get(1, recovered, true); d.body != "0" {
		t.Errorf("got %q", d.body)
	}
	k.bye()
	stop(t, b)
	k = dial(t, w.open(t, b.NodeName(), b.initial.DataDir)).guest()
	k.wantGets(recovered, "1", "2")
	k.bye()
}

func TestForcePromotion_RequestedBeforeTheFence(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	b, old := nodes[0], nodes[1].cluster.(*testNode)
	k := dial(t, nodes[1]).guest()
	k.durable(1, "q", nil)
	k.bye()
	view := nodes[1].state.View()
	q, _ := view.Queue("/", "q")
	to, _ := view.Node(b.node.ID())
	promotion := view.ForcePromotion(q, to)
	if b.Apply(promotion) == nil {
		t.Fatal("a running leader is bypassed")
	}
	stop(t, nodes[1])
	put(t, b, meta.FenceNode{ID: old.config.ID, Process: old.process})
	put(t, b, promotion)
	if !b.state.View().Bypassed(q.ID, old.config.ID) {
		t.Error("the old leader would drop its replica")
	}
}

func TestBypassedQueue_PreparedMessagesSurviveABackup(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	k := dial(t, nodes[1]).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-prepared-messages", Value: amqp.Bool(true)}})
	k.confirms(1)
	k.publish(1, "", "q", withHeaders("x-prepare", "a"), "undecided")
	k.publish(1, "", "q", withHeaders("x-prepare", "b"), "committed")
	k.publish(1, "", "q", withHeaders("x-commit", "b"), "")
	answers(t, k, 3)
	k.bye()
	stop(t, nodes[1])
	forcePromote(t, nodes[1], nodes[0], "/", "q")
	b := w.open(t, nodes[1].NodeName(), nodes[1].initial.DataDir)
	recovered := awaitSetAside(t, b, "/", "q")
	restored := open(t, Options{})
	backUp(t, b).restore(t, restored)
	k = dial(t, restored).guest()
	k.awaitGet(1, recovered)
	k.wantGets(recovered)
	agent, _ := restored.As(Actor{Operator: true}, "/")
	page, err := agent.Browse(BrowseQuery{Queue: recovered, Limit: 10})
	if err != nil || len(page.Messages) != 1 {
		t.Fatalf("got %+v, %v", page, err)
	}
	if _, err := agent.ActOnMessages(recovered, "commit", []uint64{page.Messages[0].Seq}); err != nil {
		t.Fatal(err)
	}
	k.wantGets(recovered, "undecided")
	k.bye()
}

// A starting node sets replicas aside while it drops its local definitions. A recovered queue that loses its number loses its messages.
func TestBypassedQueue_KeepsANumberThatIsStoredDuringTheStart(t *testing.T) {
	t.Parallel()
	b := new(testCluster).settle(t, 1)[0]
	k := dial(t, b).guest()
	var done atomic.Bool
	var dropping sync.WaitGroup
	dropping.Go(func() {
		for !done.Load() {
			b.store.WriteDefinitions([]store.Change{markDataLoss}) // the call then waits for the disk
			if err := b.dropLocalDefinitions(); err != nil {
				t.Error(err)
			}
		}
	})
	const queues = 1000
	for i := range queues {
		k.durable(1, fmt.Sprint(i), nil)
		id := b.state.View().LastID()
		b.mirrors.lockAndRenumber(map[uint64]uint64{id: id})
		b.awaitDurable(b.store.End())
	}
	done.Store(true)
	dropping.Wait()
	numbers := 0
	err := b.store.Definitions(func(key string, value []byte) error {
		if _, _, is := mirror.ParseNumber(key, value); is {
			numbers++
		}
		return nil
	})
	if err != nil || numbers != queues {
		t.Errorf("%d of %d queues have their number: %v", numbers, queues, err)
	}
}
