package broker

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	types "amqpd/internal/message/amqp10"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
)

// committing runs f while channel 1 waits for the disk in the commit of one message to q. Channel 2 is open too.
func committing(t *testing.T, f func(t *testing.T, b *Broker, k *client, release func())) {
	t.Helper()
	t.Parallel()
	var slow stalled
	timed(t, Options{SegmentSize: 1 << 20, FS: &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: slow.before}}, func(t *testing.T, b *Broker, k *client) {
		transacted(t, k.guest(), 0)
		k.channel(2)
		release := slow.stall()
		k.send(1, oneMessage, &amqp.TxCommit{})
		synctest.Wait()
		f(t, b, k, release)
	})
}

var oneMessage = raw(publishing(1, "", "q", false, persistent, "m"))

func wantReady(t *testing.T, b *Broker, queue string, n int) {
	t.Helper()
	if ready, _ := b.queue("/", queue).counters(); ready != n {
		t.Errorf("%s has %d messages, want %d", queue, ready, n)
	}
}

func TestTasks_OnlyTheCommittingChannelWaits(t *testing.T) {
	committing(t, func(t *testing.T, b *Broker, k *client, release func()) {
		k.send(1, oneMessage, &amqp.TxCommit{}, oneMessage, &amqp.ChannelClose{})
		call[amqp.BasicQosOk](k, 2, &amqp.BasicQos{})
		k.channel(3)
		wantReady(t, b, "q", 1)
		release()
		want[amqp.TxCommitOk](k, 1)
		want[amqp.TxCommitOk](k, 1)
		want[amqp.ChannelCloseOk](k, 1)
		k.channel(1)
		wantReady(t, b, "q", 2)
	})
}

// The committer sends such a commit's reply. Whatever the channel gets next must still follow it.
func TestTasks_CommitIsAnsweredBeforeLaterFrames(t *testing.T) {
	for name, c := range map[string]struct {
		next  protocol.Method
		reply amqp.MethodID
	}{
		"a method of the codec": {&amqp.ChannelFlow{Active: true}, amqp.MethodChannelFlowOk},
		"basic.get":             {&amqp.BasicGet{Queue: "q"}, amqp.MethodBasicGetOk},
		"a wrong tag":           {&amqp.BasicAck{DeliveryTag: 9}, amqp.MethodChannelClose},
		"a wrong exchange":      {raw(publishing(1, "none", "q", false, persistent, "m")), amqp.MethodChannelClose},
	} {
		t.Run(name, func(t *testing.T) {
			committing(t, func(t *testing.T, _ *Broker, k *client, release func()) {
				k.send(1, c.next)
				call[amqp.BasicQosOk](k, 2, &amqp.BasicQos{})
				release()
				want[amqp.TxCommitOk](k, 1)
				_, m := k.method()
				if m.ID() != c.reply {
					t.Errorf("got %+v", m)
				}
			})
		})
	}
}

func TestTasks_CommitIsAnsweredWhileTheReaderWaitsForRoom(t *testing.T) {
	if inTestCluster() {
		t.Skip("in a cluster the reader answers a commit that settles")
	}
	t.Parallel()
	memory := disk.NewMemoryFS()
	memory.Limit(256 << 20)
	timed(t, Options{SegmentSize: 1 << 20, FS: memory}, func(t *testing.T, b *Broker, k *client) {
		k.timeout = time.Minute
		transacted(t, k.guest(), 1)
		k.channel(2)
		k.get(1, "q", false)
		time.Sleep(2 * renewAfter)
		held := b.store.Hold(1 << 30)
		defer held.Release()
		commit := amqp.TxCommit{}.Append(amqp.BasicAck{DeliveryTag: 1}.Append(nil, 1), 1)
		k.write(append(commit, publishing(2, "", "q", false, persistent, "x")...))
		for ch := uint16(0); ch == 0; { // connection.blocked may come first
			var m amqp.Method
			ch, m = k.method()
			if ch != 0 && m.ID() != amqp.MethodTxCommitOk {
				t.Errorf("got %+v", m)
			}
		}
		wantReady(t, b, "q", 0)
	})
}

