package broker

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// TestDamagedMessagesGo damages a stored body and removes the message in each way that reads it. The
// other messages arrive, the damaged one is counted, and it leaves nothing in the queue or the store.
func TestDamagedMessagesGo(t *testing.T) {
	t.Parallel()
	dead := amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("dead")}}
	for _, row := range []struct {
		name string
		args amqp.Table
		take func(t *testing.T, b *Broker, k *client)
	}{
		{"deliver", nil, func(t *testing.T, _ *Broker, k *client) {
			call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1})
			k.consume(1, "q", false)
			for _, body := range []string{"one", "three"} {
				d := k.deliver(1)
				if !strings.HasPrefix(d.body, body) {
					t.Errorf("delivered %.10q, not %q", d.body, body)
				}
				k.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag})
			}
		}},
		{"deliver, automatic", nil, func(t *testing.T, _ *Broker, k *client) {
			k.consume(1, "q", true)
			for _, body := range []string{"one", "three"} {
				if d := k.deliver(1); !strings.HasPrefix(d.body, body) {
					t.Errorf("delivered %.10q, not %q", d.body, body)
				}
			}
		}},
		{"get", nil, func(t *testing.T, _ *Broker, k *client) {
			for _, body := range []string{"one", "three"} {
				d, ok := k.get(1, "q", false)
				if !ok || !strings.HasPrefix(d.body, body) {
					t.Errorf("got %.10q, %v", d.body, ok)
				}
				k.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag})
			}
		}},
		{"get by an agent", nil, func(t *testing.T, b *Broker, _ *client) {
			a, err := b.As(Actor{User: "guest", Via: "http"}, "/")
			if err != nil {
				t.Fatal(err)
			}
			if list, err := a.GetMessages("q", 3, -1, SettleAck); err != nil || len(list) != 2 {
				t.Errorf("got %d messages, %v", len(list), err)
			}
		}},
		{"dead letters", append(amqp.Table{{Key: "x-expires", Value: amqp.Long(3_600_000)}}, dead...), func(t *testing.T, b *Broker, k *client) {
			k.durable(1, "dead", nil)
			q := b.queue("/", "q")
			w := b.acquire()
			q.mu.Lock()
			s, _ := q.settings()
			s.MaxLength = 0
			q.core.Configure(w.now, s, &w.fx)
			w.perform(q)
			q.mu.Unlock()
			b.release(w)
			for _, body := range []string{"one", "three"} {
				if d := k.awaitGet(1, "dead"); !strings.HasPrefix(d.body, body) {
					t.Errorf("got %.10q", d.body)
				}
			}
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			dir := t.TempDir()
			b := open(t, Options{DataDir: dir})
			k := dial(t, b).guest()
			k.durable(1, "q", row.args)
			k.confirms(1)
			for _, body := range []string{"one", "damaged", "three"} {
				k.publish(1, "", "q", persistent, strings.Repeat(body+" ", 20))
				want[amqp.BasicAck](k, 1)
			}
			k.bye()
			stop(t, b)
			damage(t, dir, "damaged damaged")

			b = open(t, Options{DataDir: dir})
			k = dial(t, b).guest()
			row.take(t, b, k)
			k.bye()
			nothingLeft(t, b, "q")
			if got := b.DamagedMessages(); got != 1 {
				t.Errorf("%d messages counted as damaged, want one", got)
			}
			stop(t, b)
			b = open(t, Options{DataDir: dir})
			nothingLeft(t, b, "q")
		})
	}
}

// nothingLeft waits until a queue and the store are empty.
func nothingLeft(t *testing.T, b *Broker, queue string) {
	t.Helper()
	eventually(t, "the queue is empty and nothing is held", func() bool {
		v, ok := b.Queue("/", queue)
		return ok && v.Messages() == 0 && v.Persistent == 0 && b.store.Stats().References == 0
	})
	if err := b.store.Verify(); err != nil {
		t.Error(err)
	}
}

