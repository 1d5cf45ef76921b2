package amqp10

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	types "amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
)

// These tests cover what JMS clients get and RabbitMQ's own clients do not, and the limits on what links keep.

func asJMS() frame.Open {
	return frame.Open{Container: newName(), Desired: []string{"sole-connection-for-container"}}
}

func queueNamed(name string) frame.Terminus {
	return frame.Terminus{Address: name, Capabilities: []string{"queue"}}
}

func timestamp(after time.Duration) types.Encoded {
	return binary.BigEndian.AppendUint64([]byte{types.CodeTimestamp}, uint64(time.Now().Add(after).UnixMilli()))
}

func expires(after time.Duration) []byte {
	return section(types.SectionProperties, append(make(types.List, types.FieldExpiry), timestamp(after)))
}

func data(body string) []byte { return section(types.SectionData, []byte(body)) }

func (s setup) withDeadLetters() (queue, dead string) {
	dead = s.queue()
	return s.queue(`"x-dead-letter-exchange":"","x-dead-letter-routing-key":"` + dead + `"`), dead
}

func orderlyClose(s setup) {
	q := s.queue()
	s.dial().sender(q).put("a")
	take := func(source frame.Terminus, failures uint32, end frame.Kind, cause *frame.Error) {
		s.Helper()
		c := s.dial()
		same(s.T, c.attach(from(source)).get().failures, failures)
		c.write(frame.Append(nil, 0, end, cause.Encode()))
		c.ends(end, "")
	}
	take(queueNamed(q), 0, frame.KindClose, nil)
	take(queueNamed(q), 0, frame.KindEnd, nil)
	take(queueNamed(q), 0, frame.KindClose, frame.Errorf(frame.InternalError, "failed"))
	take(frame.Terminus{Address: "/queues/" + q}, 1, frame.KindClose, nil)
	take(queueNamed(q), 2, frame.KindClose, nil)
}

func deadLetters(s setup) {
	c := s.dial()
	for _, size := range []int{1, 130_000} {
		q, dead := s.withDeadLetters()
		c.attach(to(q, "queue")).accepted(expires(time.Hour), section(types.SectionApplication, types.Map{"p", strings.Repeat("x", size)}), data("a"))
		l := c.attach(from(queueNamed(q)))
		c.settle(l.get(), frame.Encode(frame.KindModified, true))
		d := l.get()
		same(s.T, d.Property(types.FieldExpiry).Absent(), false)
		c.settle(d, frame.Encode(frame.KindRejected))
		d = c.receiver(dead).get()
		same(s.T, fmt.Sprint(d.failures, d.first, d.Property(types.FieldExpiry).Absent()), "2 false false")
		c.settle(d, frame.Released)
		d = c.attach(from(queueNamed(dead))).get()
		same(s.T, fmt.Sprint(d.failures, d.Property(types.FieldExpiry).Absent(), d.body), "0 truea")
	}
}

func absoluteExpiry(s setup) {
	q, dead := s.withDeadLetters()
	c := s.dial()
	l, letters := c.attach(to(q, "queue")), c.receiver(dead)
	l.accepted(section(types.SectionHeader, types.List{true, nil, uint32(1 << 30)}), expires(50*time.Millisecond), data("soon"))
	same(s.T, letters.get().body, "soon")
	waiting := s.dial().receiver(q)
	waiting.credit(9, false)
	l.accepted(expires(100*365*24*time.Hour), data("far"))
	same(s.T, waiting.next().body, "far")
	l.accepted(expires(-time.Hour), data("past"))
	c.sender(q).accepted(expires(-time.Hour), data("as in RabbitMQ"))
	same(s.T, waiting.next().body, "as in RabbitMQ")
	same(s.T, letters.get().body, "past")
}

func largeProperties(s setup) {
	q, filter := s.queue(), "kind = 'error' AND trace LIKE '%end'"
	bare := append(section(types.SectionApplication, types.Map{"kind", "error", "trace", strings.Repeat("x", 1_900_000) + "end"}), data("a")...)
	c, subscriber := s.dial(), dial(s.T, s.home).attach(from(topic(q, filter)))
	c.sender(q).accepted(durable, bare)
	c.attach(to(q, "topic")).accepted(durable, bare)
	for _, l := range []*link{subscriber, c.attach(from(frame.Terminus{Address: q, Filter: selector(filter)}))} {
		same(s.T, bytes.HasSuffix(l.get().encoded, bare), true)
	}
}

