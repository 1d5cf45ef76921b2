package broker

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
)

const (
	argOffset     = "x-stream-offset"
	argFilter     = "x-stream-filter"
	argUnfiltered = "x-stream-match-unfiltered"
	argGroup      = "x-stream-group"
)

// fields builds a table from keys and values, which are strings, ints, bools or amqp.Values.
func fields(pairs ...any) (t amqp.Table) {
	for i := 0; i < len(pairs); i += 2 {
		v, is := pairs[i+1].(amqp.Value)
		if n, whole := pairs[i+1].(int); whole {
			v = amqp.Long(int64(n))
		} else if on, flag := pairs[i+1].(bool); flag {
			v = amqp.Bool(on)
		} else if !is {
			v = amqp.LongStr(pairs[i+1].(string))
		}
		t = append(t, amqp.Field{Key: pairs[i].(string), Value: v})
	}
	return t
}

// stream declares a stream on channel 1.
func (k *client) stream(name string, args ...any) *client {
	k.t.Helper()
	k.durable(1, name, fields(append(args, "x-queue-type", "stream")...))
	return k
}

// appendTo publishes each body to a queue with the given headers, and waits until they are committed.
func (k *client) appendTo(queue, bodies string, headers ...any) {
	k.t.Helper()
	call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
	for body := range strings.FieldsSeq(bodies) {
		k.publish(1, "", queue, &amqp.PropertyList{Headers: fields(headers...)}, body)
	}
	call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
}

// streamread.Stream starts a consumer on channel 1, whose tag is the stream's name.
func (k *client) readStream(name string, prefetch uint16, args ...any) *client {
	k.t.Helper()
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: prefetch})
	call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: name, ConsumerTag: name, Arguments: fields(args...)})
	return k
}

// receives expects deliveries, each given as offset:body with a ! if it is redelivered. It returns the last tag.
func (k *client) receives(want string) (tag uint64) {
	k.t.Helper()
	for one := range strings.FieldsSeq(want) {
		d := k.deliver(1)
		v, _ := d.properties(k.t).Headers.Get(argOffset)
		offset, _ := v.Int()
		if got := fmt.Sprint(offset, ":", d.body, strings.Repeat("!", oneIf(d.Redelivered))); got != one {
			k.t.Fatalf("got %s, want %s of %q", got, one, want)
		}
		tag = d.DeliveryTag
	}
	return tag
}

// ackAll acknowledges up to a tag.
func (k *client) ackAll(tag uint64) {
	k.t.Helper()
	k.send(1, &amqp.BasicAck{DeliveryTag: tag, Multiple: true})
}

// storedOffset waits until a group's offset is as wanted.
func storedOffset(t testing.TB, leader *Broker, stream, group string, want int64) (o StreamGroup) {
	t.Helper()
	eventually(t, fmt.Sprint("the stored offset is ", want), func() bool {
		v, _ := leader.StreamTracking("/", stream, time.Now().Add(time.Hour))
		for _, o = range v.Groups {
			if o.Name == group {
				return o.Stored && o.Offset == want
			}
		}
		return false
	})
	return o
}

// onEachNode runs f on a single node, and then with the stream "s" led by one node of a cluster and clients on
// another, which has a replica or not.
func onEachNode(t *testing.T, f func(t *testing.T, leader, other *Broker)) {
	t.Run("single", func(t *testing.T) {
		b := open(t, Options{})
		dial(t, b).guest().stream("s")
		f(t, b, b)
	})
	for replicas := 1; replicas <= 1; replicas++ {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			nodes := new(testCluster).settle(t, 2)
			dial(t, nodes[0]).guest().stream("s", "x-initial-cluster-size", replicas)
			f(t, nodes[0], nodes[1])
		})
	}
}