// A client that has shut down only its own direction still reads the reply.
func TestTasks_SocketStaysOpenForACommitAfterEOF(t *testing.T) {
	committing(t, func(t *testing.T, b *Broker, k *client, release func()) {
		c := b.theOnly(t)
		k.nc.Close()
		synctest.Wait()
		select {
		case <-c.life.gone:
			t.Error("the socket is closed before the sync")
		default:
		}
		release()
		<-c.life.gone
	})
}

func TestTasks_NoReplyPassesForThatOfALostCommit(t *testing.T) {
	committing(t, func(t *testing.T, b *Broker, k *client, release func()) {
		defer release()
		k.send(1, &amqp.TxCommit{})
		synctest.Wait()
		b.store.Interrupt()
		f, ok := k.frameOrEnd()
		if ok {
			t.Errorf("got %+v", f)
		}
	})
}

func TestTasks_ConnectionCloseFollowsHeldFrames(t *testing.T) {
	committing(t, func(_ *testing.T, _ *Broker, k *client, release func()) {
		k.send(1, oneMessage, &amqp.TxCommit{})
		k.send(0, &amqp.ConnectionClose{})
		synctest.Wait()
		release()
		want[amqp.TxCommitOk](k, 1)
		want[amqp.TxCommitOk](k, 1)
		want[amqp.ConnectionCloseOk](k, 0)
	})
}

func TestTasks_HeldFramesOutlastTheSocket(t *testing.T) {
	committing(t, func(t *testing.T, b *Broker, k *client, release func()) {
		k.send(1, oneMessage, &amqp.TxCommit{})
		k.nc.Close()
		synctest.Wait()
		release()
		time.Sleep(time.Second)
		wantReady(t, b, "q", 2)
		if n := len(b.connections()); n != 0 {
			t.Errorf("%d connections are left", n)
		}
	})
}

func TestTasks_ForcedCloseAnswersTheCommitFirst(t *testing.T) {
	committing(t, func(t *testing.T, b *Broker, k *client, release func()) {
		k.send(1, oneMessage, &amqp.TxCommit{})
		forceClose(b.connections(), amqp.ConnectionForced("shutdown"))
		synctest.Wait()
		release()
		want[amqp.TxCommitOk](k, 1)
		want[amqp.ConnectionClose](k, 0)
		wantReady(t, b, "q", 1)
	})
}

func TestTasks_CommitEndsWhileAnAlarmBlocksTheReader(t *testing.T) {
	committing(t, func(t *testing.T, b *Broker, k *client, release func()) {
		b.SetAlarm(AlarmMemory, true)
		k.publish(2, "", "q", nil, "blocked")
		synctest.Wait()
		release()
		for ch := uint16(0); ch == 0; { // connection.blocked may come first
			var m amqp.Method
			ch, m = k.method()
			if ch != 0 && m.ID() != amqp.MethodTxCommitOk {
				t.Errorf("got %+v", m)
			}
		}
		wantReady(t, b, "q", 1)
	})
}

func TestTasks_HeldMethodsPassABlockedPublish(t *testing.T) {
	committing(t, func(t *testing.T, b *Broker, k *client, release func()) {
		b.SetAlarm(AlarmMemory, true)
		k.send(1, &amqp.BasicGet{Queue: "q"}, &amqp.BasicAck{DeliveryTag: 1}, &amqp.TxCommit{}, oneMessage, &amqp.TxCommit{})
		k.publish(2, "", "q", nil, "blocked")
		synctest.Wait()
		release()
		time.Sleep(time.Second)
		wantReady(t, b, "q", 0)
		b.SetAlarm(AlarmMemory, false)
		time.Sleep(time.Second)
		k.nc.Close() // which would requeue the first message, without its ack
		time.Sleep(time.Second)
		wantReady(t, b, "q", 2)
	})
}