func jmsRefusals(s setup) {
	c, q := dialAs(s.T, s.front, s.subscriber("t"), asJMS()), s.queue()
	c.refuses(to(q), frame.Unauthorized)
	c.refuses(from(frame.Terminus{Dynamic: true}), frame.Unauthorized)
	c.refuses(named(strings.Repeat("x", 3000), to("")), frame.InvalidField)
	c.handles = 1<<16 - 1
	l := c.attach(to(""))
	c.refuses(to(""), frame.LimitExceeded)
	l.rejected(frame.Unauthorized, addressedTo(q))
	same(s.T, c.open.ChannelMax, 1000)
}

func jmsAddresses(s setup) {
	c, q := s.dial(), s.queue()
	l := c.attach(to(""))
	l.accepted(addressedTo(q))
	l.rejected(frame.PreconditionFailed, addressedTo(newName()))
	s.home.Ask("POST", "/api/bindings/%2F/e/amq.topic/q/"+q, `{"routing_key":"`+q+`"}`)
	subscriber := c.attach(from(topic(q, "")))
	c.attach(to(q, "topic")).accepted(section(types.SectionAnnotations, types.Map{types.Symbol(types.KeyDeliveryTime), timestamp(time.Hour)}), data("delayed"))
	c.receiver(q).drains("x", "delayed")
	subscriber.drains()
}

func TestJMS_CrashCountsAsAFailure(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	l := dial(t, n).attach(to("q", "queue")).put("a")
	l.attach(from(queueNamed("q"))).get()
	l.put("syncs the log")
	n.Kill()
	n.Restart()
	for range 2 {
		l = dial(t, n).attach(from(queueNamed("q")))
		same(t, l.get().failures, 1)
		l.detach(true)
	}
}

func TestJMS_OpenMayComeLate(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, append(flags, "--handshake-timeout=5s")...)
	c := connect(t, n)
	same(t, c.login(""), 0)
	c.header(frame.HeaderAMQP, frame.HeaderAMQP)
	_, err := connect(t, n).in.ReadByte() // a younger connection times out
	same(t, err != nil, true)
	c.write((&frame.Open{FrameMax: frame.MinSize}).Append(nil, 0))
	c.expect(frame.KindOpen)
}

func TestAlarm_TakesOnlyCreditFromASessionWithTransactions(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	c := dial(t, n)
	sender, coordinator := c.attach(to("q")).put("a"), c.coordinator()
	for _, limit := range []string{"1000000GB", "1MB"} {
		out, code := amqpd.Run(t, "ctl", "--data-dir", n.Data(), "set_disk_free_limit", limit)
		if code != 0 {
			t.Fatal(out)
		}
		w := c.awaitFlow(func(w frame.Flow) bool {
			return w.Handle == frame.Some(sender.handle) && (w.Credit.N > 0) == (limit == "1MB")
		})
		same(t, w.IncomingWindow > 0, true)
		coordinator.accepted(discharge(coordinator.declare(), false))
	}
}

func TestLinks_CountAgainstTheQuota(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, append(flags, "--max-subscriptions-memory=2MiB")...)
	q, stream, long := setup{t, n, n, "classic"}.queue(), setup{t, n, n, "stream"}.queue(), selector(strings.Repeat("a OR ", 500)+"a")
	for _, source := range []frame.Terminus{
		{Address: q, DefaultOutcome: frame.Encode(frame.KindModified, true, false, types.Map{"x-a", make([]byte, 100_000)})},
		{Address: q, Filter: long}, {Address: stream, Filter: long},
	} {
		var c *client
		must.Eventually(t, "the quota has room again", func() bool {
			c = dial(t, n)
			return c.attach(from(source)).terminus.Kind != frame.None
		})
		for c.attach(from(source)).terminus.Kind != frame.None {
			same(t, c.handles < 10, true)
		}
		c.ends(frame.KindDetach, frame.LimitExceeded)
		dial(t, n).sender(q).receiver(q).drains()
		c.conn.Close()
	}
}

func TestWaitingDeliveries_AreLimited(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, append(flags, "--memory-limit=200MB")...)
	dial(t, n).attach(to("q")).accepted(data(strings.Repeat("x", 2_000_000)))
	var browsers []*client
	browse := func(window uint32) *client {
		c := dial(t, n)
		c.window, browsers = window, append(browsers, c)
		c.attach(from(frame.Terminus{Address: "q", Distribution: "copy"})).credit(9, false)
		return c
	}
	closed := browse(0)
	waits := func() bool { return browse(1).expect(frame.KindTransfer, frame.KindDetach).Kind == frame.KindTransfer }
	for waits() {
		same(t, len(browsers) < 20, true)
	}
	closed.window = 1000
	closed.flow(frame.Flow{})
	closed.expect(frame.KindTransfer)
	for _, c := range browsers {
		c.conn.Close()
	}
	must.Eventually(t, "a delivery may wait again", waits)
}
