package broker

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/parttest"
	"amqpd/internal/message"
	"amqpd/internal/protocol"
)

// creditClient is a codec with one consumer of the queue "q", which has link credit. It describes its output in events.
type creditClient struct {
	discardCodec
	t      testing.TB
	c      protocol.Conn
	ch     *channel
	opened chan error
	events chan string
	pauses atomic.Bool // at each delivery
	serial uint64
}

func attach(t testing.TB, b *Broker, noAck bool, args ...any) *creditClient {
	t.Helper()
	mine, theirs := parttest.TCPPair(t)
	t.Cleanup(func() { _ = mine.Close() })
	k := &creditClient{t: t, opened: make(chan error, 1), events: make(chan string, 10_000)}
	b.start(theirs, protocol.Protocol{Name: "credit", NewCodec: func(c protocol.Conn) protocol.Codec { k.c = c; return k }})
	_, _ = mine.Write([]byte{0})
	if err := receive(t, k.opened); err != nil {
		t.Fatal(err)
	}
	args = append(args, protocol.CreditArgument, true)
	k.do(func() error {
		return k.ch.Do(&amqp.BasicConsume{Queue: "q", ConsumerTag: "link", NoAck: noAck, Arguments: fields(args...)})
	})
	return k
}

func (k *creditClient) Decode(b []byte) (protocol.Progress, error) {
	if len(b) > 0 {
		_ = k.c.Login("PLAIN", []byte("\x00guest\x00guest"))
		_ = k.c.Open("/", protocol.Client{Encoded: true})
		ch, err := k.c.Channel(1)
		k.ch, _ = ch.(*channel)
		k.opened <- err
	}
	return protocol.Progress{Used: len(b)}, nil
}

func (k *creditClient) Close(*amqp.Error) { k.c.Close(nil, 0) }

// AppendDelivery reports a body, with a ! if it is redelivered, a + for each failure, and its header x-note.
func (k *creditClient) AppendDelivery(b []byte, _ uint16, d *protocol.Delivery) []byte {
	if k.pauses.Load() {
		k.ch.Pause()
	}
	if d.Encoded != nil {
		k.events <- string(d.Encoded[len(d.Encoded)-1:])
		return b
	}
	note, _ := amqp.Lookup(message.Properties(d.Header).Headers, "x-note")
	k.events <- string(d.Body) + strings.Repeat("!", oneIf(d.Redelivered)) + strings.Repeat("+", int(d.Failures)) + string(note.Data)
	return b
}

func (k *creditClient) AppendMethod(b []byte, _ uint16, m protocol.Method) []byte {
	if r, is := m.(*protocol.FlowReport); is {
		k.events <- fmt.Sprint([]string{"echo:", "drained:"}[oneIf(r.Drained)], r.Available)
	}
	return b
}

func (k *creditClient) do(f func() error) *creditClient {
	k.t.Helper()
	done := make(chan error, 1)
	k.c.Post(func() { done <- f() })
	if err := receive(k.t, done); err != nil {
		k.t.Fatal(err)
	}
	return k
}

func (k *creditClient) flow(f protocol.Flow) *creditClient {
	k.serial++
	f.Consumer, f.Serial = "link", k.serial
	return k.do(func() error { return k.ch.Flow(f) })
}

func (k *creditClient) echo(upTo uint64) *creditClient {
	return k.flow(protocol.Flow{UpTo: upTo, Echo: true})
}

func (k *creditClient) drain(upTo uint64) *creditClient {
	return k.flow(protocol.Flow{UpTo: upTo, Drain: true})
}

func (k *creditClient) settle(tag uint64, how protocol.Settlement, annotations ...any) *creditClient {
	return k.do(func() error { return k.ch.Modify(tag, how, fields(annotations...)) })
}

func (k *creditClient) resume() *creditClient {
	return k.do(func() error { k.ch.Resume(); return nil })
}

func (k *creditClient) gets(events string) {
	k.t.Helper()
	for want := range strings.FieldsSeq(events) {
		if got := receive(k.t, k.events); got != want {
			k.t.Fatalf("got %s, want %s of %q", got, want, events)
		}
	}
}

// onEachType runs f for a queue "q" of each type. b is its leader, or another node.
func onEachType(t *testing.T, types string, f func(t *testing.T, publisher *client, b *Broker)) {
	nodes := new(testCluster).settle(t, 3)
	for kind := range strings.FieldsSeq(types) {
		for i, b := range nodes {
			t.Run(fmt.Sprint(kind, i), func(t *testing.T) {
				k, args := dial(t, nodes[0]).guest(), fields("x-queue-type", kind)
				if kind == "stream" { // one node has no replica
					args = args.With("x-initial-cluster-size", amqp.Long(2))
				}
				k.durable(1, "q", args)
				defer call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"})
				f(t, k, b)
			})
		}
	}
}

