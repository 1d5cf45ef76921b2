package amqp10

import (
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	types "amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// script returns valid frames: the attaches of all kinds of link, and what a client may do with them.
func script() (attaches, actions [][]byte) {
	tx := []byte("0.6")
	messages := [][]byte{
		text("a"), addressedTo("/queues/q"), text("b"), section(types.SectionValue, frame.Encode(frame.KindDeclare)),
		append(section(types.SectionProperties, types.List{"id", nil, "/queues/q", "GET"}), section(types.SectionValue, types.Map{})...),
	}
	for i, a := range []frame.Attach{
		to("q"), to(""), to("t", "topic"), {Target: (&frame.Terminus{Kind: frame.KindCoordinator}).Encode()}, to("/management"),
		from(frame.Terminus{Address: "/management"}), from(frame.Terminus{Address: "q"}), from(topic("t", "text LIKE 'b%'")),
		from(frame.Terminus{Address: "q", Distribution: "copy", Filter: selector("text = 'a'")}), from(frame.Terminus{Dynamic: true}),
	} {
		a.Handle = uint32(i)
		attaches = append(attaches, a.Append(nil, 0))
		actions = append(actions, a.Append((&frame.Detach{Handle: a.Handle}).Append(nil, 0), 0))
		for n, state := range []types.Encoded{nil, nil, frame.Encode(frame.KindTransactional, tx, frame.Accepted), frame.Released} {
			if n := uint32(n); a.Receiver {
				w := frame.Flow{IncomingWindow: n * 20, Handle: frame.Some(a.Handle), Credit: frame.Some(30), Drain: n == 1}
				actions = append(actions, w.Append(nil, 0), (&frame.Disposition{Receiver: true, First: n, Last: 9 * n, Settled: true, State: state}).Append(nil, 0))
			} else {
				t := frame.Transfer{Handle: a.Handle, ID: frame.Some(0), Settled: n == 1, More: n == 3, State: state}
				actions = append(actions, t.Append(nil, 0, messages[i], nil))
			}
		}
	}
	control := frame.Transfer{Handle: 3, ID: frame.Some(0)}
	return append(attaches, control.Append(nil, 0, messages[3], nil)),
		append(actions, control.Append(nil, 0, section(types.SectionValue, frame.Encode(frame.KindDischarge, tx)), nil))
}

// TestMutatedSessions sends seeded sequences of frames, some with a wrong byte. The node must go on, and keep nothing.
func TestMutatedSessions(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, append(flags, "--sync=os")...)
	bystander := dial(t, n).attach(to("bystander"))
	attaches, actions := script()
	before := n.Footprint()
	for seed := range node.Setting(t, "AMQP10_SEEDS", 200) {
		r, frames := rand.New(rand.NewPCG(seed, 1)), slices.Clone(attaches)
		for range 100 {
			frames = append(frames, actions[r.IntN(len(actions))])
		}
		for range seed % 8 {
			f := &frames[r.IntN(len(frames))]
			*f = slices.Clone(*f)
			(*f)[frame.HeaderSize+r.IntN(len(*f)-frame.HeaderSize)] = byte(r.Uint32())
		}
		c := dial(t, n)
		c.write(slices.Concat(frames...))
		_ = c.conn.(*net.TCPConn).CloseWrite()
		c.conn.SetDeadline(time.Now().Add(must.Timeout))
		if _, err := io.Copy(io.Discard, c.in); err != nil && err.(net.Error).Timeout() {
			t.Fatalf("seed %d hangs:\n%s", seed, n.Stacks())
		}
		c.conn.Close()
		bystander.write([]byte(frame.Heartbeat))
	}
	bystander.put("a")
	n.Shows("/api/consumers", `^\[\]`)
	n.Returns(t, before, 64*node.MB, must.Timeout)
}
