package amqp10

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	types "amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// odd has all that the conversion to 0-9-1 loses.
var odd = slices.Concat(
	section(types.SectionProperties, types.List{uint64(7), nil, "/to", "subject"}),
	section(types.SectionApplication, types.Map{"z", types.Encoded("\x73\x00\x00\x00x"), "CC", "bob", "x-a", uint64(1 << 63)}),
	section(types.SectionData, []byte("a")), section(types.SectionData, bytes.Repeat([]byte("b"), 300_000)),
	section(types.SectionFooter, types.Map{types.Symbol("x-opt-sum"), uint8(1)}),
)

func exactBytes(s setup) {
	stream := setup{s.T, s.front, s.home, "stream"}.queue()
	second := s.queue(`"x-dead-letter-exchange":"","x-dead-letter-routing-key":"` + stream + `"`)
	c, first := s.dial(), s.queue(`"x-dead-letter-exchange":"","x-dead-letter-routing-key":"`+second+`"`)
	c.sender(first).accepted(durable, section(types.SectionAnnotations, types.Map{types.Symbol("x-opt-n"), uint64(3)}), odd)
	for i, q := range []string{first, second, stream} {
		d := c.attach(from(frame.Terminus{Address: "/queues/" + q, Filter: filter(types.Symbol("rabbitmq:stream-offset-spec"), "first")})).get()
		same(s.T, bytes.HasSuffix(d.encoded, odd), true)
		same(s.T, d.Annotation("x-opt-n").Code, types.CodeUlong)
		same(s.T, d.Annotation("x-a").Absent(), true)
		same(s.T, string(d.Annotation("x-routing-key").Data), q)
		same(s.T, d.Annotation("x-stream-offset").Absent(), q != stream)
		deaths, _ := d.Annotation("x-opt-deaths").Elements()
		same(s.T, int(deaths.Left), i)
		c.settle(d, frame.Encode(frame.KindRejected))
	}
}

const pythonContainer = "5f0c1e9a-7b2d-4c61-9d3e-0a8b6c4d2e1f"

func firstCreditOfPython(s setup) {
	stream := setup{s.T, s.front, s.home, "stream"}.queue()
	c := dialAs(s.T, s.front, "", frame.Open{Container: pythonContainer, FrameMax: 1 << 16})
	c.sender(stream).put("a")
	source := from(frame.Terminus{Address: "/queues/" + stream, Filter: filter(types.Symbol("rabbitmq:stream-offset-spec"), "first")})
	l := c.attach(source)
	begin := time.Now()
	l.get()
	same(s.T, time.Since(begin) >= 2*time.Millisecond, true)

	l = c.attach(source)
	l.credit(1, false)
	l.drains("a") // replaces the credit that waits
}

func otherProtocols(s setup) {
	c, q, ch := s.dial(), s.queue(), s.front.Channel()
	value := section(types.SectionValue, "hello")
	l := c.sender(q)
	l.accepted(odd)
	l.accepted(value)
	m, _, err := ch.Get(q, true)
	must.OK(s, err)
	delete(m.Headers, "x-delivery-count")
	same(s.T, fmt.Sprint(len(m.Body), m.Headers, m.MessageId), "300001 map[x-a:9223372036854775808 z:x]7")
	m, _, err = ch.Get(q, true)
	must.OK(s, err)
	same(s.T, m.Type+string(m.Body), "amqp-1.0"+string(value))
	must.OK(s, ch.Publish("", q, false, false, amqp.Publishing{Type: m.Type, Body: m.Body, ReplyTo: "a b"}))
	d := c.receiver(q).get()
	same(s.T, string(d.Value.Data)+string(d.Property(types.FieldReplyTo).Data), "hello/queues/a%20b")
}

func outcomes(s setup) {
	c, q := s.dial(), s.queue()
	c.sender(q).put("a")
	l := c.receiver(q)
	get := func(first bool, failures uint32) *delivery {
		s.Helper()
		d := l.get()
		same(s.T, fmt.Sprint(d.first, d.failures), fmt.Sprint(first, failures))
		return d
	}
	c.settle(get(true, 0), frame.Released)
	c.settle(get(false, 0), nil)
	c.settle(get(false, 0), frame.Encode(frame.KindModified, true, false, types.Map{types.Symbol("x-opt-why"), "late"}))
	same(s.T, get(false, 1).Annotation("x-opt-why").Absent(), s.kind != "quorum")
	l.detach(true)
	l = c.receiver(q)
	get(false, 1)
	c.conn.Close()
	c = s.dial()
	l = c.receiver(q)
	d := get(false, 2)
	c.write((&frame.Disposition{Receiver: true, First: d.id - 1000, Last: d.id + 1<<31, State: frame.Accepted}).Append(nil, 0))
	c.expect(frame.KindDisposition) // the receiver settles second
	l.detach(true)
	c.receiver(q).drains()
}

