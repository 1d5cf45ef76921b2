package broker

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/block"
	"amqpd/internal/protocol"
)

func TestTap_MatchesOnce(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, c *Broker) {
		source := connectIDClient(t, a, "source")
		source.write("a.b early\n")
		source.listen("sync").write("sync 0\n")
		source.expect("sync 0")
		generation := a.vhost("/").generation()
		d, other := connectIDClient(t, b, "d").listen("a.*", "#.b", "a.b", "a.b"), connectIDClient(t, b, "other").listen("a.b")
		third := connectIDClient(t, c, "third").listen("#")
		source.write("a.b 1\nx 2\na.c 3\n")
		d.expect("a.b 1", "a.c 3")
		third.expect("a.b 1", "x 2", "a.c 3")
		d.do(func(s protocol.Sessions) error {
			for _, key := range []string{"#.b", "a.b", "a.*", "none"} {
				s.Unlisten("amq.topic", key)
			}
			return nil
		}).listen("end")
		source.write("a.b 4\nend 5\n")
		d.expect("end 5")
		other.expect("a.b 1", "a.b 4")
		if a.vhost("/").generation() != generation {
			t.Error("a subscription has emptied the route caches")
		}
		for _, d := range []*idClient{source, d, other, third} {
			_ = d.nc.Close()
		}
		eventually(t, "no tap is left", func() bool {
			return !a.taps.Has("/", "amq.topic") && !b.taps.Has("/", "amq.topic") && !c.taps.Has("/", "amq.topic")
		})
	})
}

func TestTap_AnyPublisher(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, _ *Broker) {
		k, none := dial(t, a).guest(), &amqp.PropertyList{}
		declare := func(name, kind string, args amqp.Table) {
			call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: name, Type: kind, Arguments: args})
		}
		declare("fan", "fanout", nil)
		declare("lost", "direct", amqp.Table{{Key: "alternate-exchange", Value: amqp.LongStr("amq.topic")}})
		declare("later", "x-delayed-message", amqp.Table{{Key: "x-delayed-type", Value: amqp.LongStr("fanout")}})
		for _, x := range []string{"fan", "later"} {
			call[amqp.ExchangeBindOk](k, 1, &amqp.ExchangeBind{Source: x, Destination: "amq.topic"})
		}
		k.durable(1, "other", nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "other", Exchange: "fan"})
		k.publish(1, "fan", "k", none, "the route is cached")
		k.durable(1, "dying", amqp.Table{{Key: "x-message-ttl", Value: amqp.Long(0)}, {Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.topic")}})
		d := connectIDClient(t, b, "d").listen("k", "dying")

		k.confirms(1)
		for _, x := range []string{"fan", "amq.topic", "lost"} {
			k.write(publishing(1, x, "k", true, none, x))
			want[amqp.BasicAck](k, 1) // and no return
			d.expect("k " + x)
		}
		k.write(publishing(1, "amq.topic", "unheard", true, none, "m"))
		want[amqp.BasicReturn](k, 1)
		k.content()
		want[amqp.BasicAck](k, 1)

		k.channel(2)
		k.publish(2, "amq.topic", "to", &amqp.PropertyList{Headers: amqp.Table{{Key: "CC", Value: amqp.ArrayOf(amqp.LongStr("k"), amqp.LongStr("dying"))}}}, "cc")
		d.expect("to cc")
		k.publish(2, "", "dying", none, "dead")
		d.expect("dying dead")
		k.publish(2, "later", "k", &amqp.PropertyList{Headers: amqp.Table{{Key: "x-delay", Value: amqp.Long(1)}}}, "delayed")
		d.expect("k delayed")

		call[amqp.TxSelectOk](k, 2, &amqp.TxSelect{})
		k.publish(2, "amq.topic", "k", none, "rolled back")
		call[amqp.TxRollbackOk](k, 2, &amqp.TxRollback{})
		k.publish(2, "amq.topic", "k", none, "committed")
		call[amqp.TxCommitOk](k, 2, &amqp.TxCommit{})
		d.expect("k committed")

		agent, err := a.As(Actor{User: "guest"}, "/")
		if err != nil {
			t.Fatal(err)
		}
		if p, err := agent.Publish(Message{Exchange: "amq.topic", RoutingKey: "k", Body: []byte("http")}); err != nil || !p.Routed {
			t.Errorf("publish: %+v, %v", p, err)
		}
		d.expect("k http")
		if totals := b.Totals(); totals.Stats[DeliverNoAck] != 8 {
			t.Errorf("%d deliveries are counted", totals.Stats[DeliverNoAck])
		}
		k.bye()
	})
}

func TestTap_OwnExchange(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, _ *Broker) {
		k, d := dial(t, a).guest(), connectIDClient(t, b, "d")
		k.durable(1, "lost", nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "lost", Exchange: "amq.fanout"})
		declare := &amqp.ExchangeDeclare{Exchange: "x", Type: "topic", Arguments: amqp.Table{{Key: "alternate-exchange", Value: amqp.LongStr("amq.fanout")}}}
		call[amqp.ExchangeDeclareOk](k, 1, declare)
		d.do(func(s protocol.Sessions) error { return s.Listen("q", "x", "k") })
		for range 2 { // a tap outlasts its exchange
			k.publish(1, "x", "k", persistent, "tapped")
			k.publish(1, "x", "other", persistent, "lost")
			d.expect("k tapped")
			if m := k.awaitGet(1, "lost"); m.body != "lost" {
				t.Errorf("the alternate exchange got %q", m.body)
			}
			call[amqp.ExchangeDeleteOk](k, 1, &amqp.ExchangeDelete{Exchange: "x"})
			call[amqp.ExchangeDeclareOk](k, 1, declare)
		}
		k.bye()
		put(t, a, meta.DeleteVhost{Name: "/"})
		eventually(t, "no tap is left", func() bool { return !a.taps.Has("/", "x") && !b.taps.Has("/", "x") })
	})
}

