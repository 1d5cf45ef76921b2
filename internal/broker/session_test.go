package broker

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

func expiresIn(d time.Duration) amqp.Table {
	return amqp.Table{{Key: "x-expires", Value: amqp.Long(d.Milliseconds())}}
}

func (d *idClient) queue(name string) (info protocol.QueueInfo, exists bool) {
	d.do(func(s protocol.Sessions) error { info, exists = s.Queue(name); return nil })
	return info, exists
}

// refuses checks that f fails with a reply code.
func (d *idClient) refuses(code uint16, f func(s protocol.Sessions) error) {
	d.t.Helper()
	var e *amqp.Error
	if err := d.try(f); !errors.As(err, &e) || e.Code != code {
		d.t.Errorf("got %.200v, want code %d", err, code)
	}
}

func TestSessions_SetExpires(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, _ *Broker) {
		home, d := connectIDClient(t, a, "home"), connectIDClient(t, b, "d")
		for _, kind := range []string{"classic", "quorum"} {
			with := func(args amqp.Table) *amqp.QueueDeclare {
				return &amqp.QueueDeclare{Queue: kind, Durable: true, Arguments: args.With("x-queue-type", amqp.LongStr(kind))}
			}
			set := func(to time.Duration) { d.do(func(s protocol.Sessions) error { return s.SetExpires(kind, to) }) }
			home.call(with(expiresIn(time.Hour)))
			set(2 * time.Hour)
			home.call(with(expiresIn(2 * time.Hour)))
			set(0)
			home.call(with(nil))
			set(time.Millisecond)
			eventually(t, "the queue has expired", func() bool { _, exists := d.queue(kind); return !exists })
		}
		d.refuses(amqp.CodeNotFound, func(s protocol.Sessions) error { return s.SetExpires("none", time.Hour) })
	})
}

func TestSessions_Discard(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, _ *Broker) {
		own := &amqp.QueueDeclare{Queue: "q", Exclusive: true}
		old, d := connectIDClient(t, a, "old").call(own), connectIDClient(t, b, "d")
		if info, _ := d.queue("q"); !info.Exclusive || info.Durable {
			t.Errorf("the queue is %+v", info)
		}
		d.refuses(amqp.CodeResourceLocked, func(s protocol.Sessions) error { return s.SetExpires("q", time.Hour) })
		d.do(func(s protocol.Sessions) error { return errors.Join(s.Discard("q"), s.Discard("q")) }).call(own)
		connectIDClient(t, a, "old")
		old.takenOver()
		if _, exists := d.queue("q"); !exists {
			t.Error("the old owner has deleted the new queue")
		}
	})
}

func TestSessions_DiscardOnANodeThatIsDown(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	lasting := &amqp.QueueDeclare{Queue: "q", Durable: true}
	connectIDClient(t, nodes[0], "d").call(lasting)
	stop(t, nodes[0])
	connectIDClient(t, nodes[1], "d").do(func(s protocol.Sessions) error { return s.Discard("q") }).call(lasting)
}