func addressedTo(address string) []byte {
	return append(section(types.SectionProperties, types.List{nil, nil, address}), section(types.SectionData, []byte("x"))...)
}

func publisherOutcomes(s setup) {
	c, q := s.dial(), s.queue()
	l := c.attach(to(""))
	l.rejected(frame.PreconditionFailed, text("no address"))
	l.rejected(frame.PreconditionFailed, addressedTo("/nonsense"))
	l.rejected(frame.NotFound, addressedTo("/exchanges/none"))
	l.rejected(frame.DecodeError, durable)
	same(s.T, l.send(nil, addressedTo("/queues/none")).Kind, frame.KindReleased)
	l.transfer(frame.Transfer{More: true}, addressedTo("/queues/"+q))
	l.transfer(frame.Transfer{Aborted: true}, nil)
	l.accepted(addressedTo("/queues/" + q))
	c.receiver(q).drains("x")

	full := c.sender(s.queue(`"x-max-length":1,"x-overflow":"reject-publish"`)).put("a")
	full.send(nil, text("a quorum queue takes one more"))
	full.rejected(frame.LimitExceeded, text("c"))
	for range 40 {
		l.transfer(frame.Transfer{More: true}, make([]byte, 60_000))
	}
	c.ends(frame.KindDetach, frame.MessageTooLarge)
}

// The window closes within messages, and the answer to a drain still comes last.
func smallWindow(s setup) {
	c, q := dialAs(s.T, s.front, "", frame.Open{FrameMax: frame.MinSize}), s.queue()
	bodies := []string{strings.Repeat("a", 3000), "b", strings.Repeat("c", 3000), "d"}
	c.sender(q).put(bodies...)
	l := c.receiver(q)
	c.window = 0
	l.credit(10, true)
	for complete := 0; complete < len(bodies); {
		c.window = 1
		before := c.received
		c.flow(frame.Flow{})
		var t frame.Transfer
		must.OK(s, t.Read(&c.expect(frame.KindTransfer).Fields))
		if !t.More {
			complete++
		}
		c.window = 0
		c.flow(frame.Flow{Echo: true})
		if complete < len(bodies) {
			same(s.T, c.awaitFlow(func(w frame.Flow) bool { return !w.Handle.Set || w.Drain }).NextOutgoingID, before+1)
		}
	}
	same(s.T, c.awaitFlow(func(w frame.Flow) bool { return w.Drain }).DeliveryCount.N, 10)
	l.detach(true)
	l = c.receiver(q)
	l.credit(10, false)
	l.detach(true) // with deliveries that wait for the window
	c.window = 1000
	c.receiver(q).drains(bodies...)
}

func refusalKeepsSession(s setup) {
	c, q, taken := s.dial(), s.queue(), setup{s.T, s.front, s.home, "classic"}.queue()
	_, err := s.home.Channel().Consume(taken, "", true, true, false, false, nil)
	must.OK(s, err)
	c.sender(q).put("a", "b")
	l := c.receiver(q)
	held := l.get()
	for address, condition := range map[string]string{
		"/queues/" + taken: frame.Locked, "/queues/none": frame.NotFound, "/amq/queue/none": frame.NotFound, "/exchange/none/k": frame.NotFound,
		"/queues/a/b": frame.InvalidField, "/queues/%zz": frame.InvalidField, "/exchanges/amq.topic": frame.InvalidField, "": frame.InvalidField,
	} {
		same(s.T, c.attach(from(frame.Terminus{Address: address})).terminus.Kind, frame.None)
		c.ends(frame.KindDetach, condition)
	}
	c.settle(held, frame.Accepted)
	l.drains("b")
}

func deletedQueue(s setup) {
	c, q := s.dial(), s.queue()
	c.sender(q).put("a")
	d := c.receiver(q).get()
	s.home.Ask("DELETE", "/api/queues/%2F/"+q, "")
	c.ends(frame.KindDetach, frame.Deleted)
	c.ends(frame.KindDetach, frame.Deleted)
	c.settle(d, frame.Accepted)
	c.sender(s.queue()).put("the session goes on")
}

