package broker

import (
	"fmt"
	"math/rand/v2"
	"net"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	client091 "github.com/rabbitmq/amqp091-go"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/protocol/amqp091"
)

// A rolling deployment starts and stops members in quick succession, which must leave no partition without one.
// While one member holds a message of a partition, no other may get one.
func TestStream_GroupSurvivesChurn(t *testing.T) {
	t.Parallel()
	const partitions, each, workers = 5, 150, 4
	nodes := new(testCluster).settle(t, 2)
	agent, _ := nodes[0].As(Actor{User: "guest"}, "/")
	if err := agent.CreateSuperStream("s", strings.Fields("0 1 2 3 4"), nil); err != nil {
		t.Fatal(err)
	}
	publisher := dial(t, nodes[0]).guest()
	for i := range partitions {
		publisher.appendTo(fmt.Sprint("s-", i), strings.Repeat("m ", each))
	}
	var mu sync.Mutex
	holder, next, left := map[string]int{}, map[string]int64{}, partitions*each
	process := func(worker int, d client091.Delivery) (done bool) {
		partition, offset := d.Headers["x-stream-partition"].(string), d.Headers[argOffset].(int64)
		mu.Lock()
		if holder[partition] != 0 || offset > next[partition] {
			t.Errorf("worker %d got %s:%d, while %d is next and worker %d holds one", worker, partition, offset, next[partition], holder[partition])
		}
		holder[partition] = worker
		mu.Unlock()
		time.Sleep(100 * time.Microsecond) // the time in which another member could get in
		mu.Lock()
		defer mu.Unlock()
		if holder[partition] = 0; offset == next[partition] {
			next[partition], left = offset+1, left-1
		}
		return left == 0
	}
	finished := make(chan struct{})
	finish := sync.OnceFunc(func() { close(finished) })
	defer time.AfterFunc(testTimeout, finish).Stop()
	var running sync.WaitGroup
	for worker := 1; worker <= workers; worker++ {
		running.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(worker)))
			for live := true; live && !t.Failed(); {
				live = beMember(t, nodes[random.IntN(2)], 1+random.IntN(30), finished, func(d client091.Delivery) {
					if process(worker, d) {
						finish()
					}
				})
			}
		})
	}
	running.Wait()
	if left > 0 {
		t.Fatalf("%d messages were not processed: %v", left, next)
	}
}

// beMember joins the group of the super stream "s", processes n messages and disconnects. It returns false once
// finished is closed.
func beMember(t *testing.T, b *Broker, n int, finished <-chan struct{}, process func(client091.Delivery)) bool {
	mine, theirs := net.Pipe()
	b.start(theirs, amqp091.Protocol())
	defer mine.Close()
	conn, err := client091.Open(mine, client091.Config{SASL: []client091.Authentication{&client091.PlainAuth{Username: "guest", Password: "guest"}}, Vhost: "/"})
	var ch *client091.Channel
	var deliveries <-chan client091.Delivery
	if err == nil {
		ch, err = conn.Channel()
	}
	if err == nil {
		err = ch.Qos(4, 0, false)
	}
	if err == nil {
		deliveries, err = ch.Consume("s", "", false, false, false, false, client091.Table{argGroup: "g", argOffset: "first"})
	}
	if err != nil {
		t.Error(err)
		return false
	}
	for range n {
		select {
		case d := <-deliveries:
			process(d)
			_ = d.Ack(false)
		case <-finished:
			return false
		}
	}
	return true
}

func TestStream_MemberThatDoesNotHandOverIsClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, Options{})
		superStream(t, b)
		first, second := pipe(t, b).guest(), pipe(t, b).guest()
		first.timeout, second.timeout = 2*handoverTimeout, 2*handoverTimeout
		second.appendTo("s-1", "a")
		first.readStream("s", 1, argGroup, "g", argOffset, 0).receives("0:a")
		began := time.Now()
		second.readStream("s", 1, argGroup, "g")
		if closed := first.closed(); !strings.Contains(closed.ReplyText, "handover") || time.Since(began) < handoverTimeout {
			t.Fatalf("after %v: %+v", time.Since(began), closed)
		}
		second.receives("0:a")
		second.bye()
	})
}

// A consumer that has stalled gives up its buffers, and continues in the middle of its chunk.
func TestStream_StalledConsumerContinues(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, Options{})
		k := pipe(t, b).guest().stream("s")
		k.appendTo("s", "a b c")
		k.bye()
		k = pipe(t, b).guest().readStream("s", 1, argOffset, 0)
		tag := k.receives("0:a")
		time.Sleep(2 * time.Second)
		synctest.Wait()
		for _, k := range b.vhost("/").queue("s").stream.reading.Owners() {
			if !reflect.ValueOf(&k.(*streamReader).cursor).Elem().FieldByName("reader").IsNil() {
				t.Error("the consumer still has its reader")
			}
		}
		k.send(1, &amqp.BasicAck{DeliveryTag: tag})
		k.receives("1:b")
		k.bye()
	})
}

func TestStream_RecalledMemberThatCancelsKeepsItsConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, Options{})
		superStream(t, b)
		first, second := pipe(t, b).guest(), pipe(t, b).guest()
		second.timeout = 2 * handoverTimeout
		second.appendTo("s-1", "a")
		first.readStream("s", 1, argGroup, "g", argOffset, 0).receives("0:a")
		second.readStream("s", 1, argGroup, "g")
		time.Sleep(handoverTimeout / 2)
		call[amqp.BasicCancelOk](first, 1, &amqp.BasicCancel{ConsumerTag: "s"})
		second.receives("0:a")
		first.stream("other").bye()
		second.bye()
	})
}

func TestStream_GroupReadsAPartitionAddedWhileItHadNoMember(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	superStream(t, b)
	k := dial(t, b).guest()
	k.appendTo("s-1", "before")
	dial(t, b).guest().readStream("s", 9, argGroup, "g").bye()
	k.stream("s-2")
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "s-2", Exchange: "s", RoutingKey: "2", Arguments: fields("x-stream-partition-order", 2)})
	k.appendTo("s-2", "a")
	member := dial(t, b).guest().readStream("s", 9, argGroup, "g")
	member.receives("0:a")
	k.appendTo("s-1", "b")
	member.receives("1:b")
}

// turns returns the turns of the stream's readers on this node, which must all be members.
func (r *streamRef) turns() (list []streamread.Turn) {
	for _, k := range r.reading.Owners() {
		list = append(list, k.(*streamReader).member.Current())
	}
	return list
}
