package amqp10

import (
	"strings"
	"testing"

	types "amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
)

const rejectsBeyondOne = `"x-max-length":1,"x-overflow":"reject-publish"`

func inTransaction(id []byte) types.Encoded {
	return frame.Encode(frame.KindTransactional, id, frame.Accepted)
}

// sendIn sends messages in a transaction.
func (l *link) sendIn(id []byte, bodies ...string) {
	l.t.Helper()
	for _, body := range bodies {
		same(l.t, l.send(inTransaction(id), text(body)).Kind, frame.KindTransactional)
	}
}

func refusedCommit(s setup) {
	c, in, other, full := s.dial(), s.queue(), s.queue(), s.queue(rejectsBeyondOne)
	c.sender(in).put("order")
	coordinator, source := c.coordinator(), c.receiver(in)
	id := coordinator.declare()
	c.settle(source.get(), inTransaction(id))
	c.sender(other).sendIn(id, "copy")
	c.sender(full).sendIn(id, "1", "2", "3")
	coordinator.rejected(frame.RolledBack, discharge(id, false))
	source.drains("order")
	c.receiver(other).drains()
	c.receiver(full).drains()
}

func acceptAfterDetach(s setup) {
	c, in, out := s.dial(), s.queue(), s.queue()
	c.sender(in).put("order")
	coordinator, source := c.coordinator(), c.receiver(in)
	id, d := coordinator.declare(), source.get()
	source.detach(true)
	c.settle(d, inTransaction(id))
	c.sender(out).sendIn(id, "invoice")
	coordinator.rejected(frame.RolledBack, discharge(id, false))
	c.receiver(in).drains("order")
	c.receiver(out).drains()
}

// controller is a second session, which has only a coordinator.
type controller struct {
	*client
	requests uint32
}

func (c *client) controller() *controller {
	c.write((&frame.Begin{IncomingWindow: 1, HandleMax: 1}).Append(nil, 1))
	c.write((&frame.Attach{Name: "controller", Target: (&frame.Terminus{Kind: frame.KindCoordinator}).Encode()}).Append(nil, 1))
	c.expect(frame.KindAttach)
	return &controller{client: c}
}

// ask sends a request in one write with the frames before it, and returns its outcome.
func (c *controller) ask(before, request []byte) *frame.Fields {
	c.write((&frame.Transfer{ID: frame.Some(c.requests)}).Append(before, 1, request, nil))
	c.requests++
	var d frame.Disposition
	must.OK(c.t, d.Read(&c.expect(frame.KindDisposition).Fields))
	outcome := new(frame.Fields)
	outcome.Reset(d.State)
	return outcome
}

func (c *controller) declare() []byte {
	return c.ask(nil, section(types.SectionValue, frame.Encode(frame.KindDeclare))).Value().Data
}

func acrossSessions(s setup) {
	c, in, out := s.dial(), s.queue(), newName()
	c.sender(in).put("a", "b")
	control, source := c.controller(), c.receiver(in)
	id := control.declare()
	c.settle(source.get(), inTransaction(id))

	// The attach has to declare its queue, and the discharge must not overtake the message behind it.
	attach := named("late", to(out, "queue"))
	attach.Handle = 100
	late := frame.Transfer{Handle: attach.Handle, ID: frame.Some(c.nextID), Settled: true, State: inTransaction(id)}
	same(s.T, control.ask(late.Append(attach.Append(nil, 0), 0, text("moved"), nil), discharge(id, false)).Kind, frame.KindAccepted)
	s.dial().receiver(out).drains("moved")

	c.settle(source.get(), inTransaction(control.declare()))
	c.write(frame.Append(nil, 1, frame.KindEnd))
	c.ends(frame.KindEnd, "")
	source.drains("b")
	source.detach(true)
	s.dial().receiver(in).drains()
}