func addresses(s setup) {
	c, name := s.dial(), newName()
	c.attach(to(name + " +/")).put("declared")
	c.receiver(name + "%20+%2F").drains("declared")
	l := c.attach(from(frame.Terminus{Address: "/topic/" + name + ".*"}))
	c.attach(to("/exchange/amq.topic")).accepted(section(types.SectionProperties, types.List{nil, nil, nil, name + ".a"}), section(types.SectionData, []byte("a")))
	publisher := c.attach(to("/exchanges/amq.topic/" + name + ".b")).put("b")
	l.drains("a", "b")
	l.detach(true)
	same(s.T, publisher.send(nil, text("the queue is gone")).Kind, frame.KindReleased)

	l = c.attach(from(frame.Terminus{Dynamic: true}))
	other := dial(s.T, s.home)
	other.attach(to(l.terminus.Address)).put("c")
	other.attach(from(frame.Terminus{Address: l.terminus.Address}))
	other.ends(frame.KindDetach, frame.Locked)
	ask := manager(other)
	same(s.T, ask("GET", l.terminus.Address, nil, "200").Get("message_count").Signed(), 1)
	ask("DELETE", l.terminus.Address, nil, "400")
	l.drains("c")
	l.detach(true)
	other.ends(frame.KindDetach, frame.Deleted)
}

func directReply(s setup) {
	c, volatile := s.dial(), settled(from(frame.Terminus{Dynamic: true, Capabilities: []string{"rabbitmq:volatile-queue"}}))
	a, b := c.attach(volatile), c.attach(volatile)
	must.OK(s, s.home.Channel().Publish("", strings.NewReplacer("/queues/", "", "%3D", "=").Replace(a.terminus.Address), false, false, amqp.Publishing{Body: []byte("a")}))
	dial(s.T, s.home).attach(to(b.terminus.Address)).put("b")
	same(s.T, a.get().body+b.get().body, "ab")
	ask := manager(c)
	ask("GET", a.terminus.Address, nil, "200")
	a.detach(true)
	ask("GET", a.terminus.Address, nil, "404")
}

// manager returns a function that checks the status of a management request, and returns its body.
func manager(c *client) func(method, path string, body any, status string) types.Value {
	requests, replies := c.attach(named("m", to("/management"))), c.attach(named("m", settled(from(frame.Terminus{Address: "/management"}))))
	return func(method, path string, body any, status string) types.Value {
		c.t.Helper()
		requests.accepted(section(types.SectionProperties, types.List{"id", nil, path, method, "$me"}), section(types.SectionValue, body))
		d := replies.get()
		same(c.t, string(d.Property(types.FieldSubject).Data)+string(d.Property(types.FieldCorrelationID).Data), status+"id")
		return d.Value
	}
}

func management(s setup) {
	c, q, x := s.dial(), s.queue(), newName()
	ask := manager(c)
	ask("PUT", "/queues/"+x, types.Map{}, "201")
	ask("PUT", "/queues/"+x, types.Map{"durable", true}, "200")
	ask("PUT", "/queues/"+x, types.Map{"durable", false}, "409")
	ask("PUT", "/queues/"+x, types.Map{"durable", "yes"}, "400")
	ask("PUT", "/queues/amq.x", nil, "403")
	ask("PUT", "/queues/amq.refused%20for%20user", nil, "403")
	ask("PUT", "/queues/"+x, types.Map{"arguments", types.Map{"x-max-length", uint32(1)}}, "409")
	ask("PUT", "/queues/"+newName(), types.Map{"arguments", types.Map{"x-max-length", "many"}}, "409")
	own := "/queues/" + newName()
	for _, durable := range []bool{false, true} {
		ask("PUT", own, types.Map{"exclusive", true, "durable", durable}, "201")
		same(s.T, ask("GET", own, nil, "200").Get("durable").IsTrue(), durable)
		ask("DELETE", own, nil, "200")
	}
	ask("DELETE", "/queues/", nil, "400")
	ask("POST", "/other", nil, "400")
	ask("PUT", "/exchanges/"+x, types.Map{"type", "none"}, "400")
	ask("PUT", "/exchanges/"+x, types.Map{"type", "direct"}, "204")
	ask("PUT", "/exchanges/"+x, types.Map{"type", "topic"}, "409")
	ask("POST", "/bindings", types.Map{"source", x, "destination_queue", q, "binding_key", "a;+", "arguments", types.Map{"n", "1"}}, "204")
	l := c.attach(to("/exchanges/"+x+"/a;+")).put("a", "b")
	found, _ := ask("GET", "/bindings?src="+x+"&dstq="+q+"&key=a%3B%2B", nil, "200").Elements()
	binding, _ := found.Next()
	ask("DELETE", string(binding.Get("location").Data), nil, "204")
	same(s.T, l.send(nil, text("c")).Kind, frame.KindReleased)
	same(s.T, string(ask("GET", "/queues/"+q, nil, "200").Get("type").Data), s.kind)
	same(s.T, ask("DELETE", "/queues/"+q+"/messages", nil, "200").Get("message_count").Signed(), 2)
	c.sender(q).put("d").detach(true)
	same(s.T, ask("DELETE", "/queues/"+q, nil, "200").Get("message_count").Signed(), 1)
}