func TestStream_Offsets(t *testing.T) {
	t.Parallel()
	onEachNode(t, func(t *testing.T, _, b *Broker) {
		publisher := dial(t, b).guest()
		publisher.appendTo("s", "a b c")
		publisher.appendTo("s", "d e")
		var readers []*client
		cases := []struct {
			start any
			want  string
		}{
			{"first", "0:a 1:b 2:c 3:d 4:e 5:f 6:g"}, {-1, "0:a"}, {1, "1:b 2:c"}, {6, "6:g"}, {"last", "3:d 4:e 5:f"}, {"next", "5:f"},
			{"1h", "0:a"}, {amqp.Timestamp(0), "0:a"}, {amqp.Timestamp(1 << 62), "5:f"},
		}
		for _, c := range cases {
			readers = append(readers, dial(t, b).guest().readStream("s", 10, argOffset, c.start))
		}
		publisher.appendTo("s", "f g")
		for i, c := range cases {
			readers[i].receives(c.want)
		}
	})
}

func TestStream_PrefetchIsExactInsideAChunk(t *testing.T) {
	t.Parallel()
	onEachNode(t, func(t *testing.T, _, b *Broker) {
		dial(t, b).guest().appendTo("s", "a b c d e")
		k := dial(t, b).guest().readStream("s", 2, argOffset, "first")
		tag := k.receives("0:a 1:b")
		k.send(1, &amqp.BasicNack{DeliveryTag: tag, Requeue: true}) // outside a group this counts as an ack
		k.receives("2:c")
		call[amqp.BasicCancelOk](k, 1, &amqp.BasicCancel{ConsumerTag: "s"})
		k.ackAll(tag + 1)
		k.channel(2) // nothing more has arrived
	})
}

func TestStream_FiltersExactly(t *testing.T) {
	t.Parallel()
	onEachNode(t, func(t *testing.T, _, b *Broker) {
		k := dial(t, b).guest()
		call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
		for _, value := range []string{"red", "green", "", "red", "blue"} {
			p := &amqp.PropertyList{}
			if value != "" {
				p.Headers = fields(headerFilterValue, value)
			}
			k.publish(1, "", "s", p, value)
		}
		call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
		dial(t, b).guest().readStream("s", 9, argOffset, 0, argFilter, "red").receives("0:red 3:red")
		dial(t, b).guest().readStream("s", 9, argOffset, 0, argFilter, amqp.ArrayOf(amqp.LongStr("green"), amqp.LongStr("blue")),
			argUnfiltered, amqp.Bool(true)).receives("1:green 2: 4:blue")
	})
}

func TestStream_NamedProducer(t *testing.T) {
	t.Parallel()
	onEachNode(t, func(t *testing.T, leader, b *Broker) {
		for _, numbers := range [][]int{{0, 1, 5}, {1, 5, 6}} {
			k := dial(t, b).guest()
			k.confirms(1)
			for _, n := range numbers {
				k.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, n)}, strconv.Itoa(n))
			}
			k.awaitConfirms(1, 3)
		}
		dial(t, b).guest().readStream("s", 9, argOffset, 0).receives("0:0 1:1 2:5 3:6")
		if v, _ := leader.StreamTracking("/", "s", time.Now().Add(time.Hour)); v.Producers["p"] != 6 {
			t.Fatalf("got %+v", v)
		}
	})
}

// If a message is lost on its way, a later one must not make its repeat look like a duplicate.
func TestStream_RefusesWhatFollowsALostMessage(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest().stream("s")
	k.confirms(1)
	publish := func(n int) {
		k.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, n)}, "")
	}
	publish(1)
	want[amqp.BasicAck](k, 1)
	c, lost := b.theOnly(t), make(chan struct{})
	c.post(func() {
		c.channels[1].chain(b.vhost("/").queue("s"), []byte("p")).next(2)
		close(lost)
	})
	<-lost
	publish(3)
	want[amqp.BasicNack](k, 1)
	if closed := want[amqp.ChannelClose](k, 1); closed.ReplyCode != amqp.CodePreconditionFailed {
		t.Fatalf("got %+v", closed)
	}
	if v, _ := b.StreamTracking("/", "s", time.Now().Add(time.Hour)); v.Producers["p"] != 1 {
		t.Fatalf("got %+v", v)
	}
}

