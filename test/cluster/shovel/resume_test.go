package shovel

import (
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/amqpclient"
	"amqpd/test/internal/must"
	"amqpd/test/internal/proxy"
)

var streamType = amqp.Table{"x-queue-type": "stream"}

func TestShovel_ResumesALocalStream(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.queue("s.in", streamType)
	s.send("", "s.in", 0, 10)
	w := proxy.New(t, s.Addr)
	keys := object{"dest-uri": w.URI(), "reconnect-delay": 0}
	s.shovel("s", keys)
	s.awaitRunning("s")
	w.Cut()
	s.awaitReason("s", "destination")
	s.send("", "s.in", 10, 20)
	s.shovel("s", nil)
	s.expect("s.out", 10, 20)

	s.shovel("s", object{"src-consumer-args": object{"x-stream-offset": "first"}})
	s.expect("s.out", 0, 20)
	s.Stop()
	s.Restart()
	s.send("", "s.in", 20, 21)
	s.expect("s.out", 20, 21)

	s.Ask("DELETE", "/api/shovels/vhost/%2F/s", "")
	s.awaitConnections(0)
	s.shovel("s", object{"src-consumer-args": object{"x-stream-offset": "first"}})
	s.expect("s.out", 0, 21)
}

func TestShovel_RemoteSource(t *testing.T) {
	t.Parallel()
	remoteSource(t, startSite(t))
}

func TestRabbitMQ_RemoteSource(t *testing.T) {
	withRabbitMQ(t)
	remoteSource(t, startRabbitMQ(t, ""))
}

func remoteSource(t *testing.T, far site) {
	s, from := startSite(t), object{"src-uri": "amqp://" + far.Addr}
	whileStopped := func(f func()) { s.Stop(); f(); s.Restart() }
	far.queue("stream.in", streamType)
	for _, name := range []string{"stream", "queue"} {
		s.shovel(name, from)
		s.awaitRunning(name)
	}
	for i := 0; i < 20; i += 10 { // at first the shovels have seen no message
		whileStopped(func() {
			far.send("", "stream.in", i, i+10)
			far.publish("", "queue.in", amqp.Publishing{Headers: amqp.Table{"x-stream-offset": 99}})
		})
		s.expect("stream.out", i, i+10)
		s.take("queue.out", 1)
	}
	whileStopped(func() {
		far.Ask("DELETE", "/api/queues/%2F/stream.in", "")
		far.queue("stream.in", streamType)
		far.send("", "stream.in", 0, 3)
	})
	s.expect("stream.out", 0, 3)
	whileStopped(func() { far.replaceStream("stream.in", 10, 20) })
	s.expect("stream.out", 10, 20)

	// A message that is on its last delivery outlasts any number of refusals.
	far.queue("limit.in", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1})
	far.send("", "limit.in", 0, 20)
	ch := far.Channel()
	_, _, err := ch.Get("limit.in", false)
	must.OK(t, err)
	must.OK(t, ch.Close())
	far.awaitReady("limit.in", 20)
	s.Ask("PUT", "/api/users/other", `{"password":"p","tags":""}`)
	s.Ask("PUT", "/api/permissions/%2F/other", `{"configure":".*","write":"^$","read":".*"}`)
	from["dest-uri"] = "amqp://other@"
	s.shovel("limit", from)
	s.awaitAttempts(5)
	s.Ask("PUT", "/api/permissions/%2F/other", `{"configure":".*","write":".*","read":".*"}`)
	s.expect("limit.out", 0, 20)
}

// awaitAttempts waits until links have failed several times.
func (s site) awaitAttempts(n int) {
	attempts := map[string]bool{}
	must.Await(s.t, func() (bool, any) { // until the shovel tries again
		attempts[string(s.Ask("GET", "/api/links?columns=error_at", ""))] = true
		return len(attempts) >= n, attempts
	})
}

// During a backup's snapshots a link keeps in its source what it has moved.
func TestPump_HoldsBackAcknowledgements(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.queue("in", nil)
	s.queue("out", nil)
	s.send("", "in", 0, 1)
	dial := func() *amqpclient.Conn {
		uri, err := amqpclient.ParseURI("amqp://" + s.Addr)
		must.OK(t, err)
		c, err := amqpclient.Dialer{}.Dial(t.Context(), uri)
		must.OK(t, err)
		t.Cleanup(c.Close)
		return c
	}
	var asked atomic.Int32
	pump, err := amqpclient.NewPump(t.Context(), dial(), dial(), amqpclient.Options{
		Limit: 1, Edit: func(m *amqpclient.Message) { m.RoutingKey = []byte("out") },
		MayAcknowledge: func() bool { return asked.Add(1) > 3 },
	})
	must.OK(t, err)
	must.OK(t, pump.Consume(t.Context(), "in", "", nil))
	must.OK(t, pump.Run(t.Context()))
	if asked.Load() != 4 || pump.Pending() != 0 {
		t.Errorf("the pump has asked %d times, and holds %d messages", asked.Load(), pump.Pending())
	}
	s.expect("out", 0, 1)
}