func permissions(s setup) {
	user, q := newName(), s.queue()
	s.home.Ask("PUT", "/api/users/"+user, `{"tags":"","password":"`+user+`"}`)
	s.home.Ask("PUT", "/api/permissions/%2F/"+user, `{"configure":"^$","write":"^amq.topic$","read":"^$"}`)
	s.home.Ask("PUT", "/api/topic-permissions/%2F/"+user, `{"exchange":"amq.topic","write":"^own$","read":"^$"}`)
	for _, a := range []frame.Attach{
		to("/queues/" + q), to("/exchanges/amq.topic/other"),
		from(frame.Terminus{Address: "/queues/" + q}), from(frame.Terminus{Address: "new"}), from(frame.Terminus{Dynamic: true}),
	} {
		c := dialAs(s.T, s.front, user, frame.Open{})
		c.beginAttach(a)
		c.ends(frame.KindEnd, frame.Unauthorized)
	}
	for _, message := range [][]byte{
		addressedTo("/queues/" + q),
		append(section(types.SectionAnnotations, types.Map{types.Symbol("x-cc"), types.List{"other"}}), addressedTo("/exchanges/amq.topic/own")...),
	} {
		c := dialAs(s.T, s.front, user, frame.Open{})
		c.attach(to("")).transfer(frame.Transfer{}, message)
		c.ends(frame.KindEnd, frame.Unauthorized)
	}
	s.home.Ask("PUT", "/api/exchanges/%2F/"+q, `{"type":"fanout","internal":true}`)
	s.dial().refuses(to("/exchanges/"+q), frame.Unauthorized)
	for _, message := range [][]byte{
		append(section(types.SectionProperties, types.List{nil, []byte("guest"), "/exchanges/amq.topic/own"}), section(types.SectionValue, nil)...),
		append(section(types.SectionProperties, types.List{nil, []byte("guest\xff"), "/exchanges/amq.topic/own"}), section(types.SectionValue, nil)...),
	} {
		c := dialAs(s.T, s.front, user, frame.Open{})
		c.attach(to("")).transfer(frame.Transfer{}, message)
		c.ends(frame.KindDetach, frame.Unauthorized)
	}
	same(s.T, connect(s.T, s.front).login("nobody"), 1)
}

// A publisher outlasts the loss of its permission, but no link outlasts a renewal of the login without it.
func permissionTaken(s setup) {
	user, q := s.subscriber("t"), s.queue()
	permit := func(pattern string) {
		s.front.Ask("PUT", "/api/permissions/%2F/"+user, `{"configure":"","write":"`+pattern+`","read":"`+pattern+`"}`)
	}
	permit(".*")
	c, message := dialAs(s.T, s.front, user, frame.Open{}), addressedTo("/queues/"+q)
	for _, l := range []*link{c.sender(q), c.attach(to(""))} {
		l.accepted(message)
		permit("^$")
		l.rejected(frame.Unauthorized, message)
		permit(".*")
		l.accepted(message)
	}
	consumer := dialAs(s.T, s.front, user, frame.Open{})
	consumer.receiver(q)
	permit("^$")
	for _, c := range []*client{c, consumer} {
		requests := c.attach(named("m", to("/management")))
		c.attach(named("m", settled(from(frame.Terminus{Address: "/management"}))))
		renewal := section(types.SectionProperties, types.List{"id", nil, "/auth/tokens", "PUT", "$me"})
		requests.transfer(frame.Transfer{Settled: true}, append(renewal, section(types.SectionValue, []byte("secret"))...))
		c.ends(frame.KindEnd, frame.Unauthorized)
	}
}

