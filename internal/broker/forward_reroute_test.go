package broker

import (
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/plumbing/disk"
)

// queueOnTheSecondNode starts two nodes, of which the second leads queue q.
func queueOnTheSecondNode(t *testing.T) []*Broker {
	t.Helper()
	nodes := new(testCluster).settle(t, 2)
	k := dial(t, nodes[1]).guest()
	k.durable(1, "q", nil)
	k.bye()
	return nodes
}

// While placements change, a held queue still shows its old node. The forwarder must not take that as
// the queue's return, or its messages would be left with a dead node.
func TestForwarder_HoldsWhilePlacesChange(t *testing.T) {
	t.Parallel()
	nodes := queueOnTheSecondNode(t)
	s := &forwarders{m: map[string]*forwarder{}}
	f, r := &forwarder{b: nodes[0], node: nodes[1].node.ID()}, nodes[0].vhost("/").queue("q")
	s.m[f.node] = f
	r.forwarder.Store(f)
	f.holds = map[*queueRef]uint64{r: 1}
	s.move()
	f.releaseHolds()
	if r.forwarder.Load() != f {
		t.Error("the queue was let go of before its place had changed")
	}
	f.moving = false
	f.releaseHolds()
	if r.forwarder.Load() != nil {
		t.Error("the queue is the node's again, and held")
	}
}

// Rerouted messages get no ack from the old node, but the hold on their queue still ends, however its
// placement changes meanwhile.
func TestForwarder_LetsGoOfWhatIsNotThere(t *testing.T) {
	t.Parallel()
	nodes := queueOnTheSecondNode(t)
	r := nodes[0].vhost("/").queue("q")
	tests := []struct {
		name        string
		now, during place // the queue's place before and during the reroute
	}{
		{"places are changing", r.home(), r.home()},
		{"nobody leads the queue for a while", r.home(), place{node: "the one that led it last"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &forwarders{b: nodes[0]}
				f := s.to("the node that led it")
				f.last, f.holds = 1, map[*queueRef]uint64{r: 1}
				r.forwarder.Store(f)
				s.move()
				r.place.Store(&test.during)
				go f.reroute()
				synctest.Wait()
				s.moved()
				synctest.Wait()
				s.move()
				r.place.Store(&test.now)
				s.moved()
				if r.forwarder.Load() != nil {
					t.Error("everything is with the queue's new leader, and the queue is held")
				}
				if n := f.latest(); n != 0 {
					t.Errorf("the next hold would wait for an answer to message %d, which is not there", n)
				}
			})
		})
	}
}

// If a queue moves while the first message to its node is in flight, newer messages wait for that one.
func TestForwarder_HoldsBeforeTheFirstMessage(t *testing.T) {
	t.Parallel()
	nodes := queueOnTheSecondNode(t)
	r := nodes[0].vhost("/").queue("q")
	r.place.Store(&place{node: "the one that led it", led: true})
	nodes[0].peers.forwarders.hold(r)
	if f := r.forwarder.Load(); f == nil || f.node != "the one that led it" {
		t.Error("messages for the new leader do not wait")
	}
}

// The forwarder is created while the placements change. If it let the queue go, newer messages could overtake its own.
func TestForwarder_IsCreatedDuringAMove(t *testing.T) {
	t.Parallel()
	nodes := queueOnTheSecondNode(t)
	s, r := &forwarders{b: nodes[0]}, nodes[0].vhost("/").queue("q")
	r.place.Store(&place{node: "the one that led it", led: true})
	s.move()
	s.hold(r)
	f := r.forwarder.Load()
	f.releaseHolds()
	if r.forwarder.Load() != f {
		t.Error("the queue was let go of before its place had changed")
	}
}

// A queue may move to the publisher's node after a message was routed, for example during its upload.
// Newer messages wait for that one.
func TestForwarder_HoldsAQueueThatHasMovedHere(t *testing.T) {
	t.Parallel()
	b := new(testCluster).settle(t, 2)[0]
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	k.confirms(1)
	q, f := b.queue("/", "q"), b.peers.forwarders.to(b.node.ID())
	f.mu.Lock()
	f.running = true // its goroutine is started below
	f.mu.Unlock()
	m := batchMessage{header: amqp.AppendHeaderPayload(nil, 5, persistent), body: []byte("older"), ttl: -1}
	m.env, _ = amqp.AppendEnvelope(nil, "", "q")
	routed := newBatch(b)
	routed.msgs, routed.remote = []batchMessage{m}, []remoteLink{{q: q.queueRef}}
	routed.forward(false)
	q.mu.Lock()
	if q.barrier == nil || q.barrier.forbids&toPublish == 0 {
		t.Error("newer messages do not wait")
	}
	q.mu.Unlock()
	k.publish(1, "", "q", persistent, "newer")
	f.work.Go(f.run)
	k.awaitConfirms(1, 1)
	if got := drainBodies(k, "q"); len(got) != 2 || got[0] != "older" || got[1] != "newer" {
		t.Errorf("the queue has %q", got)
	}
	k.bye()
}

// Acknowledged messages are not resent after a reconnect.
func TestForwarder_RepeatsWhatIsNotAnswered(t *testing.T) {
	t.Parallel()
	for answered := range uint64(5) {
		f := &forwarder{last: 4, sent: 3}
		payload := make([]byte, forwardChunk/2) // a chunk holds one of these, or two small messages
		for number := range f.last {
			f.append(number+1, 0, []uint64{1}, payload[:len(payload)*int(number%2)])
		}
		if err := f.ack(answered, nil); err != nil {
			t.Fatal(err)
		}
		f.rewind()
		next := answered
		for _, b := range f.unsent() {
			for ; len(b) > 0; b = b[4+binary.BigEndian.Uint32(b):] {
				next++
				number, again := binary.BigEndian.Uint64(b[4:]), b[4+8]&forwardwire.Resent != 0
				if number != next || again != (number <= f.sent) {
					t.Errorf("%d answered: message %d is sent, marked: %t; want %d", answered, number, again, next)
				}
			}
		}
		if next != f.last {
			t.Errorf("%d answered: messages up to %d are sent", answered, next)
		}
	}
}