func TestStream_RollbackDoesNotBreakAProducer(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest().stream("s")
	k.appendTo("s", "a", headerProducer, "p", headerSequence, 1)
	k.publish(1, "", "s", &amqp.PropertyList{Headers: fields(headerProducer, "p", headerSequence, 2)}, "never")
	call[amqp.TxRollbackOk](k, 1, &amqp.TxRollback{})
	k.appendTo("s", "b", headerProducer, "p", headerSequence, 3)
	k.readStream("s", 9, argOffset, 0).receives("0:a 1:b")
}

func TestStream_GroupHandsOver(t *testing.T) {
	t.Parallel()
	onEachNode(t, func(t *testing.T, leader, b *Broker) {
		publisher := dial(t, b).guest()
		publisher.appendTo("s", "old")
		first := dial(t, b).guest().readStream("s", 3, argGroup, "g")
		storedOffset(t, leader, "s", "g", 0)
		second := dial(t, leader).guest().readStream("s", 9, argGroup, "g", argOffset, "first")
		publisher.appendTo("s", "a b c d")
		tag := first.receives("1:a 2:b 3:c")
		first.send(1, &amqp.BasicAck{DeliveryTag: tag}, &amqp.BasicNack{DeliveryTag: tag - 1, Requeue: true})
		first.receives("2:b! 4:d")
		first.send(1, &amqp.BasicReject{DeliveryTag: tag - 2})
		if o := storedOffset(t, leader, "s", "g", 1); o.Lag != 3 || o.Members != 2 {
			t.Fatalf("got %+v", o)
		}
		first.bye()
		second.ackAll(second.receives("2:b 3:c 4:d"))
		storedOffset(t, leader, "s", "g", 4)
	})
}

func TestStream_CancelledMemberKeepsItsTurnUntilItHasSettled(t *testing.T) {
	t.Parallel()
	onEachNode(t, func(t *testing.T, leader, b *Broker) {
		dial(t, b).guest().appendTo("s", "a b c")
		first := dial(t, b).guest().readStream("s", 2, argGroup, "g", argOffset, 0)
		tag := first.receives("0:a 1:b")
		storedOffset(t, leader, "s", "g", -1)
		second := dial(t, b).guest().readStream("s", 9, argGroup, "g")
		call[amqp.BasicCancelOk](first, 1, &amqp.BasicCancel{ConsumerTag: "s"})
		first.ackAll(tag)
		second.receives("2:c")
	})
}

func TestStream_ResetGroup(t *testing.T) {
	t.Parallel()
	onEachNode(t, func(t *testing.T, leader, b *Broker) {
		dial(t, b).guest().appendTo("s", "a b c")
		k := dial(t, b).guest().readStream("s", 9, argGroup, "g", argOffset, 0)
		k.ackAll(k.receives("0:a 1:b 2:c"))
		agent, _ := b.As(Actor{User: "guest"}, "/")
		reset := func() error {
			_, err := agent.ResetGroup("s", "g", protocol.Start{Kind: protocol.StartOffset, At: 1})
			return err
		}
		if err := reset(); err == nil || !strings.Contains(err.Error(), "has members") {
			t.Fatalf("got %v", err)
		}
		k.bye()
		if err := reset(); err != nil {
			t.Fatal(err)
		}
		dial(t, b).guest().readStream("s", 9, argGroup, "g").receives("1:b")
		agent, _ = leader.As(Actor{User: "guest"}, "/")
		page, err := agent.BrowseStream("s", protocol.Start{Kind: protocol.StartOffset, At: 1}, MessageFilter{}, 1, -1)
		list := page.Messages
		if err != nil || len(list) != 1 || list[0].Offset != 1 || string(list[0].Body) != "b" {
			t.Fatalf("got %+v, %v", list, err)
		}
	})
}