func vhostRefusals(s setup) {
	vhost := newName()
	o := frame.Open{Hostname: "vhost:" + vhost}
	beginOpen(s.T, s.front, "", frame.Open{Hostname: "vhost:no limit here"}).ends(frame.KindClose, frame.NotAllowed)
	python := beginOpen(s.T, s.front, "", frame.Open{Hostname: o.Hostname, Container: pythonContainer})
	if n, err := python.conn.Read(make([]byte, 1)); n > 0 || os.IsTimeout(err) {
		s.Errorf("the Python client gets %d bytes and %v instead of a closed socket", n, err)
	}
	s.front.Ask("PUT", "/api/vhosts/"+vhost, "{}")
	s.front.Ask("DELETE", "/api/permissions/"+vhost+"/guest", "")
	beginOpen(s.T, s.front, "", o).ends(frame.KindClose, frame.NotAllowed)
	jms := frame.Open{Hostname: o.Hostname, Desired: types.Symbols{"sole-connection-for-container"}}
	beginOpen(s.T, s.front, "", jms).ends(frame.KindClose, frame.Unauthorized)
	s.front.Ask("PUT", "/api/permissions/"+vhost+"/guest", `{"configure":".*","write":".*","read":".*"}`)
	s.front.Ask("PUT", "/api/vhost-limits/"+vhost+"/max-queues", `{"value":0}`)
	s.front.Ask("PUT", "/api/vhost-limits/"+vhost+"/max-connections", `{"value":1}`)
	manager(dialAs(s.T, s.front, "", o))("PUT", "/queues/q", nil, "403")
	beginOpen(s.T, s.front, "", o).ends(frame.KindClose, frame.LimitExceeded)
}

func badInput(s setup) {
	connect(s.T, s.front).header(frame.HeaderAMQP, frame.HeaderSASL)
	for _, bad := range []struct {
		input     []byte
		kind      frame.Kind
		condition string
	}{
		{[]byte("\x7f\x00\x00\x00\x02\x00\x00\x00"), frame.KindClose, frame.FramingError},
		{[]byte("\x00\x00\x00\x00\x02\x00\x00\x00"), frame.KindClose, frame.FramingError},
		{[]byte("\x00\x00\x00\x09\x02\x00\x00\x00x"), frame.KindClose, frame.DecodeError},
		{frame.Append(nil, 0, frame.KindFlow, "text"), frame.KindClose, frame.DecodeError},
		{frame.Append(nil, 5, frame.KindEnd), frame.KindClose, frame.IllegalState},
		{new(frame.Begin).Append(nil, 64), frame.KindClose, frame.FramingError},
		{(&frame.Attach{Handle: 256}).Append(nil, 0), frame.KindClose, frame.FramingError},
		{new(frame.Attach).Append(new(frame.Attach).Append(nil, 0), 0), frame.KindEnd, frame.HandleInUse},
		{new(frame.Transfer).Append(nil, 0, nil, nil), frame.KindEnd, frame.UnattachedHandle},
	} {
		c := s.dial()
		c.write(bad.input)
		c.ends(bad.kind, bad.condition)
	}
}

func TestAlarmClosesOnlyTheWindow(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	c := dial(t, n)
	l := c.attach(to("q")).put("a")
	limit := func(size string) {
		out, code := amqpd.Run(t, "ctl", "--data-dir", n.Data(), "set_disk_free_limit", size)
		if code != 0 {
			t.Fatal(out)
		}
	}
	limit("1000000GB")
	c.awaitFlow(func(w frame.Flow) bool { return w.IncomingWindow == 0 })
	l.put("in flight")
	c.receiver("q").drains("a", "in flight")
	manager(dial(t, n))("DELETE", "/queues/q/messages", nil, "200")
	limit("1MB")
	c.awaitFlow(func(w frame.Flow) bool { return w.IncomingWindow > 0 })
}

func TestBytesSurviveACrashAndABackup(t *testing.T) {
	t.Parallel()
	n, restored := amqpd.Start(t, flags...), amqpd.Start(t, flags...)
	archive := filepath.Join(t.TempDir(), "backup")
	c, subscription := dial(t, n), named("s", from(lasting(topic("t", "z = 'x' OR JMSType = 'subject'"))))
	c.attach(subscription).detach(false)
	c.attach(to("t", "topic")).accepted(durable, odd)
	n.Kill()
	n.Restart()
	for _, command := range [][]string{{"backup", "--data-dir", n.Data(), archive}, {"restore", "--data-dir", restored.Data(), archive}} {
		if out, code := amqpd.Run(t, command...); code != 0 {
			t.Fatal(out)
		}
	}
	same(t, bytes.HasSuffix(dial(t, restored).attach(subscription).get().encoded, odd), true)
}