// A damaged message in a delayed exchange is dropped.
func TestDamagedDelayedMessageGoes(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest()
		later(k)
		k.confirms(1)
		for _, body := range []string{"damaged", "good"} {
			k.publish(1, "later", "", delay(60_000), strings.Repeat(body+" ", 20))
			want[amqp.BasicAck](k, 1)
		}
		k.bye()
		stop(t, b)
		damage(t, b.initial.DataDir, "damaged damaged")
		b, k = reopen(t, b)
		k.consume(1, "q", true)
		if d := k.deliver(1); !strings.HasPrefix(d.body, "good") {
			t.Errorf("got %.10q", d.body)
		}
		k.bye()
		nothingLeft(t, b, "q")
		if n := b.Delayed(); n != 0 {
			t.Errorf("%d messages are still delayed", n)
		}
	})
}

// damage changes a byte in every segment that contains text. The node may be running.
func damage(t *testing.T, dir, text string) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "log", "*.log"))
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, path := range segments {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if i := bytes.Index(data, []byte(text)); i >= 0 {
			found = true
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err == nil {
				_, err = f.WriteAt([]byte{data[i] ^ 0x20}, int64(i))
				err = errors.Join(err, f.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	if !found {
		t.Fatalf("%q is in no segment", text)
	}
}

// Files that were set aside are logged at start, and shown until they are deleted.
func TestSetAside(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, size := range map[string]int{"damaged/20260101T000000Z/log-1.idx": 100, "consensus/00000001.log.damaged": 20, "consensus/00000003.log": 3} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if found := setAside(dir); found != (SetAside{Files: 2, Octets: 120}) {
		t.Errorf("found %+v", found)
	}
	if err := os.RemoveAll(filepath.Join(dir, "consensus")); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	b := open(t, Options{DataDir: dir, Log: slog.New(slog.NewTextHandler(&log, nil))})
	if v := b.Node(); v.SetAside != (SetAside{Files: 1, Octets: 100}) {
		t.Errorf("shown %+v", v.SetAside)
	}
	stop(t, b)
	if !strings.Contains(log.String(), "files=1 octets=100") {
		t.Errorf("not logged at the start: %s", log.String())
	}
}

// repairRig is a queue q that is replicated on two nodes and has three messages. The second is damaged
// on the leader's disk. The test controls when the other node answers the request for it.
type repairRig struct {
	*testing.T
	cluster       *testCluster
	leader, other *Broker
	k             *client // connected to the leader
	asked, answer chan struct{}
	mayAnswer     func()
	lost          atomic.Bool // the other node does not have it either
}

func newAiling(t *testing.T, arguments ...amqp.Field) *repairRig {
	w := new(testCluster)
	nodes := w.settle(t, 2)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "dead", nil)
	letters := amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-dead-letter-routing-key", Value: amqp.LongStr("dead")}}
	k.durable(1, "q", append(letters, arguments...))
	k.confirms(1)
	transient := &amqp.PropertyList{DeliveryMode: 2, Expiration: "60000"}
	for i, p := range []*amqp.PropertyList{persistent, transient, persistent} {
		k.publish(1, "", "q", p, strings.Repeat([]string{"one ", "damaged ", "three "}[i], 20))
	}
	answers(t, k, 3)
	k.bye()
	inSync(t, nodes[0], "q", len(nodes)) // otherwise no other node could lead it
	stop(t, nodes[0])
	damage(t, nodes[0].initial.DataDir, "damaged damaged")

	a := &repairRig{T: t, cluster: w, other: nodes[1], asked: make(chan struct{}), answer: make(chan struct{})}
	a.mayAnswer = sync.OnceFunc(func() { close(a.answer) })
	a.Cleanup(a.mayAnswer)
	looked := make(chan struct{})
	var questions atomic.Int32
	peer.Answer(a.other.node, serviceMessage, testTimeout, func(m messageRequest) []byte {
		switch questions.Add(1) {
		case 1: // the node scans its replicas at start
			close(looked)
			return nil
		case 2:
			close(a.asked)
		}
		if <-a.answer; a.lost.Load() {
			return nil
		}
		return a.other.mirrors.message(m)
	})
	a.leader = w.open(t, "amqpd@1", nodes[0].initial.DataDir)
	<-looked
	a.lead(a.leader)
	inSync(a, a.leader, "q", len(nodes))
	announced(a, a.leader, "q")
	a.k = dial(t, a.leader).guest()
	a.k.confirms(1)
	return a
}

// lead makes a node the queue's leader.
func (a *repairRig) lead(b *Broker) {
	a.Helper()
	eventually(a, "the node leads", func() bool {
		for _, now := range []*Broker{a.leader, a.other} {
			_ = now.MoveLead(Actor{}, now.vhost("/").queue("q").def.Load(), b.NodeName())
		}
		return b.queue("/", "q") != nil
	})
}

// gets expects the given deliveries in order, and acknowledges them if needed.
func (a *repairRig) gets(noAck bool, bodies ...string) {
	a.Helper()
	for _, body := range bodies {
		d := a.k.deliver(1)
		if marked := body == "damaged"; !strings.HasPrefix(d.body, body) || d.Redelivered != marked {
			a.Errorf("delivered %.10q, redelivered %t, and not %q", d.body, d.Redelivered, body)
		}
		if !noAck {
			a.k.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag})
		}
	}
}