func TestTasks_FloodBehindACommitIsNotRead(t *testing.T) {
	committing(t, func(t *testing.T, b *Broker, k *client, release func()) {
		go func() {
			for range 1000 {
				k.publish(1, "", "q", nil, strings.Repeat("x", 4000))
			}
			k.send(1, &amqp.TxCommit{})
		}()
		synctest.Wait()
		if n := b.theOnly(t).traffic.received.Load(); n > 2<<20 {
			t.Errorf("%d bytes were read", n)
		}
		release()
		want[amqp.TxCommitOk](k, 1)
		want[amqp.TxCommitOk](k, 1)
		wantReady(t, b, "q", 1001)
	})
}

func TestTasks_ShareSyncs(t *testing.T) {
	t.Parallel()
	var syncs atomic.Int32
	count := func(op disk.Op) error {
		syncs.Add(int32(oneIf(op.Kind == disk.OpSync)))
		return nil
	}
	timed(t, Options{SegmentSize: 1 << 20, FS: &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: count}}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", nil)
		var commits, binds []byte
		for ch := uint16(2); ch < 34; ch++ {
			k.channel(ch)
			call[amqp.TxSelectOk](k, ch, &amqp.TxSelect{})
			commits = amqp.TxCommit{}.Append(append(commits, publishing(ch, "", "q", false, persistent, "m")...), ch)
			binds = amqp.QueueBind{Queue: "q", Exchange: "amq.direct", RoutingKey: fmt.Sprint(ch), NoWait: true}.Append(binds, 1)
		}
		syncs.Store(0)
		k.write(commits)
		for range 32 {
			if _, m := k.method(); m.ID() != amqp.MethodTxCommitOk {
				t.Fatalf("got %+v", m)
			}
		}
		k.write(binds)
		call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
		if n := syncs.Load(); n > 6 || b.store.Durable() < b.definedAt() {
			t.Errorf("%d syncs, up to %d of %d", n, b.store.Durable(), b.definedAt())
		}
	})
}

// While the cluster commits nothing, a channel can still repeat a binding.
func TestTasks_RaftHoldsUpOnlyItsChannel(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	k := dial(t, w.settle(t, 2)[0]).guest()
	k.channel(2)
	k.durable(2, "old", nil)
	bind := &amqp.QueueBind{Queue: "old", Exchange: "amq.direct"}
	call[amqp.QueueBindOk](k, 2, bind)
	for _, m := range []protocol.Method{
		&amqp.QueueDeclare{Queue: "q", NoWait: true}, &amqp.ExchangeDeclare{Exchange: "x", Type: "fanout", NoWait: true},
		&amqp.QueueBind{Queue: "q", Exchange: "x", NoWait: true}, &amqp.QueueDelete{Queue: "q", IfEmpty: true, NoWait: true},
	} {
		func() {
			w.turn.Lock()
			defer w.turn.Unlock()
			k.send(1, m, &amqp.BasicQos{})
			call[amqp.QueueBindOk](k, 2, bind)
		}()
		want[amqp.BasicQosOk](k, 1)
	}
	k.bye()
}

// A client cannot know when a method with no-wait is done, so its other channels must not publish past it.
func TestTasks_PublishFollowsNoWaitOfAnotherChannel(t *testing.T) {
	t.Parallel()
	for name, b := range map[string]*Broker{"alone": open(t, Options{}), "cluster": new(testCluster).settle(t, 2)[0]} {
		k := dial(t, b).guest()
		k.channel(2)
		k.confirms(2)
		declare := amqp.QueueDeclare{Queue: "q", Durable: true, NoWait: true}.Append(nil, 1)
		create := amqp.QueueBind{Queue: "q", Exchange: "amq.fanout", NoWait: true}.Append(declare, 1)
		purge := amqp.QueuePurge{Queue: "q", NoWait: true}.Append(nil, 1)
		replace := append(amqp.QueueDelete{Queue: "q", NoWait: true}.Append(nil, 1), create...)
		for i, methods := range [][]byte{create, purge, replace} {
			k.write(append(methods, publishing(2, "amq.fanout", "", false, persistent, "m")...))
			want[amqp.BasicAck](k, 2)
			ok := call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
			if ok.MessageCount != 1 {
				t.Errorf("%s, step %d: the queue has %d messages", name, i, ok.MessageCount)
			}
		}
		k.bye()
	}
}

