package broker

import (
	"cmp"
	"runtime"
	"slices"
	"time"

	"amqpd/internal/broker/queues/seqrange"
	"amqpd/queue"
	"amqpd/store"
)

// A queue works on a backlog in steps (queue/step.go), and is unlocked between them. Its timer takes the steps that are
// left. So does a client that needs the result, which then does not depend on the timer goroutine.

// A series of steps sleeps for stepPause after every stepsPerPause. Yielding alone is not enough, because the scheduler
// prefers a goroutine that has yielded to those whose sockets are ready.
const (
	stepPause     = time.Millisecond
	stepsPerPause = 4
)

// stepPace counts the steps of a series.
type stepPace int

// yield lets others run between two steps. No queue may be locked.
func (p *stepPace) yield() {
	*p++
	if *p%stepsPerPause == 0 {
		time.Sleep(stepPause)
	} else {
		runtime.Gosched()
	}
}

// tick is the timer function. It expires messages or the queue itself, and continues the work of earlier steps.
func (q *localQueue) tick(t *batch) {
	q.mu.Lock()
	q.armed = 0
	behind := !q.gone && (q.core.Unfinished() || q.core.Purging())
	if behind {
		t.tick() // so that the timers that have become due meanwhile run before the next step
	}
	if !q.gone {
		q.core.Tick(t.now, &t.fx)
		if q.led != nil {
			q.led.log.Tick(t.log, t.now)
			t.appended = append(t.appended, q.led.log)
		}
		t.perform(q)
		if q.retired {
			q.drainRetired(t)
		}
	}
	q.mu.Unlock()
	if behind {
		t.end()
		runtime.Gosched()
	}
}

// stepWhile takes steps for as long as more is true of the state machine. It publishes no dead letter and so waits for
// no other queue. REQUIRES mu, and that all effects are performed. It releases mu meanwhile and takes it again for u,
// so the queue may be gone afterwards.
func (q *localQueue) stepWhile(u use, more func(*queue.Queue) bool) {
	var pace stepPace
	for !q.gone && more(q.core) {
		q.mu.Unlock()
		pace.yield()
		q.step()
		q.lockFor(u)
	}
}

// step is one step of stepWhile.
func (q *localQueue) step() {
	t := q.b.acquire()
	defer q.b.release(t)
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.gone {
		q.core.Tick(t.now, &t.fx)
		t.perform(q)
	}
}

// finishSteps is stepWhile until the queue's head and counts are final.
func (q *localQueue) finishSteps(u use) { q.stepWhile(u, (*queue.Queue).Unfinished) }

// exceedsStep reports whether held has more deliveries than one step may settle.
func exceedsStep(held []queue.Held) bool {
	n := 0
	for i := range held {
		n += seqrange.Count(held[i].Ranges)
	}
	return n > queue.StepEntries()
}

// settleInSteps acknowledges or rejects many deliveries. It keeps the lock while they become dead letters, which needs only
// the index, so that no other request finds a part of them rejected. No queue may be locked.
func (q *localQueue) settleInSteps(t *batch, held []queue.Held, how queue.Settlement) {
	var pace stepPace
	q.lockFor(toPublish)
	defer q.mu.Unlock()
	for _, some := range splitHeld(held) {
		q.settleLocked(t, some, how)
		if how == queue.Discard && q.letters.target.on {
			continue
		}
		q.mu.Unlock()
		t.flush()
		pace.yield()
		t.tick()
		q.lockFor(toPublish)
	}
}

// splitHeld divides deliveries into steps, in the order in which Queue.SettleAll settles them.
func splitHeld(held []queue.Held) (steps [][]queue.Held) {
	type run struct {
		store.Range
		consumer *queue.Consumer
	}
	var runs []run
	for _, h := range held {
		for _, r := range h.Ranges {
			runs = append(runs, run{r, h.Consumer})
		}
	}
	if len(held) > 1 {
		slices.SortFunc(runs, func(a, b run) int { return cmp.Compare(a.From, b.From) })
	}
	for len(runs) > 0 {
		var step []queue.Held
		index := map[*queue.Consumer]int{} // in step
		for room := uint64(queue.StepEntries()); room > 0 && len(runs) > 0; {
			r := &runs[0]
			i, listed := index[r.consumer]
			if !listed {
				i, index[r.consumer] = len(step), len(step)
				step = append(step, queue.Held{Consumer: r.consumer})
			}
			n := min(room, r.To-r.From+1)
			step[i].Ranges = append(step[i].Ranges, store.Range{From: r.From, To: r.From + n - 1})
			r.From += n
			room -= n
			if r.From > r.To {
				runs = runs[1:]
			}
		}
		steps = append(steps, step)
	}
	return steps
}

// emptyInSteps calls step in the background until it returns false or the node stops. Several callers take turns.
func emptyInSteps(b *Broker, step func() (more bool)) {
	var pace stepPace
	var turn func(*batch)
	turn = func(*batch) {
		if step() {
			pace.yield()
			b.workers.emptying.Add(turn)
		}
	}
	b.workers.emptying.Add(turn)
}

// releaseRemains releases the messages of a queue or replica that the store has dropped.
func releaseRemains(b *Broker, rest *queue.Remains) {
	if rest.Empty() {
		return
	}
	var fx queue.Effects
	emptyInSteps(b, func() bool {
		fx.Reset()
		rest.Release(&fx)
		b.store.ReleaseAll(fx.Release)
		return !rest.Empty()
	})
}