func TestTap_AtLeastOnceDeadLetter(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k, d := dial(t, b).guest(), connectIDClient(t, b, "d").listen("q")
	k.durable(1, "q", amqp.Table{
		{Key: "x-queue-type", Value: amqp.LongStr("quorum")}, {Key: "x-message-ttl", Value: amqp.Long(0)},
		{Key: "x-overflow", Value: amqp.LongStr("reject-publish")}, {Key: "x-dead-letter-strategy", Value: amqp.LongStr("at-least-once")},
		{Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.topic")},
	})
	k.publish(1, "", "q", persistent, "dead")
	d.expect("q dead")
	eventually(t, "the dead letter is done", func() bool { return b.DeadLettersConfirmed() == 1 })
	k.bye()
}

func TestTap_GetsNoPreparedMessage(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k, d := dial(t, b).guest(), connectIDClient(t, b, "d").listen("k")
	k.durable(1, "q", amqp.Table{{Key: "x-prepared-messages", Value: amqp.Bool(true)}})
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: "k"})
	k.publish(1, "amq.topic", "k", &amqp.PropertyList{Headers: amqp.Table{{Key: "x-prepare", Value: amqp.LongStr("id")}}}, "undecided")
	k.publish(1, "amq.topic", "k", persistent, "plain")
	d.expect("k plain")
	k.bye()
}

func TestTap_OnAnIsolatedNode(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	b := w.settle(t, 2)[0]
	k, d := dial(t, b).guest(), connectIDClient(t, b, "d").listen("k")
	k.confirms(1)
	w.cutOff(b)
	k.publish(1, "amq.topic", "k", persistent, "heard")
	want[amqp.BasicAck](k, 1)
	d.expect("k heard")
	k.publish(1, "amq.topic", "other", persistent, "may have a queue by now")
	want[amqp.BasicNack](k, 1)
	k.bye()
}

func TestTap_BurstIsNotLost(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, _ *Broker) {
		source, d := connectIDClient(t, a, "source"), connectIDClient(t, b, "d").listen("t.*")
		var burst bytes.Buffer
		for i := range 100_000 {
			fmt.Fprintf(&burst, "t.%d %016d\n", i%10_000, i)
		}
		source.write(burst.String())
		d.expect(strings.Split(strings.TrimSpace(burst.String()), "\n")...)
	})
}

func TestTap_ClientThatDoesNotRead(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, _ *Broker) {
		source, line := connectIDClient(t, a, "source"), "t "+strings.Repeat("x", 1<<20)
		stuck, d := connectIDClient(t, b, "stuck").listen("t", "end"), connectIDClient(t, b, "d").listen("t")
		sent, dropped := 0, uint64(0)
		for ; dropped < 3; _, dropped = b.QueuelessCounts() {
			source.write(line + "\n")
			d.expect(line)
			sent++
		}
		if waiting := stuck.c.(*conn).out.Size(); waiting > tapLimit+int64(len(line))+1 {
			t.Errorf("%d bytes wait for the client", waiting)
		}
		source.write("t sync\n")
		d.expect("t sync")
		eventually(t, "all messages are counted", func() bool {
			delivered, dropped := b.QueuelessCounts()
			return delivered+dropped == uint64(2*(sent+1))
		})
		_, dropped = b.QueuelessCounts()
		for range sent + 1 - int(dropped) {
			stuck.next()
		}
		source.write("end 1\n")
		stuck.expect("end 1")
	})
}

func TestTap_FanOut(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, _ *Broker) {
		var all []*idClient
		for i := range 4 * inlineTaps {
			all = append(all, connectIDClient(t, []*Broker{a, b}[i%2], fmt.Sprint(i)).listen("t"))
		}
		var lines []string
		for i := range 100 {
			lines = append(lines, fmt.Sprint("t ", i))
			all[0].write(lines[i] + "\n")
		}
		lines = append(lines, "t "+strings.Repeat("x", block.Large))
		all[0].write(lines[100] + "\n")
		for _, d := range all {
			if d.expect(lines...); d.lent.Load() != 1 {
				t.Fatalf("the large body was copied for %s", d.id)
			}
		}
	})
}

// BenchmarkTap sends bursts of 50 messages through a subscription without a queue. An operation is a delivery.
func BenchmarkTap(b *testing.B) {
	for _, c := range []struct{ topics, subscribers int }{{1, 1}, {10_000, 1}, {1, 5000}} {
		b.Run(fmt.Sprintf("topics=%d/subscribers=%d", c.topics, c.subscribers), func(b *testing.B) {
			const burst = 50
			node := open(b, Options{})
			source, all := connectIDClient(b, node, "source"), make([]*idClient, c.subscribers)
			for i := range all {
				all[i] = connectIDClient(b, node, fmt.Sprint(i)).listen("site.*.value")
			}
			bursts := make([][]byte, max(c.topics/burst, 1))
			for i := range len(bursts) * burst {
				bursts[i/burst] = fmt.Appendf(bursts[i/burst], "site.%05d.value %016d\n", i%c.topics, i)
			}
			b.ReportAllocs()
			in := make([]byte, len(bursts[0]))
			b.ResetTimer()
			for i := 0; i*burst*len(all) < b.N; i++ {
				_, _ = source.nc.Write(bursts[i%len(bursts)])
				for _, d := range all {
					if _, err := io.ReadFull(d.nc, in); err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