// ends checks that no message is left on any node.
func (a *repairRig) ends() {
	a.Helper()
	a.k.bye()
	for _, b := range []*Broker{a.leader, a.other} {
		eventually(a, "nothing is held", func() bool { return b.store.Stats().References == 0 })
		if err := b.store.Verify(); err != nil {
			a.Error(err)
		}
		if lost := b.DamagedMessages() > 0; lost != (a.lost.Load() && b == a.leader) {
			a.Errorf("%s has lost something: %t", b.NodeName(), lost)
		}
	}
}

// publish publishes a message from another client and waits for its confirm.
func (a *repairRig) publish(body string) {
	a.Helper()
	k := dial(a, a.leader).guest()
	k.confirms(1)
	announced(a, a.leader, "q")
	k.publish(1, "", "q", persistent, body)
	want[amqp.BasicAck](k, 1)
	k.bye()
}

// A queue keeps delivering while a message is being repaired, and delivers that message afterwards.
func TestRepair_QueueContinues(t *testing.T) {
	t.Parallel()
	for name, noAck := range map[string]bool{"acknowledged": false, "automatic": true} {
		t.Run(name, func(t *testing.T) {
			a := newAiling(t)
			a.k.consume(1, "q", noAck)
			a.gets(noAck, "one", "three")
			<-a.asked
			a.publish("four")
			a.gets(noAck, "four")
			eventually(t, "the queue is shown with one message", func() bool { v, _ := a.leader.Queue("/", "q"); return v.Messages() == 1 })
			a.mayAnswer()
			a.gets(noAck, "damaged")
			a.ends()
		})
	}
	t.Run("get", func(t *testing.T) {
		a := newAiling(t)
		for _, body := range []string{"one", "three", ""} {
			if d, ok := a.k.get(1, "q", true); ok != (body != "") || !strings.HasPrefix(d.body, body) {
				t.Errorf("got %.10q, %t; want %q", d.body, ok, body)
			}
		}
		a.mayAnswer()
		if d := a.k.awaitGet(1, "q"); !strings.HasPrefix(d.body, "damaged") || !d.Redelivered {
			t.Errorf("got %.10q in the end, redelivered %t", d.body, d.Redelivered)
		}
		a.ends()
	})
}