// The consumer's acknowledgement may be what makes the room.
func TestTasks_CommitDeliversWhileTheReaderWaitsForRoom(t *testing.T) {
	t.Parallel()
	var slow stalled
	memory := disk.NewMemoryFS()
	memory.Limit(256 << 20)
	drive := struct {
		disk.FS
		disk.FreeTeller
	}{&disk.FaultyFS{FS: memory, Before: slow.before}, memory}
	timed(t, Options{SegmentSize: 1 << 20, FS: drive}, func(t *testing.T, b *Broker, k *client) {
		transacted(t, k.guest(), 0)
		k.channel(2)
		k.durable(2, "other", nil)
		consumer := pipe(t, b).guest()
		consumer.consume(1, "q", false)
		time.Sleep(2 * renewAfter) // that flushes its output too
		release := slow.stall()
		k.send(1, oneMessage, &amqp.TxCommit{})
		synctest.Wait()
		const blockedFor = 5 * time.Second
		time.AfterFunc(blockedFor, b.store.Hold(1<<30).Release)
		k.publish(2, "", "other", persistent, "x")
		want[amqp.ConnectionBlocked](k, 0)
		release()
		began := time.Now()
		consumer.deliver(1)
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the delivery came after %v", waited)
		}
		time.Sleep(2 * blockedFor)
		wantReady(t, b, "other", 1)
	})
}

// A commit may wait for the room that another channel is about to make, so only a close must wait for it.
func TestTasks_NoWaitAndNewSecretDoNotWaitForACommit(t *testing.T) {
	committing(t, func(t *testing.T, _ *Broker, k *client, release func()) {
		defer release()
		k.timeout = time.Minute
		k.channel(3)
		k.send(2, &amqp.QueueDeclare{Queue: "empty", NoWait: true})
		purge := amqp.QueuePurge{Queue: "empty", NoWait: true}.Append(nil, 2)
		k.write(amqp.BasicGet{Queue: "empty"}.Append(purge, 3))
		want[amqp.BasicGetEmpty](k, 3)
		call[amqp.ConnectionUpdateSecretOk](k, 0, &amqp.ConnectionUpdateSecret{})
	})
}