func TestSettings(t *testing.T) {
	t.Parallel()
	for _, noAnonymous := range []string{"--anonymous-login-user=none", "--amqp10-default-user=none", "--auth-mechanisms=PLAIN"} {
		same(t, connect(t, amqpd.Start(t, append(flags, noAnonymous)...)).login(""), 1)
	}
	n := amqpd.Start(t, append(flags, "--amqp10-address-v1=false", "--amqp10-unwrap-values", "--amqp10-max-sessions=2")...)
	c, q := dial(t, n), setup{t, n, n, "classic"}.queue()
	same(t, c.open.ChannelMax, 1)
	c.attach(to("bare"))
	c.ends(frame.KindDetach, frame.InvalidField)
	c.sender(q).accepted(section(types.SectionValue, "plain"))
	m, _, err := n.Channel().Get(q, false)
	must.OK(t, err)
	same(t, m.Type+string(m.Body), "plain")
	must.OK(t, m.Reject(true))
	same(t, string(c.receiver(q).get().Value.Data), "plain")
}

func TestQuotaTraceAndMetrics(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	l := dial(t, n).attach(to("q"))
	await := n.Trace("queue=q")
	l.put("a").receiver("q").drains("a")
	await("published amqp10", "enqueued", "delivered amqp10")
	must.Await(t, func() (bool, any) {
		page := string(node.Ask(t, n.Metrics, "GET", "/metrics", ""))
		return strings.Contains(page, `received_total{protocol="amqp10"} 1`) && strings.Contains(page, `received_total{protocol="amqp091"} 0`), page
	})
	n.HoldsBurst(func() {
		for range 12 {
			l.transfer(frame.Transfer{Settled: true}, text(strings.Repeat("x", 100)))
		}
	})
	l.put("last")

	// Over the quota only the window closes, so the connection's other links go on.
	c := dial(t, n)
	l = c.attach(to("other"))
	n.HoldsBurst(func() {
		l.transfer(frame.Transfer{}, text(strings.Repeat("x", 1000)))
		l.transfer(frame.Transfer{}, text("parked"))
		c.awaitFlow(func(w frame.Flow) bool { return w.IncomingWindow == 0 })
		c.attach(from(frame.Terminus{Address: "empty"})).drains()
	})
	c.awaitFlow(func(w frame.Flow) bool { return w.IncomingWindow > 0 })
	c.receiver("other").drains(strings.Repeat("x", 1000), "parked")
}

// No alarm holds back a request, so the unfinished ones of all links share a limit. Finished and refused ones free their part.
func unfinishedRequests(s setup) {
	c := s.dial()
	begin := func(l *link, kibibytes int) {
		for range kibibytes / 4 {
			l.transfer(frame.Transfer{More: true}, make([]byte, 4<<10))
		}
	}
	for round := range 2 {
		first := c.attach(named(fmt.Sprint("first", round), to("/management")))
		second := c.attach(named(fmt.Sprint("second", round), frame.Attach{Target: (&frame.Terminus{Kind: frame.KindCoordinator}).Encode()}))
		begin(first, 600)
		begin(second, 600)
		c.ends(frame.KindDetach, frame.MessageTooLarge)
		begin(first, 400)
		first.transfer(frame.Transfer{Aborted: true}, nil)
	}
	manager(c)("GET", "/queues/"+s.queue(), nil, "200")
}

func badCC(s setup) {
	q := s.queue()
	for _, cc := range []any{types.List{"a", uint64(1)}, types.List{types.Symbol("a")}, "a"} {
		l := s.dial().sender(q)
		l.transfer(frame.Transfer{}, append(section(types.SectionAnnotations, types.Map{types.Symbol("x-cc"), cc}), data("m")...))
		l.ends(frame.KindDetach, frame.InvalidField)
	}
	s.dial().receiver(q).drains()
}

func nullInAFilter(s setup) {
	c, q := s.dial(), s.queue()
	l := c.sender(q).put("without")
	l.accepted(section(types.SectionApplication, types.Map{"k", "v"}), data("value"))
	l.accepted(section(types.SectionApplication, types.Map{"k", nil}), data("null"))
	wanted := filter(types.Symbol("amqp:application-properties-filter"), types.Map{"k", nil})
	c.attach(from(frame.Terminus{Address: "/queues/" + q, Filter: wanted})).drains("value", "null")
}
