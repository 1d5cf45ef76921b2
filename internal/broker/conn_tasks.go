package broker

import (
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/task"
	"amqpd/internal/protocol"
	"amqpd/store"
)

// tasks is a connection's protocol.Scheduler and task.Host. Package task explains the mechanism. Each task has a batch of
// its own, which is conn.batch while it runs.
type tasks struct {
	task.Scheduler
	protocol.Replayer
	c           *conn
	missedMoves bool // followMoves has skipped a suspended channel
}

// Scheduler is for protocol.SchedulerOf.
func (c *conn) Scheduler(codec protocol.Replayer) protocol.Scheduler {
	s := &c.tasks
	s.c, s.Replayer, s.Host, s.Pool = c, codec, s, &c.b.tasks
	return s
}

func (s *tasks) Post(f func()) { s.c.post(f) }

func (s *tasks) Idle() {
	s.c.endBatch()
	select {
	case <-s.c.inbox.wake:
		s.c.runPosted()
	case <-s.c.life.gone:
		s.FinishAll()
	}
}

func (s *tasks) MayWait(id amqp.MethodID) bool {
	return id != amqp.MethodBasicGet || s.c.b.cluster != nil || s.c.b.workers.letters.Busy() || s.c.b.moves.Busy()
}

func (s *tasks) Start(channel uint16, work func() error) error {
	c := s.c
	c.batch.flush()
	err := s.Scheduler.Start(channel, func() error {
		t := c.b.acquire()
		t.owner, t.who, t.outer = c, c.who, c.batch
		c.batch = t
		err := work()
		t.flush()
		if s.HasLeft(channel) { // like those of publishes, the deliveries of one read share a write
			t.dirty.MoveTo(&t.outer.dirty)
		}
		if !t.dirty.Empty() && s.Alone() { // the reply goes before the deliveries, unless it can share a write
			c.out.Flush()
		}
		t.flushDirty()
		c.batch = t.outer
		t.owner, t.outer = nil, nil
		c.b.batches.Put(t)
		if s.missedMoves {
			s.missedMoves = false
			c.followMovesSoon()
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.limitReplies()
}

// replay lets the codec handle the frames that were held for tasks that have ended. With all it waits for the other tasks
// too. It returns false if the connection has ended.
func (s *tasks) replay(all bool) bool {
	for s.Due() || all && s.Working() {
		if !s.Due() {
			s.Idle()
		}
		if err := s.c.endDecode(s.Decode(nil)); err != nil {
			s.c.drop(err)
			return false
		}
	}
	if all {
		s.FinishAll() // the replies that were left to the committer
	}
	return true
}

// putsOffMoves reports whether ch cannot follow moved queues now, because it is in the middle of a method. It does so later.
func (s *tasks) putsOffMoves(ch *channel) bool {
	s.missedMoves = s.missedMoves || s.Suspended(ch.id)
	return s.Suspended(ch.id)
}

// wait runs block, which waits for a disk or another node. In a task the reader goes on meanwhile, so block may use t, but
// nothing that the reader owns. No lock and no admission may be held.
func (t *batch) wait(block func()) { t.waitOrCancel(block, nil) }

// waitOrCancel is wait for a block that lasts too long for the connection to finish it before it closes.
func (t *batch) waitOrCancel(block, cancel func()) {
	if t.owner == nil || !t.owner.tasks.InTask() {
		block()
		return
	}
	t.leaveTask()
	t.owner.tasks.Suspend(func() {
		t.flushDirty()
		block()
	}, cancel)
	t.reenterTask()
}

// expect is wait for the answer to a request; see task.Scheduler.Expect. Its Await must not use t.
func (t *batch) expect(r task.Request) {
	if t.owner == nil || !t.owner.tasks.InTask() {
		r.Send()
		r.Await()
		return
	}
	t.leaveTask()
	t.owner.tasks.Expect(r, func() { t.flushDirty() })
	t.reenterTask()
}

// leaveTask gives the connection its own batch back, before t's task is suspended.
func (t *batch) leaveTask() {
	t.finish()
	t.owner.batch = t.outer
}

// reenterTask undoes leaveTask.
func (t *batch) reenterTask() {
	t.outer, t.owner.batch = t.owner.batch, t
	t.tick()
}

// waitApart is wait for work that may publish or cancel consumers. It gets a batch that is not the reader's.
func (c *conn) waitApart(work func(t *batch)) {
	if !c.tasks.InTask() {
		work(c.batch)
		return
	}
	c.batch.wait(func() {
		t := c.b.acquire()
		t.who = c.who
		work(t)
		c.b.release(t)
	})
}

// awaitDurable is Broker.awaitDurable for a client's method.
func (t *batch) awaitDurable(lsn store.LSN) {
	if t.b.store.Durable() < lsn {
		t.expect(&syncRequest{store: t.b.store, lsn: lsn})
	}
}

// syncRequest is a wait for this node's disk. It implements task.Request.
type syncRequest struct {
	store  *store.Store
	lsn    store.LSN
	synced task.Signal
}

func (r *syncRequest) Send() *task.Signal {
	r.store.Notify(r.lsn, r.synced.Fire)
	return &r.synced
}

func (r *syncRequest) Await() { r.store.Wait(r.lsn) }

// waitFor waits until done is closed, and returns false if the timeout comes first.
func (t *batch) waitFor(done <-chan struct{}, timeout time.Duration) (closed bool) {
	select {
	case <-done:
		return true
	default:
	}
	t.wait(func() {
		select {
		case <-done:
			closed = true
		case <-time.After(timeout):
		}
	})
	return closed
}