// Stop does not wait for another node because a client holds messages of a queue that waits for it.
func TestStop_DoesNotWaitForOtherNodes(t *testing.T) {
	t.Parallel()
	b := open(t, Options{DataDir: t.TempDir()})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", persistent, "held")
	if _, ok := k.get(1, "q", false); !ok {
		t.Fatal("nothing to get")
	}
	q := b.queue("/", "q")
	q.mu.Lock()
	q.awaitsForwarded = true
	q.updateBarrier()
	q.mu.Unlock()
	stop(t, b)
}

const littleRoom = 2 << 20

func openWithLittleRoom(t *testing.T) *Broker {
	fs := disk.NewMemoryFS()
	fs.Limit(littleRoom)
	return open(t, Options{DataDir: "/data", FS: fs, SegmentSize: 64 << 10})
}

// rerouteTo reroutes a persistent message of size bytes to the local queue "q", and returns its outcome.
func rerouteTo(t *testing.T, b *Broker, size int) *confirm.Acks {
	f := &forwarder{b: b}
	l := rerouted{queues: []*queueRef{b.vhost("/").queue("q")}, waiter: &ackRange{acks: confirm.NewAcks(f)}}
	l.env, _ = amqp.AppendEnvelope(nil, "", "q")
	l.header, l.body, l.ttl = amqp.AppendHeaderPayload(nil, uint64(size), persistent), make([]byte, size), -1
	l.takeTraits()
	go f.publishAgain([]rerouted{l})
	eventually(t, "the message is answered", l.waiter.acks.Complete)
	return l.waiter.acks
}

func TestForwarder_ReroutesOnlyWhatFitsOnTheDisk(t *testing.T) {
	t.Parallel()
	b := openWithLittleRoom(t)
	dial(t, b).guest().durable(1, "q", nil)
	for _, size := range []int{2 * littleRoom, 100} {
		acks, tooLarge := rerouteTo(t, b, size), size > littleRoom
		if acks.Refused(0) != tooLarge || acks.Unknown.Load() != tooLarge {
			t.Errorf("%d bytes: refused %t, to be retried %t", size, acks.Refused(0), acks.Unknown.Load())
		}
	}
}

// A dead-letter queue that has failed over too waits for the forwarder, which therefore must not wait for it.
func TestForwarder_DoesNotDeadLetterWhileItReroutes(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "dead", nil)
	k.durable(1, "q", append(lettersTo("dead"), fields("x-max-length", 0)...))
	dead := b.queue("/", "dead")
	hold := func(held bool) {
		dead.mu.Lock()
		defer dead.mu.Unlock()
		dead.awaitsForwarded = held
		dead.updateBarrier()
	}
	hold(true)
	rerouteTo(t, b, 100)
	hold(false)
	k.awaitGet(1, "dead")
}

// A queue moves again when only a part of its messages has been rerouted.
func TestForwarder_KeepsTheOrderThroughTwoMoves(t *testing.T) {
	t.Parallel()
	for name, last := range map[string]int{"back": 0, "onward": 2, "to the publisher": 3} {
		t.Run(name, func(t *testing.T) {
			nodes := new(testCluster).settle(t, 4)
			mirrorAll(t, nodes[0])
			dial(t, nodes[0]).guest().durable(1, "q", nil)
			inSync(t, nodes[0], "q", 4)
			s, k := &nodes[3].peers.forwarders, dial(t, nodes[3]).guest()
			first, second := s.to(nodes[0].node.ID()), s.to(nodes[1].node.ID())
			first.running, second.running = true, true // their goroutines are started below
			publish := func(body string) {
				k.publish(1, "", "q", persistent, body)
				call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
			}
			publish("1")
			handOver(t, nodes[0], nodes[1], "q")
			leaderOf(t, nodes)
			first.mu.Lock()
			left, _ := first.extractMoved()
			first.mu.Unlock()
			first.publishAgain(left)
			publish("2")
			handOver(t, nodes[1], nodes[last], "q")
			leaderOf(t, nodes)
			first.work.Go(first.run)
			eventually(t, "the first forwarder is empty", func() bool {
				return first.awaited() == 0 && nodes[3].vhost("/").queue("q").forwarder.Load() != first
			})
			k.publish(1, "", "q", persistent, "3")
			second.work.Go(second.run)
			awaitCounts(t, nodes, 3, 0)
			got := drainBodies(k, "q")
			if !slices.Equal(got, []string{"1", "2", "3"}) {
				t.Errorf("the queue has %q", got)
			}
		})
	}
}

// Messages that went back into their own forwarder would be behind newer ones.
func TestForwarder_IsNeverItsOwnSuccessor(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	dial(t, nodes[0]).guest().durable(1, "q", nil)
	for _, b := range nodes {
		r, f := b.vhost("/").queue("q"), b.peers.forwarders.to(nodes[0].node.ID())
		for range 2 {
			r.rerouting.Store(&rerouting{from: f})
			next := f.successorFor(r)
			if next == f {
				t.Errorf("a forwarder of %s is its own successor", b.NodeName())
			}
			f = next
		}
	}
}