func TestCredit_DrainAndEcho(t *testing.T) {
	t.Parallel()
	for _, noAck := range []bool{false, true} {
		onEachType(t, "classic quorum stream", func(t *testing.T, p *client, b *Broker) {
			k := attach(t, b, noAck)
			k.drain(9).gets("drained:0")
			p.appendTo("q", "a b c d e")
			k.echo(0).gets("echo:5")
			k.echo(2).gets("a b echo:3")
			k.echo(2).gets("echo:3")
			k.drain(3).gets("c drained:2")
			k.echo(9).gets("d e echo:0")
			k.echo(6).gets("echo:0")
			p.appendTo("q", "f g")
			k.gets("f")
			k.drain(9).gets("g drained:0")
		})
	}
}

func TestCredit_Pause(t *testing.T) {
	t.Parallel()
	onEachType(t, "classic quorum stream", func(t *testing.T, p *client, b *Broker) {
		k := attach(t, b, false)
		k.pauses.Store(true)
		p.appendTo("q", "a")
		k.echo(9).gets("a echo:0")
		k.echo(9).gets("echo:0") // the queue's node has the pause by now
		p.appendTo("q", "b c")
		k.echo(9).gets("echo:2")
		k.pauses.Store(false)
		k.drain(9).resume().gets("b c drained:0")
	})
}

func TestCredit_Failures(t *testing.T) {
	t.Parallel()
	onEachType(t, "classic quorum", func(t *testing.T, p *client, b *Broker) {
		p.appendTo("q", "a")
		k := attach(t, b, false)
		k.echo(9).gets("a echo:0")
		k.settle(1, protocol.Release).gets("a!")
		k.settle(2, protocol.Fail).gets("a!+")
		k.settle(3, protocol.Release).gets("a!+")
		p.appendTo("q", "b")
		k.gets("b")
		k.do(func() error { k.ch.Close(); return nil })
		attach(t, b, false).drain(9).gets("a!++ b!+ drained:0")
	})
}

func TestCredit_Failover(t *testing.T) {
	t.Parallel()
	for at := range 3 {
		nodes := new(testCluster).settle(t, 3)
		p := dial(t, nodes[0]).guest()
		p.durable(1, "dead", nil)
		p.durable(1, "q", replicated(append(lettersTo("dead"), fields("x-delivery-limit", 0)...)))
		p.appendTo("q", "a b")
		k := attach(t, nodes[at], false)
		k.echo(4).gets("a b echo:0")
		k.settle(1, protocol.Release, "x-note", "=1").gets("a!=1")
		handOver(t, nodes[0], nodes[1], "q")
		p.appendTo("q", "c d")
		k.gets("c")
		k.echo(4).gets("echo:1")
		k.settle(3, protocol.Release).drain(5).gets("a!=1 drained:1")
		k.settle(5, protocol.Discard, "x-note", "last", "plain", "ignored")
		headers := p.awaitGet(1, "dead").properties(t).Headers
		note, _ := headers.Get("x-note")
		if _, plain := headers.Get("plain"); plain || note != amqp.LongStr("last") {
			t.Errorf("the dead letter has %v", headers)
		}
	}
}

func TestCredit_DrainSurvivesFailover(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	p := dial(t, nodes[0]).guest()
	p.durable(1, "q", replicated(nil))
	p.appendTo("q", "a b")
	k := attach(t, nodes[0], false)
	k.ch.Pause()
	k.drain(9)
	handOver(t, nodes[0], nodes[1], "q")
	k.resume().gets("a b drained:0")
}

func TestModify_SurvivesRestart(t *testing.T) {
	t.Parallel()
	o := Options{DataDir: t.TempDir()}
	b := open(t, o)
	p := dial(t, b).guest()
	p.durable(1, "q", replicated(nil))
	p.appendTo("q", "a")
	p.bye()
	k := attach(t, b, false)
	k.drain(1).gets("a drained:0")
	k.settle(1, protocol.Fail, "x-note", "=1")
	stop(t, b)
	attach(t, open(t, o), false).drain(9).gets("a!+=1 drained:0")
}

// The messages are more than a quorum queue's default prefetch, and larger than an output.
func TestBasicCredit_DrainsEverything(t *testing.T) {
	t.Parallel()
	const n = quorumPrefetch + 100
	drain := func(t *testing.T, p *client, b *Broker) {
		k := dial(t, b).guest()
		credit := amqp.TableOf(fields("credit", 0, "drain", false))
		call[amqp.BasicConsumeOk](k, 1, &amqp.BasicConsume{Queue: "q", ConsumerTag: "c", Arguments: fields("x-credit", credit)})
		p.appendTo("q", strings.Repeat(strings.Repeat("x", 1000)+" ", n))
		call[amqp.BasicCreditOk](k, 1, &amqp.BasicCredit{ConsumerTag: "c", Credit: n + 7, Drain: true})
		for range n {
			k.deliver(1)
		}
		if m := want[amqp.BasicCreditDrained](k, 1); m.CreditDrained != 7 {
			t.Errorf("%+v", m)
		}
		k.bye()
	}
	onEachType(t, "classic quorum stream", drain)
}