func TestCommitAcrossNodes(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3, flags...).Nodes
	on := func(i int) setup { return setup{t, nodes[0], nodes[i], "classic"} }
	c, in, far := on(0).dial(), on(0).queue(), on(1).queue()
	c.sender(in).put("order")
	coordinator, source := c.coordinator(), c.receiver(in)
	overflow := func(node int) []byte {
		id := coordinator.declare()
		c.settle(source.get(), inTransaction(id))
		c.sender(far).sendIn(id, "copy")
		c.sender(on(node).queue(rejectsBeyondOne)).sendIn(id, "1", "2")
		return discharge(id, false)
	}
	// A receiver that stayed would be detached when the node of far is killed below, at a moment that the test cannot know.
	farHolds := func(want ...string) {
		receiver := c.receiver(far)
		receiver.drains(want...)
		receiver.detach(true)
	}
	coordinator.rejected(frame.RolledBack, overflow(0))
	farHolds()

	// One node has taken its part, so the client must not hear of a rollback.
	coordinator.transfer(frame.Transfer{}, overflow(2))
	c.ends(frame.KindDetach, frame.InternalError)
	farHolds("copy")
	source.drains("order")

	// A commit that waits for a node does not hold up that of another session.
	control := c.controller()
	coordinator = c.coordinator()
	slow, quick := coordinator.declare(), control.declare()
	c.sender(far).sendIn(slow, "waits")
	c.sender(in).sendIn(quick, "passes")
	nodes[1].Kill()
	coordinator.transfer(frame.Transfer{}, discharge(slow, false))
	same(t, control.ask(nil, discharge(quick, false)).Kind, frame.KindAccepted)
	on(0).dial().receiver(in).drains("passes")
	nodes[1].Restart()
	c.expect(frame.KindDisposition, frame.KindDetach)
}

// A message for another session's transaction waits for the attach before it, but not for that session's commits.
func TestWorkForAnotherSessionPassesItsCommit(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3, flags...).Nodes
	near, far := setup{t, nodes[0], nodes[0], "classic"}, setup{t, nodes[0], nodes[1], "classic"}
	c, in := near.dial(), near.queue()
	c.sender(in).put("passes")
	source, control := c.receiver(in), c.controller()
	slow, next := control.declare(), control.declare()
	c.sender(far.queue()).sendIn(slow, "waits")
	nodes[1].Kill()
	c.write((&frame.Transfer{ID: frame.Some(control.requests)}).Append(nil, 1, discharge(slow, false), nil))

	attach := named("late", to(newName(), "queue"))
	attach.Handle = 100
	late := frame.Transfer{Handle: attach.Handle, ID: frame.Some(c.nextID), Settled: true, State: inTransaction(next)}
	c.write(late.Append(attach.Append(nil, 0), 0, text("moved"), nil))
	c.expect(frame.KindAttach)
	same(t, source.get().body, "passes")
}

// A message that waits for a quota holds up neither its rollback nor a commit that only settles.
func TestDischargesThatFreeSpacePassAQuota(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	c := dial(t, n)
	l := c.attach(to("q")).put("input")
	coordinator, source := c.coordinator(), c.receiver("q")
	settles, sends := coordinator.declare(), coordinator.declare()
	c.settle(source.get(), inTransaction(settles))
	n.HoldsBurst(func() {
		filler := c.attach(to("other"))
		for range 10 { // beyond the reserve of a client that has deliveries
			filler.transfer(frame.Transfer{Settled: true}, text(strings.Repeat("x", 1000)))
		}
		l.transfer(frame.Transfer{Settled: true, State: inTransaction(sends)}, text("parked"))
		coordinator.accepted(discharge(settles, false))
		coordinator.accepted(discharge(sends, true))
	})
	l.put("last")
	source.detach(true)
	c.receiver("q").drains("last")
}

