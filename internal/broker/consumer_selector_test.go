package broker

import (
	"bytes"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

const argSelector = protocol.SelectorArgument

func selecting(selector string) *amqp.BasicConsume {
	return &amqp.BasicConsume{Queue: "q", ConsumerTag: "s", Arguments: fields(argSelector, selector)}
}

func TestSelector_AtAnyDepth(t *testing.T) {
	t.Parallel()
	onEachType(t, "classic quorum stream", func(t *testing.T, p *client, b *Broker) {
		for _, body := range []string{"a", "b"} {
			p.appendTo("q", strings.Repeat("x ", 1100), "n", 1)
			p.appendTo("q", body, "n", 2)
			p.appendTo("q", "y", "n", 3)
		}
		args := []any{argSelector, "n > 1", protocol.SQLFilterArgument, "n % 2 = 0"}
		if strings.Contains(t.Name(), "stream") {
			args = append(args, argOffset, "first")
		}
		attach(t, b, true, append(args, protocol.BrowseArgument, true)...).drain(9).gets("a b drained:0")
		k := attach(t, b, false, args...)
		k.drain(9).gets("a b drained:0")
		k.echo(9).gets("echo:0")
		p.appendTo("q", "x")
		p.appendTo("q", "c", "n", 4)
		k.gets("c")
	})
}

func TestSelector_Failover(t *testing.T) {
	t.Parallel()
	for at := range 3 {
		nodes := new(testCluster).settle(t, 3)
		p := dial(t, nodes[0]).guest()
		p.durable(1, "q", replicated(nil))
		p.appendTo("q", "x")
		p.appendTo("q", "a b c", "mine", true)
		attach(t, nodes[at], true, protocol.BrowseArgument, true).drain(9).gets("x a b c drained:0")
		k := attach(t, nodes[at], false, argSelector, "mine")
		k.echo(1).gets("a echo:2")
		handOver(t, nodes[0], nodes[1], "q")
		k.drain(2).gets("b drained:1")
		k.settle(1, protocol.Fail).drain(9).gets("c a!+ drained:0")
		attach(t, nodes[at], false).drain(9).gets("x drained:0") // only overtaken, so a handover does not flag it
	}
}

func TestBrowser_IsNoConsumer(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	p := dial(t, b).guest()
	call[amqp.QueueDeclareOk](p, 1, &amqp.QueueDeclare{Queue: "q", AutoDelete: true, Arguments: fields("x-single-active-consumer", true)})
	p.appendTo("q", "a b")
	browser := attach(t, b, true, protocol.BrowseArgument, true)
	browser.do(func() error { browser.ch.Close(); return nil })
	attach(t, b, false).echo(1).gets("a echo:1")
	attach(t, b, true, protocol.BrowseArgument, true).drain(9).gets("b drained:0")
}

func TestSelector_Refusals(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 1)
	dial(t, nodes[0]).guest().durable(1, "q", nil)
	for why, m := range map[string]protocol.Method{
		"invalid x-selector: unexpected end": selecting("n >"),
		"automatic":                          &amqp.BasicConsume{Queue: "q", Arguments: fields(protocol.BrowseArgument, true)},
	} {
		if e := call[amqp.ChannelClose](dial(t, nodes[0]).guest(), 1, m); e.ReplyCode != 406 || !strings.Contains(e.ReplyText, why) {
			t.Errorf("got %+v, want %q", e, why)
		}
	}
}

func TestJMSTopic_BehindATopicExchange(t *testing.T) {
	t.Parallel()
	k := dial(t, open(t, Options{})).guest()
	k.durable(1, "q", nil)
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "x", Type: "x-jms-topic"})
	call[amqp.ExchangeBindOk](k, 1, &amqp.ExchangeBind{Source: "amq.topic", Destination: "x", RoutingKey: "t"})
	for _, args := range []amqp.Table{fields("rjms_erlang_selector", `{'>',{'ident',<<"n">>},1.5}.`), fields(argSelector, "JMSPriority = 9")} {
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "x", Arguments: args})
	}
	k.publish(1, "amq.topic", "t", &amqp.PropertyList{Headers: fields("n", 1)}, "1")
	k.publish(1, "amq.topic", "t", &amqp.PropertyList{Headers: fields("n", 2)}, "2")
	k.publish(1, "amq.topic", "t", nil, "3")
	k.publish(1, "amq.topic", "t", &amqp.PropertyList{Priority: 9}, "4")
	k.wantDrained([]int{2, 4})
	if e := call[amqp.ChannelClose](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "x", Arguments: fields(argSelector, "(")}); e.ReplyCode != 406 {
		t.Errorf("%+v", e)
	}
}

func TestColdReads_Selector(t *testing.T) {
	t.Parallel()
	b, h := startCold(t, Options{}, nil, func(i int) *amqp.PropertyList {
		return &amqp.PropertyList{DeliveryMode: 2, Headers: fields("n", i)}
	})
	first, second, warm := dial(t, b).guest(), dial(t, b).guest(), dial(t, b).guest()
	call[amqp.BasicConsumeOk](first, 1, selecting("n >= 100"))
	call[amqp.BasicConsumeOk](second, 1, selecting("n BETWEEN 10 AND 59"))
	eventually(t, "a read hangs", func() bool { return h.waiting.Load() > 0 })
	for v := range b.EachConsumer {
		if v.Unscanned != coldMessages {
			t.Errorf("%d messages are shown as unscanned", v.Unscanned)
		}
	}
	warm.appendTo("dead", "7", "n", 7)
	call[amqp.BasicConsumeOk](warm, 1, &amqp.BasicConsume{Queue: "dead", Arguments: fields(argSelector, "n = 7")})
	warm.wantDeliveries([]int{7})
	h.othersGoOn(t, b)
	first.wantDeliveries(interval(100, coldMessages))
	second.wantDeliveries(interval(10, 60))
}

// One operation finds a message behind a million others, which are read from their files.
func BenchmarkSelector_BehindAMillion(b *testing.B) {
	node := open(b, Options{DataDir: b.TempDir()})
	k := dial(b, node).guest()
	k.durable(1, "q", nil)
	message := func(color string) []byte {
		return publishing(1, "", "q", false, &amqp.PropertyList{DeliveryMode: 2, Headers: fields("n", 7, "color", color)}, strings.Repeat("x", 100))
	}
	for range 1000 {
		k.write(bytes.Repeat(message("blue"), 1000))
	}
	k.write(message("red"))
	k.durable(1, "q", nil)
	awaitLog(node)
	node.store.ReleaseMemory()
	for b.Loop() {
		call[amqp.BasicConsumeOk](k, 1, selecting("n > 5 AND color = 'red'"))
		tag := k.deliver(1).DeliveryTag
		call[amqp.BasicCancelOk](k, 1, &amqp.BasicCancel{ConsumerTag: "s"})
		k.send(1, &amqp.BasicReject{DeliveryTag: tag, Requeue: true})
	}
}
