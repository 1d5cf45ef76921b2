package federation

import (
	"context"
	"sync"
	"time"

	"amqpd/internal/broker"
)

// demandPoll is how often the queues of waiting links are looked at.
const demandPoll = 50 * time.Millisecond

// demandWatch tells queue links when their queues begin or cease to want messages. It polls, so that
// delivering costs nothing more in any queue, and does so in one goroutine, so that an idle link costs little.
type demandWatch struct {
	b *broker.Broker

	mu      sync.Mutex
	waiting map[*demandWait]struct{} // guarded by mu; nil while the goroutine does not run
}

type demandWait struct {
	vhost, queue string
	idle         bool
	met          chan struct{}
}

// await waits until the queue's consumers are idle, or until they are not, or for a signal on early. It
// returns false if ctx ends first.
func (d *demandWatch) await(ctx context.Context, vhost, queue string, idle bool, early <-chan struct{}) bool {
	w := &demandWait{vhost, queue, idle, make(chan struct{}, 1)}
	d.check(w)
	d.mu.Lock()
	if d.waiting == nil {
		d.waiting = map[*demandWait]struct{}{}
		go d.poll()
	}
	d.waiting[w] = struct{}{}
	d.mu.Unlock()
	select {
	case <-w.met:
	case <-early:
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.waiting, w)
	return ctx.Err() == nil
}

func (d *demandWatch) check(w *demandWait) {
	if idle := d.b.QueueDemand(w.vhost, w.queue) == broker.ConsumersIdle; idle == w.idle {
		signal(w.met)
	}
}

// poll runs until no link waits.
func (d *demandWatch) poll() {
	var list []*demandWait
	for {
		time.Sleep(demandPoll)
		list = list[:0]
		d.mu.Lock()
		for w := range d.waiting {
			list = append(list, w)
		}
		if len(list) == 0 {
			d.waiting = nil
			d.mu.Unlock()
			return
		}
		d.mu.Unlock()
		for _, w := range list {
			d.check(w)
		}
	}
}