// The confirm of a message that is published while its channel closes would go to the next session with that number.
func TestTasks_ParkedMessageIsDroppedWithItsSession(t *testing.T) {
	t.Parallel()
	var slow stalled
	timed(t, Options{SegmentSize: 1 << 20, FS: &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: slow.before}}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", nil)
		k.durable(1, "full", nil)
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "auto", Durable: true, AutoDelete: true})
		k.publish(1, "", "full", nil, strings.Repeat("x", 2000))
		synctest.Wait()
		err := b.Apply(meta.PutVhostLimit{Vhost: "/", Limit: meta.Limit{Name: meta.MaxStoredBytes, Value: 1000}})
		if err != nil {
			t.Fatal(err)
		}

		mine, theirs := net.Pipe()
		b.start(theirs, amqp10.Protocol(amqp10.Options{User: "guest", Password: "guest"}))
		go func() { _, _ = io.Copy(io.Discard, mine) }()
		other := newClient(t, mine)
		other.timeout = 0
		begin := frame.Begin{IncomingWindow: 1, HandleMax: 1}
		source := frame.Terminus{Kind: frame.KindSource, Address: "/queues/auto"}
		target := frame.Terminus{Kind: frame.KindTarget, Address: "/queues/q"}
		body := types.Append(types.AppendDescriptor(nil, types.SectionData), []byte("m"))
		frames := frame.Append([]byte(frame.HeaderSASL), 0, frame.KindInit, types.Symbol("ANONYMOUS"))
		frames = frame.Append(append(frames, frame.HeaderAMQP...), 0, frame.KindOpen, "container")
		frames = begin.Append(frames, 0)
		frames = (&frame.Attach{Name: "in", Receiver: true, Source: source.Encode()}).Append(frames, 0)
		frames = (&frame.Attach{Name: "out", Handle: 1, Target: target.Encode()}).Append(frames, 0)
		other.write((&frame.Transfer{Handle: 1, ID: frame.Some(0)}).Append(frames, 0, body, nil))
		time.Sleep(10 * time.Second)

		release := slow.stall() // the end waits for the deletion of the auto-delete queue
		other.write(begin.Append(frame.Append(nil, 0, frame.KindEnd), 0))
		synctest.Wait()
		k.get(1, "full", true)
		time.Sleep(10 * time.Second)
		release()
		time.Sleep(time.Second)
		wantReady(t, b, "q", 0)
		if b.vhost("/").queue("auto") != nil {
			t.Error("the session has not had its consumer")
		}
	})
}

// Each round ends the connection at another point, while all its channels wait for Raft or for the other node.
func TestTasks_EndOfConnectionLeavesNothing(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[1], "far")
	b := nodes[0]
	for round := range 12 {
		k := dial(t, b).guest()
		var frames []byte
		for ch := uint16(2); ch < 6; ch++ {
			k.channel(ch)
			name := fmt.Sprint("own", ch)
			for _, m := range []protocol.Method{
				&amqp.QueueDeclare{Queue: name, Exclusive: true}, &amqp.QueueBind{Queue: name, Exchange: "amq.fanout"},
				&amqp.BasicConsume{Queue: "far"}, &amqp.TxSelect{}, raw(publishing(ch, "", name, false, persistent, "m")),
				&amqp.TxCommit{}, &amqp.QueuePurge{Queue: name}, &amqp.ChannelClose{},
			} {
				frames = m.Append(frames, ch)
			}
		}
		k.write(frames)
		for range 2 * round {
			k.method()
		}
		if round%2 == 0 {
			forceClose(b.connections(), amqp.ConnectionForced("shutdown"))
		}
		k.nc.Close()
		eventually(t, "the connection and its consumers are gone", func() bool {
			_, consumers := nodes[1].queue("/", "far").counters()
			return len(b.connections())+consumers == 0
		})
		for ch := 2; ch < 6; ch++ {
			if b.vhost("/").queue(fmt.Sprint("own", ch)) != nil {
				t.Fatalf("round %d: the queue of channel %d is left", round, ch)
			}
		}
	}
}

func TestTasks_SilentNodeHoldsUpOnlyItsChannel(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	declareOn(t, nodes[1], "far")
	freeze(nodes[1])
	k := dial(t, nodes[0]).guest()
	transacted(t, k, 0)
	k.channel(2)
	call[amqp.TxSelectOk](k, 2, &amqp.TxSelect{})
	k.publish(2, "", "far", persistent, "m")
	k.send(2, &amqp.TxCommit{})
	k.send(1, oneMessage)
	call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
	nodes[0].node.EndWaits()
	want[amqp.ChannelClose](k, 2)
	k.bye()
}

// isSuspended reports whether channel 1 waits in a task. A reader that is blocked does not answer.
func (c *conn) isSuspended() bool {
	answer := make(chan bool, 1)
	c.post(func() { answer <- c.tasks.Suspended(1) })
	select {
	case is := <-answer:
		return is
	case <-time.After(100 * time.Millisecond):
		return false
	}
}
