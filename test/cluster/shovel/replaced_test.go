package shovel

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/internal/proxy"
)

// replaceStream deletes a stream if it exists, and declares it with the messages numbered from to to-1.
func (s site) replaceStream(name string, from, to int) {
	s.Request("DELETE", "/api/queues/%2F/"+name, "")
	s.queue(name, streamType)
	s.send("", name, from, to)
}

// fromFirst returns the keys of the shovel "s" that reads a whole stream. sides is for over10.
func fromFirst(uri, sides string) object {
	return over10("s", sides, object{"src-uri": uri, "src-prefetch-count": 1, "src-consumer-args": object{"x-stream-offset": "first"}})
}

func inBothProtocols(t *testing.T, test func(t *testing.T, sides string)) {
	t.Parallel()
	for name, sides := range map[string]string{"amqp091": "", "amqp10": "src"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, sides)
		})
	}
}

func TestShovel_ReplacedStream(t *testing.T) {
	inBothProtocols(t, func(t *testing.T, sides string) {
		s, far := startSite(t), startSite(t)
		whileStopped := func(f func()) {
			s.Stop()
			f()
			s.Restart()
		}
		s.queue("s.out", nil)
		far.replaceStream("s.in", 0, 10)
		s.shovel("s", fromFirst("amqp://"+far.Addr, sides))
		s.expect("s.out", 0, 10)
		for _, numbers := range [][2]int{{100, 115}, {200, 215}, {300, 303}} { // longer, as long, and shorter
			whileStopped(func() { far.replaceStream("s.in", numbers[0], numbers[1]) })
			s.expect("s.out", numbers[0], numbers[1])
		}
		whileStopped(func() { far.send("", "s.in", 303, 305) })
		s.expect("s.out", 303, 305)
		whileStopped(func() { // only a property differs
			far.replaceStream("s.in", 300, 304)
			far.publish("", "s.in", amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: "new", Body: []byte("304")})
		})
		s.expect("s.out", 300, 305)
	})
}

// The message that a shovel reads again to check its position does not count towards src-delete-after.
func TestShovel_CheckedMessageIsNotCounted(t *testing.T) {
	inBothProtocols(t, func(t *testing.T, sides string) {
		s := startSite(t)
		s.replaceStream("s.in", 0, 3)
		w := proxy.New(t, s.Addr)
		keys := fromFirst(w.URI(), sides)
		keys["src-delete-after"] = 6
		s.shovel("s", keys)
		s.awaitStatus("s", "has moved 3", func(st shovelStatus) bool { return st.Forwarded == 3 })
		w.Cut()
		s.send("", "s.in", 3, 10)
		s.awaitGone("s")
		s.expect("s.out", 0, 6)
	})
}

// A shovel that began at the end of a local stream does not begin at the end of the next stream of that name.
func TestShovel_ReplacedLocalStream(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.replaceStream("s.in", 0, 3)
	s.shovel("s", object{"reconnect-delay": 0})
	s.awaitRunning("s")
	s.replaceStream("s.in", 10, 15)
	s.Stop()
	s.Restart()
	s.expect("s.out", 10, 15)
}

// A stream may forget the offset of a shovel that is not connected. The shovel must not go on at the end then.
func TestShovel_ForgottenOffset(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.queue("s.in", streamType)
	w := proxy.New(t, s.Addr)
	s.shovel("s", object{"dest-uri": w.URI(), "reconnect-delay": 0})
	s.awaitRunning("s")
	w.Cut()
	s.awaitConnections(0)
	s.send("", "s.in", 0, 5)
	_, code := s.ctl("delete_stream_names", "s.in", "--prefix", "shovel-")
	must.Equal(t, code, 0)
	_, code = s.ctl("restart_shovel", "s")
	must.Equal(t, code, 0)
	s.expect("s.out", 0, 5)
}

// Each release goes on at the position that the other has stored.
func TestShovel_PositionOfTheLastRelease(t *testing.T) {
	t.Parallel()
	released := mixed.Release(t)
	s, far := site{released.Start(t), t}, startSite(t)
	s.SetEnv("AMQPD_HOLD_UPGRADE=true")
	s.queue("s.out", nil)
	far.replaceStream("s.in", 0, 5)
	s.shovel("s", fromFirst("amqp://"+far.Addr, ""))
	s.expect("s.out", 0, 5)
	for i := 1; i <= 3; i++ {
		s.Stop()
		s.SetBinary(binary)
		if i == 2 {
			s.SetBinary(released)
		}
		far.send("", "s.in", 5*i, 5*i+5)
		s.Restart()
		s.expect("s.out", 5*i, 5*i+5)
	}
	must.Equal(t, strings.Contains(s.Log(), "from the start"), false)
}