// Operations on a queue during a repair have the same result as with an intact message.
func TestRepair_Meanwhile(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name string
		do   func(a *repairRig)
	}{
		{"purge", func(a *repairRig) {
			if n := call[amqp.QueuePurgeOk](a.k, 1, &amqp.QueuePurge{Queue: "q"}).MessageCount; n != 1 {
				a.Errorf("%d messages were purged", n)
			}
			a.mayAnswer()
			a.publish("four")
			a.gets(false, "four")
		}},
		{"deletion", func(a *repairRig) {
			call[amqp.QueueDeleteOk](a.k, 1, &amqp.QueueDelete{Queue: "q"})
			want[amqp.BasicCancel](a.k, 1)
			a.mayAnswer()
		}},
		{"new leader", func(a *repairRig) {
			a.lead(a.other)
			a.gets(false, "damaged")
			a.mayAnswer()
		}},
		{"stop", func(a *repairRig) {
			a.k.bye()
			stop(a, a.leader)
			a.leader = a.other
			a.k = dial(a, a.other).guest()
			a.k.consume(1, "q", false)
			a.gets(false, "damaged")
		}},
		{"expiry", func(a *repairRig) {
			q, t := a.leader.queue("/", "q"), a.leader.acquire()
			d, _ := q.repair.next()
			a.leader.store.Mend(d.pos, a.other.mirrors.message(messageRequest{q.id, d.seq}))
			q.mu.Lock()
			q.core.SetSource(nil) // the message must expire in the one step whose clock is ahead
			q.mu.Unlock()
			t.now += 2 * time.Minute.Milliseconds()
			q.repaired(t, q.repair, &d, nil, nil)
			t.tick()
			a.leader.store.Release(d.pos)
			a.leader.release(t)
			if d := a.k.awaitGet(1, "dead"); !strings.HasPrefix(d.body, "damaged") {
				a.Errorf("the dead letter is %.10q", d.body)
			}
			a.mayAnswer()
		}},
		{"the file is gone", func(a *repairRig) {
			q, t := a.leader.queue("/", "q"), a.leader.acquire()
			d, _ := q.repair.next()
			q.repaired(t, q.repair, &d, a.other.mirrors.message(messageRequest{q.id, d.seq}), nil)
			a.leader.store.Release(d.pos)
			a.leader.release(t)
			a.gets(false, "damaged")
			a.mayAnswer()
		}},
		{"it is lost", func(a *repairRig) {
			a.lost.Store(true)
			a.mayAnswer()
			eventually(a, "the queue is empty", func() bool { v, _ := a.leader.Queue("/", "q"); return v.Messages() == 0 })
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := newAiling(t)
			a.k.consume(1, "q", false)
			a.gets(false, "one", "three")
			<-a.asked
			eventually(a, "the other node knows what is settled", func() (knows bool) {
				a.other.mirrors.Copy(a.other.vhost("/").queue("q").id, func(c *mirror.Copy) { knows = c.Core.Ready() == 1 })
				return knows
			})
			row.do(a)
			a.ends()
		})
	}
}

// A consumer of another node requeues what an earlier leader has delivered, so the message gets a new number without being read.
// The mirror has the only intact copy, under the old number.
func TestRepair_AfterARequeue(t *testing.T) {
	t.Parallel()
	a := newAiling(t, amqp.Field{Key: "x-queue-type", Value: amqp.LongStr("quorum")})
	a.mayAnswer()
	q, batch := a.leader.queue("/", "q"), a.leader.acquire()
	q.mu.Lock()
	q.core.SettleAgain(batch.now, []store.Range{{To: q.core.NextSeq()}}, queue.Requeue, &batch.fx)
	batch.perform(q)
	q.mu.Unlock()
	a.leader.release(batch)
	var bodies []string
	for range 3 {
		bodies = append(bodies, strings.Fields(a.k.awaitGet(1, "q").body)[0])
	}
	if !slices.Contains(bodies, "damaged") {
		t.Errorf("got %v", bodies)
	}
	a.ends()
}

// All nodes stop while a consumer holds the messages, so only the leader's disk has their new numbers. One of the messages is then
// damaged on the node that leads next, which is the old leader or its mirror.
func TestRepair_UnderAnotherNumberAfterARestart(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]int{"the leader has the new number": 0, "the leader has the old number": 1} {
		t.Run(name, func(t *testing.T) {
			w := new(testCluster)
			nodes := w.settle(t, 2)
			k := dial(t, nodes[0]).guest()
			k.durable(1, "q", amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("quorum")}})
			k.confirms(1)
			missing := map[string]bool{"healthy": true, "damaged": true, "short": true}
			for word := range missing {
				k.publish(1, "", "q", persistent, strings.Repeat(word+" ", 20))
			}
			answers(t, k, 3)
			inSync(t, nodes[0], "q", len(nodes))
			k.consume(1, "q", false)
			for range missing {
				k.deliver(1)
			}
			stop(t, nodes[1])
			k.bye()
			stop(t, nodes[0])
			damage(t, nodes[next].initial.DataDir, "damaged damaged")
			other := nodes[1-next]
			leader := w.open(t, nodes[next].NodeName(), nodes[next].initial.DataDir)
			put(t, leader, meta.FenceNode{ID: other.node.ID(), Process: other.cluster.(*testNode).process})
			other = w.open(t, other.NodeName(), other.initial.DataDir)
			if leader.queue("/", "q") == nil {
				t.Fatal("the node with the damage does not lead")
			}

			k = dial(t, leader).guest()
			eventually(t, "all messages have arrived, and no node holds any", func() bool {
				if d, ok := k.get(1, "q", false); ok {
					word := strings.Fields(d.body)[0]
					if !d.Redelivered || word == "short" && !missing[word] {
						t.Errorf("%q came again: %t, flagged: %t", word, !missing[word], d.Redelivered)
					}
					delete(missing, word)
					k.send(1, &amqp.BasicAck{DeliveryTag: d.DeliveryTag})
				}
				return len(missing) == 0 && leader.store.Stats().References+other.store.Stats().References == 0
			})
		})
	}
}

