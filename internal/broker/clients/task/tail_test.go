package task

import "testing"

// reply is a Tail that logs "replied".
type reply struct {
	r    *reader
	sent bool
}

func (p *reply) Replied() bool { return p.sent }

func (p *reply) Await() {
	if p.r.InTask() {
		p.r.Suspend(func() {}, nil)
	}
	p.sent, p.r.log = true, append(p.r.log, "replied")
}

// leave runs a task of channel 1 that leaves its reply.
func (r *reader) leave(t *testing.T) *reply {
	t.Helper()
	p := &reply{r: r}
	err := r.Start(1, func() error {
		r.Leave(p)
		return nil
	})
	if err != nil || !r.HasLeft(1) || !r.Busy() || r.Working() {
		t.Fatalf("%v; left %t, busy %t, working %t", err, r.HasLeft(1), r.Busy(), r.Working())
	}
	return p
}

func TestTail_HoldsOnlyItsChannel(t *testing.T) {
	r := newReader()
	r.leave(t)
	r.read(t, 1, "a", "b")
	r.read(t, 2, "other")
	r.endsWith(t, "other replied a b")
}

func TestTail_IsForgottenAfterItsReply(t *testing.T) {
	r := newReader()
	r.leave(t).sent = true
	r.read(t, 1, "a")
	r.leave(t).sent = true
	if r.Busy() || len(r.tails) > 0 {
		t.Errorf("busy %t with %d tails", r.Busy(), len(r.tails))
	}
	r.endsWith(t, "a")
}

func TestTail_IsAwaitedLikeATask(t *testing.T) {
	for name, await := range map[string]func(*reader){
		"Join":  func(r *reader) { r.Join(1) },
		"Close": (*reader).Close,
		"Drain": func(r *reader) { r.endsWith(t, "replied") },
	} {
		r := newReader()
		p := r.leave(t)
		await(r)
		if !p.sent || r.Busy() {
			t.Errorf("after %s: replied %t, busy %t", name, p.sent, r.Busy())
		}
	}
}

// Replay passes held frames on without Hold, so they would overtake the reply.
func TestTail_IsRefusedBeforeHeldFrames(t *testing.T) {
	r := newReader()
	_ = r.Start(1, func() error {
		r.Suspend(func() {}, nil)
		if r.Leave(&reply{r: r}) {
			t.Error("the task has left its reply")
		}
		return nil
	})
	r.read(t, 1, "a")
	r.endsWith(t, "a")
}