func TestStream_SuperStreamIsShared(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	agent, _ := b.As(Actor{User: "guest"}, "/")
	if err := agent.CreateSuperStream("s", []string{"0", "1"}, nil); err != nil {
		t.Fatal(err)
	}
	partition := func(k *client, want string) {
		t.Helper()
		d := k.deliver(1)
		if v, _ := d.properties(t).Headers.Get("x-stream-partition"); !v.Same(amqp.LongStr(want)) {
			t.Fatalf("got partition %v, want %s", v, want)
		}
		k.ackAll(d.DeliveryTag)
	}
	publisher := dial(t, b).guest()
	first := dial(t, b).guest().readStream("s", 9, argGroup, "g")
	publisher.appendTo("s-1", "a")
	partition(first, "s-1")
	second := dial(t, b).guest().readStream("s", 9, argGroup, "g")
	eventually(t, "the second member has a partition", func() bool {
		views := b.QueueConsumers("/", "s-1")
		return len(views) == 2 && views[0].Active != views[1].Active &&
			views[oneIf(views[1].Active)].Conn.Name == second.nc.LocalAddr().String()+" -> "+second.nc.RemoteAddr().String()
	})
	publisher.appendTo("s-0", "b")
	publisher.appendTo("s-1", "c")
	partition(first, "s-0")
	partition(second, "s-1")

	second.bye() // otherwise whichever member finds the new partition first gets its message
	publisher.stream("s-2").appendTo("s-2", "d")
	call[amqp.QueueBindOk](publisher, 1, &amqp.QueueBind{Queue: "s-2", Exchange: "s", RoutingKey: "2", Arguments: fields("x-stream-partition-order", 2)})
	partition(first, "s-2")
	if err := agent.DeleteSuperStream("s"); err != nil {
		t.Fatal(err)
	}
	want[amqp.BasicCancel](first, 1)
	if n := b.Definitions().Counts().Queues; n != 0 {
		t.Fatalf("%d queues are left", n)
	}
}

func TestStream_TakesDeadLettersAndSurvivesARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, Options{DataDir: dir})
	k := dial(t, b).guest().stream("s")
	k.durable(1, "q", fields("x-message-ttl", 0, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "s"))
	k.appendTo("q", "a b", headerProducer, "p", headerSequence, 1) // these headers must not make b a repeat
	reader := dial(t, b).guest().readStream("s", 9, argGroup, "g", argOffset, 0)
	reader.ackAll(reader.receives("0:a 1:b") - 1)
	reader.bye()
	k.bye()
	stop(t, b)
	b = open(t, Options{DataDir: dir})
	dial(t, b).guest().readStream("s", 9, argGroup, "g").receives("1:b")
}

func TestStream_PolicyActsAtOnce(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest().stream("s", "x-stream-max-segment-size-bytes", 1000)
	for range 10 {
		k.appendTo("s", strings.Repeat("x", 1000))
	}
	put(t, b, meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "p", Pattern: "s", ApplyTo: "all", Definition: policy.Definition{"max-length-bytes": int64(5000)}}})
	eventually(t, "old segments are removed", func() bool {
		v, _ := b.Queue("/", "s")
		return v.Stream.FirstOffset > 0 && v.Ready == 10-int(v.Stream.FirstOffset) && b.Totals().Ready == int64(v.Ready)
	})
}

func TestStream_DeleteCancelsReaders(t *testing.T) {
	t.Parallel()
	onEachNode(t, func(t *testing.T, leader, b *Broker) {
		k := dial(t, b).guest().readStream("s", 1)
		eventually(t, "the leader counts the reader", func() bool { v, _ := leader.Queue("/", "s"); return v.Consumers == 1 })
		call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "s", IfUnused: true})
		want[amqp.BasicCancel](k, 1)
	})
}

func TestStream_OffsetAsByteArray(t *testing.T) {
	t.Parallel()
	k := dial(t, open(t, Options{})).guest().stream("s")
	k.appendTo("s", "a")
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1})
	call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: "s", Arguments: amqp.Table{{Key: argOffset, Value: amqp.Binary([]byte("first"))}}})
	if d := k.deliver(1); d.body != "a" {
		t.Errorf("got %q", d.body)
	}
}