func TestSessions_Permissions(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	d := connectIDClient(t, b, "d.1").call(&amqp.QueueDeclare{Queue: "q"})
	listen := func(x, key string) func(protocol.Sessions) error {
		return func(s protocol.Sessions) error { return s.Listen("q", x, key) }
	}
	d.refuses(amqp.CodeNotFound, listen("none", "k"))
	d.refuses(amqp.CodePreconditionFailed, listen("amq.direct", "k"))
	for _, key := range []string{strings.Repeat("#.a.", 100), strings.Repeat("a", 1<<16)} {
		d.refuses(amqp.CodePreconditionFailed, listen("amq.topic", key))
	}

	d.listen("#").write("any key\n")
	d.expect("any key")
	put(t, b, meta.PutTopicPermission{Permission: meta.TopicPermission{
		User: "guest", Vhost: "/", Exchange: "amq.topic", Write: `^{client_id}\.a*$`, Read: "^{client_id}$",
	}})
	d.listen("d.1")
	d.refuses(amqp.CodeAccessRefused, listen("amq.topic", "dx1"))
	authorize := func(keys ...string) func(protocol.Sessions) error {
		return func(s protocol.Sessions) error { return s.Authorize("q", "amq.topic", keys...) }
	}
	d.do(authorize("d.1", "d.1"))
	d.refuses(amqp.CodeAccessRefused, authorize("d.1", "dx1", "d.1"))
	long := "d.1." + strings.Repeat("a", 300)
	d.write("d.1.a allowed\n" + long + " allowed\n")
	d.expect("d.1.a allowed", long[:255]+" allowed")
	for _, key := range []string{"any", long + "b"} {
		d.refuses(amqp.CodeAccessRefused, func(protocol.Sessions) error { return d.publish([]byte(key), nil) })
	}

	for _, p := range []meta.Permission{{Write: ".*", Read: ".*"}, {Configure: ".*", Read: ".*"}, {Configure: ".*", Write: ".*", Read: "^q$"}, {Configure: ".*", Write: ".*", Read: "topic"}} {
		p.User, p.Vhost = "guest", "/"
		put(t, b, meta.PutPermission{Permission: p})
		d.refuses(amqp.CodeAccessRefused, listen("amq.topic", "d.1"))
		if p.Configure == "" {
			d.refuses(amqp.CodeAccessRefused, func(s protocol.Sessions) error { return s.Discard("q") })
			d.refuses(amqp.CodeAccessRefused, func(s protocol.Sessions) error { return s.SetExpires("q", time.Hour) })
		}
	}
}

func TestSessions_LongKeys(t *testing.T) {
	t.Parallel()
	onOneAndThree(t, func(t *testing.T, a, b, c *Broker) {
		prefix := strings.Repeat("a.", 32_000)
		cut := prefix[:amqp.MaxShortString]
		source, d := connectIDClient(t, a, "source"), connectIDClient(t, b, "d").listen(strings.Repeat("*.", 32_000)+"tap.#", "end")
		bind := amqp.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: prefix + "queue"}
		connectIDClient(t, c, "home").call(&amqp.QueueDeclare{Queue: "q"}, &bind)
		source.write(cut + " 0\n" + prefix + "tap 1\n" + prefix + "queue 2\n" + prefix + "other 3\n" + prefix + "tap.x 4\nend 5\n")
		d.expect(cut+" 1", cut+" 4", "end 5")
		k := dial(t, b).guest()
		if m := k.awaitGet(1, "q"); m.body != "2" {
			t.Errorf("the queue has %q", m.body)
		}
		k.bye()
		d.call(&amqp.QueueUnbind{Queue: "q", Exchange: "amq.topic", RoutingKey: bind.RoutingKey})
		if info, _ := source.queue("q"); len(info.Bindings) > 0 {
			t.Error("the binding is still there")
		}
	})
}

func TestSessions_QueueSurvivesARestart(t *testing.T) {
	t.Parallel()
	o, key := Options{DataDir: t.TempDir()}, strings.Repeat("/", meta.MaxLongKey)
	b := open(t, o)
	connectIDClient(t, b, "d").
		call(&amqp.QueueDeclare{Queue: "q", Durable: true}, &amqp.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: key, Arguments: expiresIn(time.Second)}).
		do(func(s protocol.Sessions) error { return s.SetExpires("q", time.Hour) })
	stop(t, b)
	info, _ := connectIDClient(t, open(t, o), "d").queue("q")
	same := func(b protocol.Binding) bool {
		return b.Exchange == "amq.topic" && b.Key == key && b.Arguments.Equal(expiresIn(time.Second))
	}
	if !info.Durable || !info.Arguments.Equal(expiresIn(time.Hour)) || len(info.Bindings) != 1 || !slices.ContainsFunc(info.Bindings, same) {
		t.Errorf("the queue is %.300v", info)
	}
}