// A commit or a detach that waits for parked messages holds only its own session.
func TestWaitForAQuotaHoldsOneSession(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	c := dial(t, n)
	l, control := c.attach(to("committed")), c.controller()
	id := control.declare()
	n.HoldsBurst(func() {
		overfill(l, inTransaction(id))
		c.write((&frame.Transfer{ID: frame.Some(control.requests)}).Append(nil, 1, discharge(id, false), nil))
		c.receiver("committed").drains()
	})
	same(t, dial(t, n).receiver("committed").get().body, "parked")

	c = dial(t, n)
	l, control = c.attach(to("detached")), c.controller()
	n.HoldsBurst(func() {
		overfill(l, nil)
		c.write((&frame.Detach{Handle: l.handle, Closed: true}).Append(nil, 0))
		control.declare()
	})
	c.expect(frame.KindDetach)
	c.receiver("detached").drains("parked")
}

// overfill exceeds the quota of HoldsBurst, and sends a pre-settled message that is parked.
func overfill(l *link, state types.Encoded) {
	filler := l.attach(to(newName()))
	for range 10 {
		filler.transfer(frame.Transfer{Settled: true}, text(strings.Repeat("x", 1000)))
	}
	l.transfer(frame.Transfer{Settled: true, State: state}, text("parked"))
}

// The reader stops when too many frames are held behind a detach that waits for room. It must still notice the room.
func TestWaitForAQuotaEndsBehindHeldFrames(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	c := dial(t, n)
	l, bulk := c.attach(to("detached")), c.attach(to("bulk"))
	n.HoldsBurst(func() {
		overfill(l, nil)
		c.write((&frame.Detach{Handle: l.handle, Closed: true}).Append(nil, 0))
		for range 1 << 10 { // just over 1 MiB
			bulk.transfer(frame.Transfer{Settled: true}, text(strings.Repeat("x", 1000)))
		}
	})
	c.expect(frame.KindDetach)
	c.receiver("detached").drains("parked")
}

func TestWaitForAQuotaOutlastsTheQueueOfAnotherLink(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	n.Ask("PUT", "/api/queues/%2F/deleted", `{"durable":true}`)
	c := dial(t, n)
	c.sender("deleted")
	l, control := c.attach(to("detached")), c.controller()
	n.HoldsBurst(func() {
		overfill(l, nil)
		c.write((&frame.Detach{Handle: l.handle, Closed: true}).Append(nil, 0))
		control.declare()
		n.Ask("DELETE", "/api/queues/%2F/deleted", "")
	})
	c.expect(frame.KindDetach)
	c.ends(frame.KindDetach, frame.Deleted)
	c.receiver("detached").drains("parked")
}

// A detach that waits for a parked message also completes the settlement that waits for it.
func TestAcceptedInputFollowsItsParkedOutput(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	c := dial(t, n)
	c.attach(to("in")).put("input", "later")
	l, source := c.attach(to("out")), c.receiver("in")
	input := source.get()
	n.HoldsBurst(func() {
		overfill(l, nil)
		c.settle(input, frame.Accepted)
		c.settle(source.get(), frame.Accepted)
		c.write((&frame.Detach{Handle: l.handle, Closed: true}).Append(nil, 0))
		c.write(frame.Append(nil, 0, frame.KindEnd))
	})
	c.expect(frame.KindDetach)
	c.expect(frame.KindEnd)
	dial(t, n).receiver("in").drains()
	dial(t, n).receiver("out").drains("parked")
}

func TestLostOutputReturnsOnlyEarlierDeliveries(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, flags...)
	c := dial(t, n)
	c.attach(to("in")).put("input", "later")
	l, source := c.attach(to("out")), c.receiver("in")
	input := source.get()
	n.HoldsBurst(func() {
		overfill(l, nil)
		c.settle(input, frame.Accepted)
		c.settle(source.get(), frame.Accepted)
		source.drains()
		must.OK(t, c.conn.Close())
		again := dial(t, n).receiver("in")
		same(t, again.get().body, "input")
		again.drains()
		overfill(dial(t, n).attach(to("out")), nil) // HoldsBurst expects a blocked connection
	})
}