// A repair waits for a node that is down if only that node may have the message.
func TestRepair_NodeComesBack(t *testing.T) {
	t.Parallel()
	a := newAiling(t)
	a.mayAnswer()
	stop(t, a.other)
	a.k.consume(1, "q", false)
	a.gets(false, "one", "three")
	a.publish("four")
	a.gets(false, "four")
	a.other = a.cluster.open(t, "amqpd@2", a.other.initial.DataDir)
	a.gets(false, "damaged")
	a.ends()
}

// The node that has the only intact copy may leave the cluster before anybody consumes the message.
func TestRepair_ScanWaitsForANode(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	mirrorAll(t, nodes[0])
	k := dial(t, nodes[0]).guest()
	k.durable(1, "q", nil)
	k.confirms(1)
	k.publish(1, "", "q", persistent, strings.Repeat("damaged ", 20))
	answers(t, k, 1)
	k.bye()
	inSync(t, nodes[0], "q", len(nodes))
	request := messageRequest{Queue: nodes[0].vhost("/").queue("q").id}
	nodes[0].mirrors.core(request.Queue, func(core *queue.Queue) { request.Seq = core.NextSeq() - 1 })
	stop(t, nodes[0])
	stop(t, nodes[1])
	damage(t, nodes[0].initial.DataDir, "damaged damaged")
	b := w.open(t, "amqpd@1", nodes[0].initial.DataDir)
	eventually(t, "the scan finds the damage", func() bool { return b.store.Stats().Damaged > 0 })
	w.open(t, "amqpd@2", nodes[1].initial.DataDir)
	eventually(t, "the message is repaired", func() bool { return b.mirrors.message(request) != nil })
}

// A new replica is not in sync while it lacks a message that is waiting for repair.
func TestRepair_NewReplica(t *testing.T) {
	t.Parallel()
	a := newAiling(t)
	a.mayAnswer()
	stop(t, a.other)
	third := a.cluster.open(t, "amqpd@3", t.TempDir())
	id := third.vhost("/").queue("q").id
	eventually(t, "the new copy has what can be read", func() (has bool) {
		third.mirrors.Copy(id, func(c *mirror.Copy) { has = c.Core.Ready() == 2 })
		return has
	})
	inSync := func() int { p, _ := third.state.View().Placement(id); return p.InSync.Len() }
	if n := inSync(); n != 1 {
		t.Errorf("%d nodes are in sync", n)
	}
	a.other = a.cluster.open(t, "amqpd@2", a.other.initial.DataDir)
	eventually(t, "all are in sync", func() bool { return inSync() == 3 })
	eventually(t, "the new copy leads", func() bool {
		_ = a.leader.MoveLead(Actor{}, third.vhost("/").queue("q").def.Load(), third.NodeName())
		return third.queue("/", "q") != nil
	})
	k := dial(t, third).guest()
	for _, body := range []string{"one", "damaged", "three"} {
		if d := k.awaitGet(1, "q"); !strings.HasPrefix(d.body, body) {
			t.Errorf("got %.10q, not %q", d.body, body)
		}
	}
	k.bye()
	a.k.bye()
}
